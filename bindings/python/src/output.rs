//! Converts the results of calls to Python values. The file of each subject converts its own
//! results, with [`responses`]. Rare results become plain tuples, which the Python half turns into
//! named tuples.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use keystead_facade::Bytes;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList};

/// The result of a call.
pub(crate) trait Output: Send + 'static {
    /// Its Python value.
    fn to_python(self, py: Python<'_>) -> PyResult<Py<PyAny>>;
}

impl<T: Output> Output for Option<T> {
    fn to_python(self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.map_or_else(|| Ok(py.None()), |it| it.to_python(py))
    }
}

impl Output for () {
    fn to_python(self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        Ok(py.None())
    }
}

/// Each line names the type of a result and the conversion to its Python value.
macro_rules! responses {
    ($($type:ty => |$py:pat_param, $it:pat_param| $value:expr;)+) => {
        $(impl $crate::output::Output for $type {
            fn to_python(self, py: Python<'_>) -> PyResult<Py<PyAny>> {
                let ($py, $it) = (py, self);
                pyo3::IntoPyObjectExt::into_py_any($value, py)
            }
        })+
    };
}
pub(crate) use responses;

responses! {
    bool => |_, it| it;
    i64 => |_, it| it;
    Vec<i64> => |_, it| it;
    Vec<String> => |_, it| it;
    Duration => |_, it| it.as_secs_f64();
    Bytes => |py, it| PyBytes::new(py, &it);
}

/// A time in seconds since 1970.
pub(crate) fn timestamp(time: SystemTime) -> f64 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs_f64()
}

/// Makes a Python list.
pub(crate) fn list(py: Python<'_>, each: Vec<Py<PyAny>>) -> PyResult<Py<PyAny>> {
    Ok(PyList::new(py, each)?.into_any().unbind())
}
