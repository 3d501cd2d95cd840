//! The notices of a watch.

use std::fmt::Debug;

use keystead_facade as facade;
use keystead_facade::enum_names::{EnumName as _, reset_cause};
use keystead_facade::{EventKind, Notice};
use pyo3::exceptions::PyNotImplementedError;
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyList, PyString, PyTuple, PyType};

use crate::args::refused;
use crate::errors::to_exception;
use crate::once::intern;
use crate::output::responses;
use crate::records::{KeyValue, kvs, leaf, record, reduce};

/// One change of one key. Its Python values are created on first access, because most readers use only some of them, once.
#[pyclass(frozen, module = "keystead")]
pub(crate) struct Event {
    kind: EventKind,
    kv: facade::KeyValue,
    prev_kv: Option<Box<facade::KeyValue>>,
}

record!(Event: "kind", "kv", "prev_kv");

impl From<facade::Event> for Event {
    fn from(event: facade::Event) -> Event {
        Event {
            kind: event.kind,
            kv: event.kv,
            prev_kv: event.prev_kv.map(Box::new),
        }
    }
}

#[pymethods]
impl Event {
    #[new]
    fn make(
        kind: &str,
        kv: &Bound<'_, KeyValue>,
        prev_kv: Option<&Bound<'_, KeyValue>>,
    ) -> PyResult<Event> {
        let kind = EventKind::from_enum_name(kind).map_err(refused)?;
        Ok(Event {
            kind,
            kv: kv.get().0.clone(),
            prev_kv: prev_kv.map(|kv| Box::new(kv.get().0.clone())),
        })
    }

    fn __reduce__<'py>(
        record: &Bound<'py, Self>,
    ) -> PyResult<(Bound<'py, PyType>, Bound<'py, PyTuple>)> {
        reduce(record.as_any(), &["kind", "kv", "prev_kv"])
    }

    /// Presents an existing key as a put.
    #[staticmethod]
    fn of_state(kv: &KeyValue) -> Event {
        Event {
            kind: EventKind::Put,
            kv: kv.0.clone(),
            prev_kv: None,
        }
    }

    /// "put" or "delete".
    #[getter]
    fn kind<'py>(&self, py: Python<'py>) -> &Bound<'py, PyString> {
        match self.kind {
            EventKind::Put => intern!(py, "put"),
            EventKind::Delete => intern!(py, "delete"),
        }
    }

    /// The key after the change.
    #[getter]
    fn kv(&self, py: Python<'_>) -> PyResult<Py<KeyValue>> {
        leaf(py, KeyValue::from(self.kv.clone()))
    }

    /// The key before the change, if `prev_kv` was requested.
    #[getter]
    fn prev_kv(&self, py: Python<'_>) -> PyResult<Option<Py<KeyValue>>> {
        let before = self.prev_kv.as_deref().cloned();
        before.map(|kv| leaf(py, KeyValue::from(kv))).transpose()
    }

    /// The key that changed.
    #[getter]
    fn key<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.kv.key)
    }

    /// The value after the change; empty for a deletion.
    #[getter]
    fn value<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.kv.value)
    }

    /// The value, decoded as UTF-8.
    #[getter]
    fn text<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        self.value(py).call_method0("decode")
    }

    /// The value, parsed as JSON.
    fn json<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        py.import("json")?.call_method1("loads", (self.value(py),))
    }
}

/// The changes of one revision to the watched keys.
#[pyclass(frozen, get_all, module = "keystead")]
pub(crate) struct Events {
    revision: i64,
    events: Py<PyList>,
    last: bool,
}

record!(Events: "revision", "events", "last");

/// The watch has reported every change up to this revision.
#[pyclass(frozen, get_all, module = "keystead")]
pub(crate) struct Progress {
    revision: i64,
}

record!(Progress: "revision");

/// The watch lost its connection and reconnects by itself.
#[pyclass(frozen, get_all, module = "keystead")]
pub(crate) struct Disconnected {
    error: Py<PyAny>,
}

