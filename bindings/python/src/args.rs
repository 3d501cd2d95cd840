//! Converts arguments from Python. Each type accepts every sensible form of a value and raises
//! `TypeError` or `ValueError` for others, before anything is sent.

use std::num::NonZeroU32;
use std::time::Duration;

use keystead_facade::enum_names::EnumName;
use keystead_facade::{Bytes, Expected, KeyRange, Refused, arguments};
use pyo3::exceptions::{PyOverflowError, PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyByteArray, PyBytes, PyDelta, PyDeltaAccess, PyFloat, PyInt, PyString};

/// A key, a value or a name. `str` is encoded as UTF-8.
#[derive(Clone)]
pub(crate) struct Data(pub(crate) Bytes);

impl<'a, 'py> FromPyObject<'a, 'py> for Data {
    type Error = PyErr;

    fn extract(given: Borrowed<'a, 'py, PyAny>) -> PyResult<Data> {
        if let Ok(text) = given.cast::<PyString>() {
            return Ok(Data(Bytes::copy_from_slice(text.to_str()?.as_bytes())));
        }
        if let Ok(bytes) = given.cast::<PyBytes>() {
            return Ok(Data(Bytes::copy_from_slice(bytes.as_bytes())));
        }
        if let Ok(bytes) = given.cast::<PyByteArray>() {
            return Ok(Data(bytes.to_vec().into()));
        }
        Err(wrong_type("str or bytes", given))
    }
}

/// A duration: seconds as a number, a `timedelta`, or a text such as `"10s"`, `"1.5s"`, `"500ms"` or `"1h30m"`.
#[derive(Clone, Copy)]
pub(crate) struct DurationArg(pub(crate) Duration);

impl<'a, 'py> FromPyObject<'a, 'py> for DurationArg {
    type Error = PyErr;

    fn extract(given: Borrowed<'a, 'py, PyAny>) -> PyResult<DurationArg> {
        let seconds = if let Ok(text) = given.cast::<PyString>() {
            return parse_duration(text.to_str()?).map(DurationArg);
        } else if let Ok(delta) = given.cast::<PyDelta>() {
            f64::from(delta.get_days()) * 86_400.0
                + f64::from(delta.get_seconds())
                + f64::from(delta.get_microseconds()) / 1e6
        } else if is_number(given) {
            given.extract::<f64>().map_err(|_| out_of_range(given))?
        } else {
            return Err(wrong_type(
                "a number of seconds, a timedelta or a text such as '10s'",
                given,
            ));
        };
        Duration::try_from_secs_f64(seconds)
            .map(DurationArg)
            .map_err(|_| PyValueError::new_err(format!("{seconds} s is not a valid duration")))
    }
}

fn parse_duration(text: &str) -> PyResult<Duration> {
    let refused = || {
        let message = format!("{text:?} is not a duration; try '10s', '500ms' or '1h30m'");
        PyValueError::new_err(message)
    };
    let mut rest = text.trim();
    let mut seconds = 0.0;
    if rest.is_empty() {
        return Err(refused());
    }
    while !rest.is_empty() {
        let number = rest
            .find(|c: char| !c.is_ascii_digit() && c != '.')
            .ok_or_else(refused)?;
        let (amount, behind) = rest.split_at(number);
        let unit = behind
            .find(|c: char| c.is_ascii_digit())
            .unwrap_or(behind.len());
        let (unit, behind) = behind.split_at(unit);
        let scale = match unit.trim() {
            "ms" => 1e-3,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3600.0,
            "d" => 86_400.0,
            _ => return Err(refused()),
        };
        seconds += amount.parse::<f64>().map_err(|_| refused())? * scale;
        rest = behind;
    }
    Duration::try_from_secs_f64(seconds).map_err(|_| refused())
}

/// The TTL of a lease, at least one second because servers count in whole seconds.
#[derive(Clone, Copy)]
pub(crate) struct Ttl(pub(crate) Duration);

impl<'a, 'py> FromPyObject<'a, 'py> for Ttl {
    type Error = PyErr;

    fn extract(given: Borrowed<'a, 'py, PyAny>) -> PyResult<Ttl> {
        let DurationArg(ttl) = given.extract()?;
        arguments::ttl(ttl).map(Ttl).map_err(refused)
    }
}

/// A number that must not be negative: a revision, a version, a limit.
#[derive(Clone, Copy)]
pub(crate) struct Natural(pub(crate) i64);

impl<'a, 'py> FromPyObject<'a, 'py> for Natural {
    type Error = PyErr;

    fn extract(given: Borrowed<'a, 'py, PyAny>) -> PyResult<Natural> {
        let Whole(number) = given.extract()?;
        arguments::natural(number).map(Natural).map_err(refused)
    }
}

/// An integer that fits into 64 bits.
#[derive(Clone, Copy)]
pub(crate) struct Whole(pub(crate) i64);

impl<'a, 'py> FromPyObject<'a, 'py> for Whole {
    type Error = PyErr;

    fn extract(given: Borrowed<'a, 'py, PyAny>) -> PyResult<Whole> {
        if !given.is_instance_of::<PyInt>() || given.is_instance_of::<PyBool>() {
            return Err(wrong_type("an int", given));
        }
        given.extract().map(Whole).map_err(|_| out_of_range(given))
    }
}

