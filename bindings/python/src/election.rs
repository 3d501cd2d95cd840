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

    /// The seconds until a candidate's next campaign, or None if it gives up. `failure` has the
    /// number of the error's kind, and whether it is retryable.
    fn pause_after(&self, failure: Option<(i32, bool)>, retry_refusals: bool) -> Option<f64> {
        let policy = facade::RetryPolicy {
            has_own_session: self.0.has_own_session(),
            retry_refusals,
        };
        let failure = failure.map(|(kind, retryable)| facade::campaign_failure(kind, retryable));
        policy.pause_after(failure).map(|it| it.as_secs_f64())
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
