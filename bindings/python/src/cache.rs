//! A cache of a key range in memory.

use keystead_facade as facade;
use keystead_facade::{CacheNotice, CacheOptions, CacheView};
use pyo3::IntoPyObjectExt;
use pyo3::exceptions::PyBaseException;
use pyo3::prelude::*;
use pyo3::types::PyList;

use crate::args::{Data, count, keys, one_key};
use crate::call::{Call, convert};
use crate::errors::to_exception;
use crate::notices::{events, unknown};
use crate::objects::{Cache, CacheSubscription, Client};
use crate::output::responses;
use crate::records::{KeyValue, kvs};
use crate::watch::lag;

#[pymethods]
impl Client {
    fn cache(
        &self,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
        max_bytes: &Bound<'_, PyAny>,
    ) -> PyResult<Call> {
        let keys = keys(key, end, prefix, from_key)?;
        let options = CacheOptions::new(keys).with_max_bytes(count(max_bytes)?);
        Ok(self.0.cache(options).into())
    }
}

/// A revision, and the keys at that revision.
type View = (i64, Py<PyList>);

#[pymethods]
impl Cache {
    fn get(&self, py: Python<'_>, key: Data) -> PyResult<Option<KeyValue>> {
        let found = self.0.get(one_key(key)?);
        let found = found.map_err(|error| to_exception(py, error))?;
        Ok(found.map(KeyValue::from))
    }

    fn range(
        &self,
        py: Python<'_>,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
    ) -> PyResult<View> {
        let found = self.0.range(keys(key, end, prefix, from_key)?);
        view(py, found.map_err(|error| to_exception(py, error))?)
    }

    fn all(&self, py: Python<'_>) -> PyResult<View> {
        view(py, self.0.all().map_err(|error| to_exception(py, error))?)
    }

    fn len(&self, py: Python<'_>) -> PyResult<usize> {
        self.0.len().map_err(|error| to_exception(py, error))
    }

    fn lag(&self, py: Python<'_>) -> PyResult<(i64, f64, usize, bool)> {
        let now = self.0.lag().map_err(|error| to_exception(py, error))?;
        Ok(lag(now))
    }

    fn error(&self, py: Python<'_>) -> Option<Py<PyBaseException>> {
        Some(to_exception(py, self.0.error()?).into_value(py))
    }

    fn close(&self) {
        self.0.close();
    }

    fn subscribe(&self, py: Python<'_>) -> PyResult<CacheSubscription> {
        let subscription = self.0.subscribe();
        let subscription = subscription.map_err(|error| to_exception(py, error))?;
        Ok(CacheSubscription(subscription))
    }
}

#[pymethods]
impl CacheSubscription {
    fn prefetched(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        convert(py, self.0.prefetched())
    }

    fn cancel(&self) {
        self.0.cancel();
    }
}

fn view(py: Python<'_>, view: CacheView) -> PyResult<View> {
    Ok((view.revision, kvs(py, view.kvs)?))
}

/// The fields of a `CacheNotice`: the kind, the revision, the keys and the changes.
fn cache_notice(py: Python<'_>, notice: CacheNotice) -> PyResult<Py<PyAny>> {
    let none = PyList::empty(py);
    match notice {
        CacheNotice::State(state) => {
            ("state", state.revision, kvs(py, state.kvs)?, none).into_py_any(py)
        }
        CacheNotice::Changes {
            revision,
            events: changes,
        } => ("changes", revision, none, events(py, changes)?).into_py_any(py),
        other => Err(unknown(&other)),
    }
}

responses! {
    facade::CacheNotice => |py, it| cache_notice(py, it)?;
}
