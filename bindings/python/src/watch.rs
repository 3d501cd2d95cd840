//! Watches and scans.

use keystead_facade as facade;
use keystead_facade::{OnGap, Watch, arguments};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

use crate::args::{Data, Natural, count, keys, refused};
use crate::call::{Call, convert};
use crate::objects::{Client, Watcher};

#[pymethods]
impl Client {
    #[expect(
        clippy::too_many_arguments,
        reason = "Python callers pass them by keyword"
    )]
    fn watch(
        &self,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
        start_revision: Natural,
        state_first: bool,
        prev_kv: bool,
        no_put: bool,
        no_delete: bool,
        progress: bool,
        buffer_bytes: &Bound<'_, PyAny>,
        on_gap: &str,
        max_keys: Natural,
    ) -> PyResult<Call> {
        let on_gap = match on_gap {
            "reset" => OnGap::Reset,
            "fail" => OnGap::Fail,
            "diff" => OnGap::diff(u32::try_from(max_keys.0).unwrap_or(u32::MAX)),
            other => {
                let text = format!("on_gap must be 'reset', 'diff' or 'fail', not {other:?}");
                return Err(PyValueError::new_err(text));
            }
        };
        let watch = Watch {
            keys: keys(key, end, prefix, from_key)?,
            start_revision: start_revision.0,
            state_first,
            prev_kv,
            no_put,
            no_delete,
            progress,
            buffer_bytes: count(buffer_bytes)?,
            on_gap,
        };
        let watch = arguments::watch(watch).map_err(refused)?;
        Ok(self.0.watch(watch).into())
    }
}

#[pymethods]
impl Watcher {
    fn prefetched(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        convert(py, self.0.prefetched())
    }

    fn cancel(&self) {
        self.0.cancel();
    }

    /// The revision, the age of that knowledge in seconds, the size of the unread notices in bytes, and whether the watch is connected.
    fn lag(&self) -> Option<(i64, f64, usize, bool)> {
        self.0.lag().map(lag)
    }
}

pub(crate) fn lag(lag: facade::Lag) -> (i64, f64, usize, bool) {
    let staleness = lag.staleness.as_secs_f64();
    (lag.revision, staleness, lag.buffered_bytes, lag.connected)
}
