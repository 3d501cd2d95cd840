//! Leases that the client does not keep alive by itself.

use keystead_facade as facade;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;

use crate::answer::answers;
use crate::args::{LeaseId, Ttl};
use crate::call::Call;
use crate::client::Client;
use crate::records::byte_strings;

#[pymethods]
impl Client {
    fn grant(&self, ttl: Ttl) -> Call {
        self.0.grant(ttl.0).into()
    }

    fn time_to_live(&self, lease: LeaseId, keys: bool) -> Call {
        self.0.time_to_live(lease.0, keys).into()
    }
}

answers! {
    facade::Granted => |_, it| (it.lease, it.ttl.as_secs_f64());
    facade::TimeToLive => |py, it| time_to_live(py, &it)?;
}

fn time_to_live(py: Python<'_>, ttl: &facade::TimeToLive) -> PyResult<Py<PyAny>> {
    let remaining = ttl.remaining.map(|remaining| remaining.as_secs_f64());
    let keys = byte_strings(py, &ttl.keys)?;
    (ttl.lease, remaining, ttl.granted.as_secs_f64(), keys).into_py_any(py)
}
