//! Read-modify-write of one key; Python computes the new value.

use keystead_facade::Change;
use pyo3::prelude::*;

use crate::args::{Data, LeaseId, one_key};
use crate::call::Call;
use crate::objects::{Client, Update};
use crate::records::KeyValue;

#[pymethods]
impl Client {
    fn update(&self, key: Data) -> PyResult<Update> {
        Ok(Update(self.0.update(one_key(key)?)))
    }
}

#[pymethods]
impl Update {
    /// Writes a value, or deletes the key if `value` is None. `lease` attaches the key to a lease.
    fn write(&self, value: Option<Data>, lease: Option<LeaseId>) -> Call {
        let change = match (value, lease) {
            (None, _) => Change::Delete,
            (Some(Data(value)), None) => Change::Put(value),
            (Some(Data(value)), Some(LeaseId(lease))) => Change::PutLeased { value, lease },
        };
        self.0.write(change).into()
    }

    fn current(&self) -> Option<KeyValue> {
        self.0.current().map(KeyValue::from)
    }
}
