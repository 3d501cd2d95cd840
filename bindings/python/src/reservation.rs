//! The result of a call that reads a stream or a queue. Python takes the notices after its last
//! `await`, where no cancellation can come.

use keystead_facade as facade;
use keystead_facade::mutex::Mutex;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;

use crate::call::convert;
use crate::errors::to_exception;
use crate::output::{Output, list};

/// The right to take notices, which can be used once.
#[pyclass(frozen, module = "keystead._native")]
pub(crate) struct Reservation(Mutex<Option<Box<dyn Reserved>>>);

/// A reservation of any type of notice.
trait Reserved: Send {
    fn first(self: Box<Self>, py: Python<'_>) -> PyResult<Py<PyAny>>;

    fn batch(self: Box<Self>, py: Python<'_>) -> PyResult<Py<PyAny>>;
}

impl<T: Output> Reserved for facade::Reservation<T> {
    fn first(self: Box<Self>, py: Python<'_>) -> PyResult<Py<PyAny>> {
        convert(py, (*self).first())
    }

    fn batch(self: Box<Self>, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let batch = (*self).batch().map_err(|error| to_exception(py, error))?;
        let each = batch.into_iter().map(|it| it.to_python(py));
        list(py, each.collect::<PyResult<_>>()?)
    }
}

impl<T: Output> Output for facade::Reservation<T> {
    fn to_python(self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let reservation = Reservation(Mutex::new(Some(Box::new(self))));
        Ok(Py::new(py, reservation)?.into_any())
    }
}

impl Reserved for facade::Delivery {
    fn first(self: Box<Self>, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.accept().to_python(py)
    }

    fn batch(self: Box<Self>, py: Python<'_>) -> PyResult<Py<PyAny>> {
        list(py, vec![self.first(py)?])
    }
}

impl Output for facade::Delivery {
    fn to_python(self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let reservation = Reservation(Mutex::new(Some(Box::new(self))));
        Ok(Py::new(py, reservation)?.into_any())
    }
}

#[pymethods]
impl Reservation {
    fn first(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.take()?.first(py)
    }

    fn batch(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.take()?.batch(py)
    }
}

impl Reservation {
    fn take(&self) -> PyResult<Box<dyn Reserved>> {
        let reserved = self.0.lock().take();
        reserved.ok_or_else(|| PyRuntimeError::new_err("a reservation can be used only once"))
    }
}
