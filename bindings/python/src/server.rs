//! Servers for tests.

use std::path::PathBuf;
use std::time::Duration;

use keystead_facade as facade;
use keystead_facade::{NoProgram, ServerOptions, StartError};
use pyo3::exceptions::{PyFileNotFoundError, PyOSError};
use pyo3::prelude::*;

use crate::errors::to_exception;

/// A member that `keystead.Server` starts and stops.
#[pyclass(frozen, module = "keystead._native")]
pub(crate) struct Launcher(facade::Server);

#[pymethods]
impl Launcher {
    #[new]
    fn new(
        directory: Option<PathBuf>,
        binary: Option<PathBuf>,
        packaged: Option<PathBuf>,
        arguments: Vec<String>,
        environment: Vec<(String, String)>,
        start_timeout: f64,
    ) -> Launcher {
        Launcher(facade::Server::new(ServerOptions {
            directory,
            binary,
            packaged,
            arguments,
            environment,
            // A longer time than a duration can have is without a limit.
            start_timeout: Duration::try_from_secs_f64(start_timeout).unwrap_or(Duration::MAX),
        }))
    }

    /// Starts the member. Returns None, or why it failed and its log.
    fn start(&self, py: Python<'_>) -> PyResult<Option<(String, String)>> {
        let mut raised = None;
        let started = py.detach(|| {
            self.0.start(|| {
                raised = Python::attach(|py| py.check_signals()).err();
                raised.is_some()
            })
        });
        match (started, raised) {
            (_, Some(exception)) => Err(exception),
            (Ok(()), None) => Ok(None),
            (Err(StartError::Failed { reason, log }), None) => Ok(Some((reason, log))),
            (Err(StartError::NoProgram(missing)), None) => Err(no_program(&missing)),
            (Err(StartError::Io(error)), None) => Err(PyOSError::new_err(error.to_string())),
            (Err(other), None) => Err(to_exception(py, other.into())),
        }
    }

    fn stop(&self, py: Python<'_>) {
        py.detach(|| self.0.stop());
    }

    fn kill(&self, py: Python<'_>) {
        py.detach(|| self.0.kill());
    }

    fn close(&self, py: Python<'_>) {
        py.detach(|| self.0.close());
    }

    #[getter]
    fn endpoint(&self) -> Option<String> {
        self.0.endpoint()
    }

    #[getter]
    fn directory(&self) -> Option<PathBuf> {
        self.0.directory()
    }

    #[getter]
    fn pid(&self, py: Python<'_>) -> Option<u32> {
        py.detach(|| self.0.pid())
    }

    #[getter]
    fn log(&self, py: Python<'_>) -> String {
        py.detach(|| self.0.log())
    }
}

fn no_program(missing: &NoProgram) -> PyErr {
    PyFileNotFoundError::new_err(match missing {
        NoProgram::Missing => {
            format!(
                "{missing}, or install the Python package keystead-server from Keystead's repository"
            )
        }
        NoProgram::Named { .. } => missing.to_string(),
    })
}
