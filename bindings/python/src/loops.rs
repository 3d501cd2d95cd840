//! Runs the calls of one event loop, of asyncio or of green threads. A file descriptor wakes the
//! loop, which then completes the futures of all finished calls on its own thread.

use std::collections::HashMap;
use std::sync::Arc;

use keystead_facade::mutex::Mutex;
use keystead_facade::{Completions, Op};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;

use crate::call::{Call, Settled};
use crate::errors::to_exception;
use crate::once::intern;

/// The running calls of one event loop.
#[pyclass(frozen, module = "keystead._native")]
pub(crate) struct Loop {
    completions: Arc<Completions<Settled>>,
    /// No Python code may run while it is held: the garbage collector would wait for a thread that waits for this lock.
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    /// Never reused, because a cancelled call may still deliver a result.
    next_token: u64,
    futures: HashMap<u64, (Py<PyAny>, Op)>,
}

#[pymethods]
impl Loop {
    #[new]
    fn new() -> PyResult<Loop> {
        Ok(Loop {
            completions: Arc::new(Completions::new()?),
            waiting: Mutex::default(),
        })
    }

    /// The descriptor that is readable while there are results to drain.
    fn fileno(&self) -> i32 {
        self.completions.descriptor()
    }

    /// Starts a call that completes `future`. Returns the token to cancel it with.
    fn submit(&self, py: Python<'_>, call: &Call, future: Py<PyAny>) -> PyResult<u64> {
        let call = call.take()?;
        let mut waiting = self.waiting.lock();
        let token = waiting.next_token;
        waiting.next_token += 1;
        match call.submit(&self.completions, token) {
            Ok(op) => {
                waiting.futures.insert(token, (future, op));
                Ok(token)
            }
            Err(error) => {
                drop(waiting);
                Err(to_exception(py, error))
            }
        }
    }

    /// Cancels a call.
    fn cancel(&self, token: u64) {
        let given_up = self.waiting.lock().futures.remove(&token);
        if let Some((_, op)) = given_up {
            op.cancel();
        }
    }

    /// Makes the descriptor readable without a result.
    fn wake(&self) {
        self.completions.wake();
    }

    /// Completes the futures of all finished calls. The event loop calls this when the descriptor is readable.
    ///
    /// A signal handler may raise an exception in a future's method. That is raised last, so that no result is lost.
    fn drain(&self, py: Python<'_>) -> PyResult<()> {
        let mut interruption = None;
        for (token, result) in self.completions.take() {
            let waiting = self.waiting.lock().futures.remove(&token);
            let Some((future, _)) = waiting else { continue };
            let future = future.into_bound(py);
            let is_done = || future.call_method0(intern!(py, "done"))?.is_truthy();
            if retry_once(is_done, &mut interruption)? {
                continue;
            }
            let (method, argument) = match result(py) {
                Ok(output) => (intern!(py, "set_result"), output.into_py_any(py)?),
                Err(error) => (intern!(py, "set_exception"), error.into_py_any(py)?),
            };
            let complete = || future.call_method1(method, (&argument,));
            retry_once(complete, &mut interruption)?;
        }
        interruption.map_or(Ok(()), Err)
    }
}

/// Runs `step` again if it fails, and keeps the first of all errors in `first_error`.
fn retry_once<T>(step: impl Fn() -> PyResult<T>, first_error: &mut Option<PyErr>) -> PyResult<T> {
    step().or_else(|error| {
        first_error.get_or_insert(error);
        step()
    })
}
