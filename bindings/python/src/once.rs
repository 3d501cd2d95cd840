//! Python objects that are looked up once. This replaces `PyOnceLock` and pyo3's `intern!`, which
//! wait for the GIL in the middle of their initialization. If another thread forks then, its child
//! waits for that initialization for ever.

use std::path::Path;
use std::sync::OnceLock;

use pyo3::panic::PanicException;
use pyo3::prelude::*;
use pyo3::types::{PyDelta, PyDeltaAccess as _, PySequence, PyString};

/// An object that is created before the cell is locked. Threads that race may each create one.
pub(crate) struct OnceObject<T>(OnceLock<Py<T>>);

impl<T> OnceObject<T> {
    pub(crate) const fn new() -> Self {
        Self(OnceLock::new())
    }

    fn keep(&self, object: Bound<'_, T>) -> &Py<T> {
        self.0.get_or_init(|| object.unbind())
    }
}

impl OnceObject<PyAny> {
    pub(crate) fn import<'py>(
        &self,
        py: Python<'py>,
        module: &str,
        name: &str,
    ) -> PyResult<&Bound<'py, PyAny>> {
        let object = match self.0.get() {
            Some(object) => object,
            None => self.keep(py.import(module)?.getattr(name)?),
        };
        Ok(object.bind(py))
    }
}

impl OnceObject<PyString> {
    pub(crate) fn intern<'py>(&self, py: Python<'py>, text: &str) -> &Bound<'py, PyString> {
        let create = || self.keep(PyString::intern(py, text));
        self.0.get().unwrap_or_else(create).bind(py)
    }
}

/// Fills the cells that pyo3 itself has for the conversions of this module. Call it during the import.
pub(crate) fn fill_cells_of_pyo3(py: Python<'_>) -> PyResult<()> {
    py.get_type::<PanicException>();
    py.get_type::<PySequence>().module()?;
    Path::new("").into_pyobject(py)?;

    let delta = PyDelta::new(py, 0, 0, 0, false)?;
    let _ = (
        delta.get_days(),
        delta.get_seconds(),
        delta.get_microseconds(),
    );
    Ok(())
}

/// The interned string for a literal.
macro_rules! intern {
    ($py:expr, $text:literal) => {{
        static TEXT: $crate::once::OnceObject<pyo3::types::PyString> =
            $crate::once::OnceObject::new();
        TEXT.intern($py, $text)
    }};
}
pub(crate) use intern;
