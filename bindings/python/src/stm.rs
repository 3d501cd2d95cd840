//! Software transactional memory: runs of a function that is written in Python.

use keystead_facade::Put;
use pyo3::prelude::*;

use crate::args::{Data, LeaseId, one_key, variant};
use crate::errors::to_exception;
use crate::objects::{Client, Stm, StmRun};

#[pymethods]
impl Client {
    /// Prepares to run a function. `isolation` is the name of an isolation level.
    fn stm(&self, isolation: &str) -> PyResult<Stm> {
        let isolation = variant(isolation)?;
        Ok(Stm(self.0.stm(isolation)))
    }
}

#[pymethods]
impl StmRun {
    fn put(&self, py: Python<'_>, key: Data, value: Data, lease: Option<LeaseId>) -> PyResult<()> {
        let put = Put {
            lease: lease.map_or(0, |LeaseId(lease)| lease),
            ..Put::new(one_key(key)?, value.0)
        };
        self.0.put(put).map_err(|error| to_exception(py, error))
    }

    fn is_outdated(&self) -> bool {
        self.0.is_outdated()
    }

    fn delete(&self, py: Python<'_>, key: Data) -> PyResult<()> {
        let done = self.0.delete(one_key(key)?);
        done.map_err(|error| to_exception(py, error))
    }
}
