//! Methods whose cleanup no signal handler can skip.
//!
//! Python runs signal handlers when a function begins, before its first `try`. So only native code
//! can notice every exception of a method such as `__exit__`.

use std::hint::black_box;

use pyo3::ffi;
use pyo3::prelude::*;
use pyo3::types::{PyList, PyTuple};

use crate::once::{OnceObject, intern};

/// How often a cleanup is begun. Each further signal may interrupt it; the limit ends a cleanup that fails by itself.
const ATTEMPTS: usize = 100;

/// A method with a cleanup. If the method raises an exception, the cleanup is called with the same arguments until it returns.
#[pyclass(frozen, dict, module = "keystead._native")]
pub(crate) struct CleanupOnError {
    method: Py<PyAny>,
    cleanup: Py<PyAny>,
    /// Both get a new list after `self`, in which they note what they have done.
    with_list: bool,
}

#[pymethods]
impl CleanupOnError {
    #[new]
    fn new(method: Py<PyAny>, cleanup: Py<PyAny>, with_list: bool) -> CleanupOnError {
        CleanupOnError {
            method,
            cleanup,
            with_list,
        }
    }

    fn __get__<'py>(
        slf: Bound<'py, Self>,
        instance: &Bound<'py, PyAny>,
        _owner: &Bound<'py, PyAny>,
    ) -> PyResult<Bound<'py, PyAny>> {
        static METHOD_TYPE: OnceObject<PyAny> = OnceObject::new();
        if instance.is_none() {
            return Ok(slf.into_any());
        }
        let method_type = METHOD_TYPE.import(slf.py(), "types", "MethodType")?;
        method_type.call1((slf, instance))
    }

    #[pyo3(signature = (instance, *rest))]
    fn __call__<'py>(
        &self,
        instance: Bound<'py, PyAny>,
        rest: &Bound<'py, PyTuple>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let py = rest.py();
        let list = PyList::empty(py).into_any();
        let mut arguments = vec![instance];
        arguments.extend(self.with_list.then(|| list.clone()));
        arguments.extend(rest.iter());
        let arguments = PyTuple::new(py, arguments)?;

        let mut result = call(self.method.bind(py), &arguments);
        if result.is_err() {
            for _ in 0..ATTEMPTS {
                match call(self.cleanup.bind(py), &arguments) {
                    Ok(_) => break,
                    Err(later) => result = Err(later),
                }
            }
        }
        // Freeing the list's items runs their finalizers, which are Python code too.
        call(&list.getattr(intern!(py, "clear"))?, &PyTuple::empty(py))?;
        result
    }
}

/// Calls Python code. Up to Python 3.13, an exiting interpreter ends its daemon threads with `pthread_exit`, which aborts the process if it
/// unwinds through Rust. Such a thread stops here instead, as it does in later versions.
fn call<'py>(
    function: &Bound<'py, PyAny>,
    arguments: &Bound<'py, PyTuple>,
) -> PyResult<Bound<'py, PyAny>> {
    type Object = *mut ffi::PyObject;
    type Declared = unsafe extern "C" fn(Object, Object, Object) -> Object;
    type Unwinding = unsafe extern "C-unwind" fn(Object, Object, Object) -> Object;

    struct StopsThread;
    impl Drop for StopsThread {
        fn drop(&mut self) {
            loop {
                std::thread::park();
            }
        }
    }

    // SAFETY: the two types have the same calling convention. `black_box` keeps the compiler from
    // concluding that it cannot unwind.
    let unwinding = unsafe { std::mem::transmute::<Declared, Unwinding>(ffi::PyObject_Call) };
    let stop = StopsThread;
    let keywords = std::ptr::null_mut();
    // SAFETY: the thread is attached, both objects are alive, and keywords are optional.
    let result = unsafe { black_box(unwinding)(function.as_ptr(), arguments.as_ptr(), keywords) };
    std::mem::forget(stop);
    // SAFETY: the call returns a new reference, or NULL with an exception.
    unsafe { Bound::from_owned_ptr_or_err(function.py(), result) }
}
