//! Converts errors to exceptions. The exception classes are written in Python; the error's number
//! selects one.

use keystead_facade::Error;
use keystead_facade::enum_names::EnumName as _;
use pyo3::prelude::*;

use crate::once::OnceObject;
use crate::records::KeyValue;

static MAKE: OnceObject<PyAny> = OnceObject::new();

/// The Python exception for an error.
pub(crate) fn to_exception(py: Python<'_>, error: Error) -> PyErr {
    match make(py, error) {
        Ok(exception) => PyErr::from_value(exception),
        Err(failed) => failed,
    }
}

fn make(py: Python<'_>, error: Error) -> PyResult<Bound<'_, PyAny>> {
    let current = error.current.map(|kv| KeyValue::from(*kv));
    let arguments = (
        error.kind as i32,
        error.message,
        error.code,
        error.outcome.enum_name(),
        error.retryable,
        error.endpoint,
        current,
    );
    let make = MAKE.import(py, "keystead._errors", "from_native")?;
    make.call1(arguments)
}
