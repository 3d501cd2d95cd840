//! Converts granted leases and their remaining times.

use keystead_facade as facade;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;

use crate::output::responses;
use crate::records::byte_strings;

responses! {
    facade::Granted => |_, it| (it.lease, it.ttl.as_secs_f64());
    facade::TimeToLive => |py, it| time_to_live(py, &it)?;
}

fn time_to_live(py: Python<'_>, ttl: &facade::TimeToLive) -> PyResult<Py<PyAny>> {
    let remaining = ttl.remaining.map(|remaining| remaining.as_secs_f64());
    let keys = byte_strings(py, &ttl.keys)?;
    (ttl.lease, remaining, ttl.granted.as_secs_f64(), keys).into_py_any(py)
}