/// A member's id.
#[derive(Clone, Copy)]
pub(crate) struct MemberId(pub(crate) u64);

impl<'a, 'py> FromPyObject<'a, 'py> for MemberId {
    type Error = PyErr;

    fn extract(given: Borrowed<'a, 'py, PyAny>) -> PyResult<MemberId> {
        if !given.is_instance_of::<PyInt>() || given.is_instance_of::<PyBool>() {
            return Err(wrong_type("a member's id, which is an int", given));
        }
        given
            .extract()
            .map(MemberId)
            .map_err(|_| out_of_range(given))
    }
}

/// The number of permits of a semaphore.
#[derive(Clone, Copy)]
pub(crate) struct Permits(pub(crate) NonZeroU32);

impl<'a, 'py> FromPyObject<'a, 'py> for Permits {
    type Error = PyErr;

    fn extract(given: Borrowed<'a, 'py, PyAny>) -> PyResult<Permits> {
        let Whole(permits) = given.extract()?;
        arguments::permits(permits).map(Permits).map_err(refused)
    }
}

/// The number of I/O threads.
#[derive(Clone, Copy)]
pub(crate) struct Threads(pub(crate) usize);

impl<'a, 'py> FromPyObject<'a, 'py> for Threads {
    type Error = PyErr;

    fn extract(given: Borrowed<'a, 'py, PyAny>) -> PyResult<Threads> {
        let Whole(threads) = given.extract()?;
        arguments::threads(threads).map(Threads).map_err(refused)
    }
}

/// The id of a lease, given as a number or as an object with a lease: a lease, a session or a guard.
#[derive(Clone, Copy)]
pub(crate) struct LeaseId(pub(crate) i64);

impl<'a, 'py> FromPyObject<'a, 'py> for LeaseId {
    type Error = PyErr;

    fn extract(given: Borrowed<'a, 'py, PyAny>) -> PyResult<LeaseId> {
        if given.is_instance_of::<PyInt>() {
            return given.extract::<Natural>().map(|id| LeaseId(id.0));
        }
        match given.getattr_opt("lease")? {
            Some(lease) => lease.extract::<Natural>().map(|id| LeaseId(id.0)),
            None => Err(wrong_type("a lease, a session or a lease's id", given)),
        }
    }
}

/// The key range of a call.
pub(crate) fn keys(
    key: Option<Data>,
    end: Option<Data>,
    prefix: Option<Data>,
    from_key: Option<Data>,
) -> PyResult<KeyRange> {
    let bytes = |data: Option<Data>| data.map(|Data(bytes)| bytes);
    arguments::keys(bytes(key), bytes(end), bytes(prefix), bytes(from_key)).map_err(refused)
}

/// A single key.
pub(crate) fn one_key(key: Data) -> PyResult<Bytes> {
    arguments::one_key(key.0).map_err(refused)
}

/// The name of a lock or another object.
pub(crate) fn name(name: Data) -> PyResult<Bytes> {
    arguments::name(name.0).map_err(refused)
}

/// A duration that may be left out.
pub(crate) fn length(length: Option<DurationArg>) -> Option<Duration> {
    length.map(|DurationArg(length)| length)
}

/// The variant of an enum, by its name.
pub(crate) fn variant<T: EnumName>(name: &str) -> PyResult<T> {
    T::from_enum_name(name).map_err(refused)
}

/// The condition of a write.
pub(crate) fn condition(
    if_mod_revision: Option<Natural>,
    if_value: Option<Data>,
    if_missing: bool,
    if_present: bool,
) -> PyResult<Option<Expected>> {
    let revision = if_mod_revision.map(|Natural(revision)| revision);
    let value = if_value.map(|Data(value)| value);
    arguments::condition(revision, value, if_missing, if_present).map_err(refused)
}

/// The exception for a refused argument.
pub(crate) fn refused(refused: Refused) -> PyErr {
    match refused {
        Refused::Combination(text) => PyTypeError::new_err(text),
        Refused::Value(text) => PyValueError::new_err(text),
    }
}

fn is_number(given: Borrowed<'_, '_, PyAny>) -> bool {
    let whole = given.is_instance_of::<PyInt>() && !given.is_instance_of::<PyBool>();
    whole || given.is_instance_of::<PyFloat>()
}

pub(crate) fn wrong_type(wanted: &str, given: Borrowed<'_, '_, PyAny>) -> PyErr {
    let name = given.get_type().qualname();
    let name = name.map_or_else(|_| "this".to_owned(), |name| name.to_string());
    PyTypeError::new_err(format!("expected {wanted}, not {name}"))
}

fn out_of_range(given: Borrowed<'_, '_, PyAny>) -> PyErr {
    let text = given
        .str()
        .map_or_else(|_| "the number".to_owned(), |text| text.to_string());
    PyValueError::new_err(format!("{text} is out of range"))
}

/// A count. A number too large for this machine is an `OverflowError`.
pub(crate) fn count(given: &Bound<'_, PyAny>) -> PyResult<usize> {
    let Natural(count) = given.as_borrowed().extract()?;
    usize::try_from(count).map_err(|_| PyOverflowError::new_err("too large"))
}

/// The maximum size of a batch, at least one.
pub(crate) fn most(given: &Bound<'_, PyAny>) -> PyResult<usize> {
    arguments::batch_size(count(given)?).map_err(refused)
}
