//! The guard of a held lock or leadership.

use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::args::{Data, LeaseId};
use crate::call::Call;
use crate::errors::to_exception;
use crate::kv::put;
use crate::objects::Guard;
use crate::session::state;
use crate::txn::{Compare, Op, txn};

#[pymethods]
impl Guard {
    #[getter]
    fn fencing_token(&self) -> i64 {
        self.0.fencing_token()
    }

    #[getter]
    fn key<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, self.0.key())
    }

    #[getter]
    fn lease(&self) -> i64 {
        self.0.lease()
    }

    #[getter]
    fn state(&self) -> (&'static str, Option<&'static str>) {
        state(self.0.state())
    }

    #[getter]
    fn released(&self) -> bool {
        self.0.is_released()
    }

    #[getter]
    fn item<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyBytes>> {
        let item = self.0.item().map_err(|error| to_exception(py, error))?;
        Ok(PyBytes::new(py, &item))
    }

    #[getter]
    fn item_id(&self, py: Python<'_>) -> PyResult<String> {
        self.0.item_id().map_err(|error| to_exception(py, error))
    }

    #[getter]
    fn deliveries(&self, py: Python<'_>) -> PyResult<i64> {
        self.0.deliveries().map_err(|error| to_exception(py, error))
    }

    fn set_delivered(&self) {
        self.0.set_delivered(true);
    }

    fn check(&self, py: Python<'_>) -> PyResult<()> {
        self.0.check().map_err(|error| to_exception(py, error))
    }

    fn put(&self, key: Data, value: Data, lease: Option<LeaseId>, prev_kv: bool) -> PyResult<Call> {
        let put = put(key, Some(value), lease, prev_kv, false, false)?;
        Ok(self.0.put(put).into())
    }

    fn txn(&self, when: Vec<Compare>, then: Vec<Op>, otherwise: Vec<Op>) -> Call {
        self.0.txn(txn(when, then, otherwise)).into()
    }

    fn release_in_background(&self) {
        self.0.release_in_background();
    }
}