record!(Disconnected: "error");

/// The watch is connected again and has missed nothing.
#[pyclass(frozen, get_all, module = "keystead")]
pub(crate) struct Resumed {
    revision: i64,
}

record!(Resumed: "revision");

/// A page of the current keys. A reader that keeps a copy must clear it at page 0 and add the keys of each page.
#[pyclass(frozen, get_all, module = "keystead")]
pub(crate) struct Reset {
    /// "begun", "compacted" or "restored".
    cause: &'static str,
    revision: i64,
    page: u32,
    kvs: Py<PyList>,
    last: bool,
}

record!(Reset: "cause", "revision", "page", "kvs", "last");

/// The changes that turn the last reported state into the current one.
#[pyclass(frozen, get_all, module = "keystead")]
pub(crate) struct Diff {
    /// "compacted" or "restored".
    cause: &'static str,
    revision: i64,
    events: Py<PyList>,
    last: bool,
}

record!(Diff: "cause", "revision", "events", "last");

fn notice(py: Python<'_>, notice: Notice) -> PyResult<Py<PyAny>> {
    Ok(match notice {
        Notice::Events {
            revision,
            events: changes,
            last,
        } => {
            let events = events(py, changes)?;
            Py::new(
                py,
                Events {
                    revision,
                    events,
                    last,
                },
            )?
            .into_any()
        }
        Notice::Progress { revision } => Py::new(py, Progress { revision })?.into_any(),
        Notice::Disconnected { error } => {
            let error = to_exception(py, error.into()).into_value(py).into_any();
            Py::new(py, Disconnected { error })?.into_any()
        }
        Notice::Resumed { revision } => Py::new(py, Resumed { revision })?.into_any(),
        Notice::Reset {
            cause,
            revision,
            page,
            kvs: state,
            last,
        } => {
            let reset = Reset {
                cause: reset_cause(cause),
                revision,
                page,
                kvs: kvs(py, state)?,
                last,
            };
            Py::new(py, reset)?.into_any()
        }
        Notice::Diff {
            cause,
            revision,
            events: changes,
            last,
        } => {
            let events = events(py, changes)?;
            Py::new(
                py,
                Diff {
                    cause: reset_cause(cause),
                    revision,
                    events,
                    last,
                },
            )?
            .into_any()
        }
        other => return Err(unknown(&other)),
    })
}

/// The single changes of a notice. A `Reset` that stands for missing changes is returned itself.
pub(crate) fn changes(notice: &Bound<'_, PyAny>) -> PyResult<Py<PyList>> {
    let py = notice.py();
    if let Ok(changes) = notice.cast::<Events>() {
        return Ok(changes.get().events.clone_ref(py));
    }
    if let Ok(diff) = notice.cast::<Diff>() {
        return Ok(diff.get().events.clone_ref(py));
    }
    let changes = PyList::empty(py);
    match notice.cast::<Reset>().map(Bound::get) {
        Ok(reset) if reset.cause == "begun" => {
            for kv in reset.kvs.bind(py) {
                changes.append(leaf(py, Event::of_state(kv.cast::<KeyValue>()?.get()))?)?;
            }
        }
        Ok(_) => changes.append(notice)?,
        Err(_) => {}
    }
    Ok(changes.unbind())
}

/// The error for a kind of notice that the client has and this binding lacks.
pub(crate) fn unknown(notice: &impl Debug) -> PyErr {
    PyNotImplementedError::new_err(format!("an unknown notice: {notice:?}"))
}

/// A list of changes.
pub(crate) fn events(py: Python<'_>, events: Vec<facade::Event>) -> PyResult<Py<PyList>> {
    let each = events.into_iter().map(|event| leaf(py, Event::from(event)));
    let each: Vec<Py<Event>> = each.collect::<PyResult<_>>()?;
    Ok(PyList::new(py, each)?.unbind())
}

responses! {
    facade::Notice => |py, it| notice(py, it)?;
}
