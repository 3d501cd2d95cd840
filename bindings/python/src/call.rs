//! A call that has not started. The sync client waits for it; the asyncio client submits it to its
//! event loop.

use std::sync::Arc;

use keystead_facade as facade;
use keystead_facade::Completions;
use keystead_facade::mutex::Mutex;
use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;

use crate::errors::to_exception;
use crate::output::Output;

/// A call, which can run only once.
#[pyclass(frozen, module = "keystead._native")]
pub(crate) struct Call(Mutex<Option<Box<dyn Prepared>>>);

impl<T: Output> From<facade::Call<T>> for Call {
    fn from(call: facade::Call<T>) -> Call {
        Call(Mutex::new(Some(Box::new(call))))
    }
}

/// The token of a finished call, and a function that converts its result on a thread of Python.
pub(crate) type Settled = (
    u64,
    Box<dyn FnOnce(Python<'_>) -> PyResult<Py<PyAny>> + Send>,
);

/// A call with any type of result.
pub(crate) trait Prepared: Send {
    fn wait(self: Box<Self>, py: Python<'_>) -> PyResult<Py<PyAny>>;

    fn submit(
        self: Box<Self>,
        completions: &Arc<Completions<Settled>>,
        token: u64,
    ) -> facade::Result<facade::Op>;

    fn detach(self: Box<Self>) -> Call;
}

impl<T: Output> Prepared for facade::Call<T> {
    fn wait(self: Box<Self>, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let mut raised = None;
        let result = py.detach(|| {
            (*self).wait(None, || {
                // A daemon thread may still wait while the interpreter exits.
                raised = Python::try_attach(|py| py.check_signals().err()).flatten();
                raised.is_some()
            })
        });
        match raised {
            Some(exception) => Err(exception),
            None => convert(py, result),
        }
    }

    fn submit(
        self: Box<Self>,
        completions: &Arc<Completions<Settled>>,
        token: u64,
    ) -> facade::Result<facade::Op> {
        (*self).submit(completions, move |result| {
            (token, Box::new(move |py| convert(py, result)))
        })
    }

    fn detach(self: Box<Self>) -> Call {
        facade::Call::detach(*self).into()
    }
}

/// Converts `Ok` to a Python value, and `Err` to a Python exception.
pub(crate) fn convert<T: Output>(py: Python<'_>, result: facade::Result<T>) -> PyResult<Py<PyAny>> {
    match result {
        Ok(output) => output.to_python(py),
        Err(error) => Err(to_exception(py, error)),
    }
}

impl Call {
    pub(crate) fn take(&self) -> PyResult<Box<dyn Prepared>> {
        let call = self.0.lock().take();
        call.ok_or_else(|| PyRuntimeError::new_err("a call can run only once"))
    }
}

#[pymethods]
impl Call {
    /// Runs the call and blocks until it has ended. Releases the GIL meanwhile, so other threads run, and signals can interrupt it.
    fn wait(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.take()?.wait(py)
    }

    /// Starts the call, which nothing can cancel then. Returns a call that waits for its result.
    fn detach(&self) -> PyResult<Call> {
        Ok(self.take()?.detach())
    }
}
