//! Elections.

use keystead_facade as facade;
use keystead_facade::LeaderEvent;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;

use crate::objects::{Election, LeaderObserver};
use crate::output::responses;
use crate::records::KeyValue;

#[pymethods]
impl Election {
    fn observe(&self) -> LeaderObserver {
        LeaderObserver(self.0.observe())
    }
}

#[pymethods]
impl LeaderObserver {
    fn close(&self) {
        self.0.close();
    }
}

responses! {
    facade::LeaderEvent => |py, it| leader(py, it)?;
}

fn leader(py: Python<'_>, event: LeaderEvent) -> PyResult<Py<PyAny>> {
    match event {
        LeaderEvent::Leader(kv) => ("leader", Some(KeyValue::from(kv))).into_py_any(py),
        LeaderEvent::NoLeader => ("no_leader", py.None()).into_py_any(py),
        LeaderEvent::Disconnected => ("disconnected", py.None()).into_py_any(py),
    }
}
