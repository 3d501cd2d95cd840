//! Service discovery. Metadata passes between Rust and Python as JSON text.

use std::sync::Arc;

use keystead_facade as facade;
use keystead_facade::enum_names::{self, EnumName as _};
use keystead_facade::{
    CheckFailure, Endpoint, Loss, Register, RegistrationState, RegistryEntry, Service, arguments,
};
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::{PyBaseException, PyValueError};
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::args::{Data, DurationArg, Ttl, length, name, refused, variant};
use crate::call::Call;
use crate::errors::to_exception;
use crate::job::process;
use crate::objects::{Client, Registration, Resolver};
use crate::output::{list, responses, timestamp};

#[pymethods]
impl Client {
    fn register(
        &self,
        service: Data,
        address: String,
        metadata: &str,
        tags: Vec<String>,
        ttl: Option<Ttl>,
    ) -> PyResult<Call> {
        Ok(self
            .0
            .register(register(service, address, metadata, tags, ttl)?)
            .into())
    }

    fn resolve(
        &self,
        service: Data,
        exact: bool,
        zone: Option<String>,
        avoid_for: Option<DurationArg>,
        tags: Vec<String>,
    ) -> PyResult<Call> {
        let resolve = arguments::resolve(service.0, exact, zone, avoid_for.map(|time| time.0));
        let tags = arguments::tags(tags).map_err(refused)?;
        Ok(self.0.resolve_with(resolve.map_err(refused)?, tags).into())
    }

    fn resolve_after_fork(&self, parent: &Resolver) -> Call {
        self.0.resolve_after_fork(parent.0.clone()).into()
    }
}

pub(crate) fn register(
    service: Data,
    address: String,
    metadata: &str,
    tags: Vec<String>,
    ttl: Option<Ttl>,
) -> PyResult<Register> {
    let endpoint = arguments::tagged(endpoint((address, metadata.to_owned()))?, tags);
    let register = Register::new(name(service)?, endpoint.map_err(refused)?);
    let ttl = ttl.map_or(register.ttl, |ttl| ttl.0);
    Ok(Register { ttl, ..register })
}

#[pymethods]
impl Registration {
    #[getter]
    fn key<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, self.0.key())
    }

    #[getter]
    fn state(&self) -> (&'static str, Option<i64>, Option<&'static str>) {
        registration_state(self.0.state())
    }

    #[getter]
    fn failure(&self) -> Option<(String, f64)> {
        self.0.failure().as_ref().map(failure)
    }

    fn changed(&self, seen: SeenState, timeout: Option<DurationArg>) -> PyResult<Call> {
        Ok(self.0.changed(seen_state(seen)?, length(timeout)).into())
    }
}

/// A state in the form that [`registration_state`] returns.
type SeenState = (String, Option<i64>, Option<String>);

/// Addresses with their metadata as JSON.
type Found = Vec<(String, String)>;

#[pymethods]
impl Resolver {
    fn endpoints(&self, py: Python<'_>) -> PyResult<Found> {
        let found = self
            .0
            .endpoints()
            .map_err(|error| to_exception(py, error))?;
        Ok(endpoints(&found))
    }

    fn pick(&self, py: Python<'_>, how: &str) -> PyResult<Option<(String, String)>> {
        let how = variant(how)?;
        let found = self.0.pick(how).map_err(|error| to_exception(py, error))?;
        Ok(found.map(|endpoint| (endpoint.address, endpoint.metadata)))
    }

    fn report_failure(&self, address: &str) {
        self.0.report_failure(address);
    }

    fn report_timeout(&self, address: &str) {
        self.0.report_timeout(address);
    }

    fn error(&self, py: Python<'_>) -> Option<Py<PyBaseException>> {
        Some(to_exception(py, self.0.error()?).into_value(py))
    }

    fn changed(&self, seen: Found, timeout: Option<DurationArg>) -> PyResult<Call> {
        let seen: PyResult<Vec<Endpoint>> = seen.into_iter().map(endpoint).collect();
        Ok(self.0.changed(seen?, length(timeout)).into())
    }

    fn close(&self) {
        self.0.close();
    }
}

fn endpoints(found: &[Endpoint]) -> Found {
    let each = found.iter();
    each.map(|it| (it.address.clone(), it.metadata.clone()))
        .collect()
}

fn endpoint((address, metadata): (String, String)) -> PyResult<Endpoint> {
    arguments::endpoint(address, &metadata).map_err(refused)
}

/// A registration's state: its name, the revision of the registration, and the loss before it.
fn registration_state(
    state: RegistrationState,
) -> (&'static str, Option<i64>, Option<&'static str>) {
    let (revision, loss) = match state {
        RegistrationState::Registered { revision, after } => (Some(revision), after),
        RegistrationState::Lost(why) => (None, Some(why)),
        _ => (None, None),
    };
    (
        enum_names::registration_state(state),
        revision,
        loss.map(Loss::enum_name),
    )
}

fn seen_state((name, revision, why): SeenState) -> PyResult<RegistrationState> {
    let why = why.map(|name| Loss::from_enum_name(&name)).transpose();
    let why = why.map_err(refused)?;
    match (name.as_str(), revision, why) {
        ("registered", Some(revision), after) => {
            Ok(RegistrationState::Registered { revision, after })
        }
        ("lost", None, Some(why)) => Ok(RegistrationState::Lost(why)),
        ("failing", None, None) => Ok(RegistrationState::Failing),
        ("removed", None, None) => Ok(RegistrationState::Removed),
        ("withdrawn", None, None) => Ok(RegistrationState::Withdrawn),
        _ => Err(PyValueError::new_err(
            "expected a state from Registration.state or changed()",
        )),
    }
}

/// The fields of `CheckFailure`.
fn failure(failure: &CheckFailure) -> (String, f64) {
    (failure.reason.clone(), timestamp(failure.since))
}

/// The fields of `Service`.
fn services(py: Python<'_>, services: &[Service]) -> PyResult<Py<PyAny>> {
    let entries = |entries: &[RegistryEntry]| {
        let each = entries.iter().map(|entry| {
            let Endpoint { address, metadata } = entry.raw_endpoint();
            let endpoint = (address, metadata);
            let failure = entry.failure.as_ref().map(failure);
            (endpoint, failure, entry.process.as_ref().map(process)).into_py_any(py)
        });
        list(py, each.collect::<PyResult<_>>()?)
    };
    let each = services.iter().map(|service| {
        let name = PyBytes::new(py, &service.name);
        (name, entries(&service.healthy)?, entries(&service.failing)?).into_py_any(py)
    });
    list(py, each.collect::<PyResult<_>>()?)
}

responses! {
    Vec<facade::Service> => |py, it| services(py, &it)?;
    facade::RegistrationState => |_, it| registration_state(it);
    Arc<[facade::Endpoint]> => |_, it| endpoints(&it);
}
