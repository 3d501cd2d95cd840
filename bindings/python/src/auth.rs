//! Converts users, roles and permissions.

use keystead_facade as facade;
use keystead_facade::Permission;
use keystead_facade::enum_names::EnumName as _;
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::output::{list, responses};

/// The permissions of a role as tuples: access, first key, end of the range.
fn permissions(py: Python<'_>, permissions: Vec<Permission>) -> PyResult<Py<PyAny>> {
    let each = permissions.into_iter().map(|permission| {
        let key = PyBytes::new(py, &permission.keys.key);
        let end = PyBytes::new(py, &permission.keys.end);
        (permission.access.enum_name(), key, end).into_py_any(py)
    });
    list(py, each.collect::<PyResult<_>>()?)
}

responses! {
    facade::AuthStatus => |_, it| (it.enabled, it.auth_revision);
    facade::User => |_, it| it.roles;
    facade::Users => |_, it| it.users;
    facade::Role => |py, it| permissions(py, it.permissions)?;
    facade::Roles => |_, it| it.roles;
}
