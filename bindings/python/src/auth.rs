//! Users, roles and permissions.

use keystead_facade as facade;
use keystead_facade::words::Word as _;
use keystead_facade::{Access, Permission};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

use crate::answer::{answers, list};
use crate::args::{Data, keys, refused};
use crate::call::Call;
use crate::client::Client;

#[pymethods]
impl Client {
    #[pyo3(signature = (name, password))]
    fn add_user(&self, name: String, password: Option<String>) -> Call {
        self.0.add_user(name, password).into()
    }

    #[pyo3(signature = (role, access, key, end, prefix, from_key))]
    fn grant_permission(
        &self,
        role: String,
        access: &str,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
    ) -> PyResult<Call> {
        let access = Access::from_word(access).map_err(refused)?;
        let keys = keys(key, end, prefix, from_key)?;
        let permission = Permission { access, keys };
        Ok(self.0.grant_permission(role, permission).into())
    }

    #[pyo3(signature = (role, key, end, prefix, from_key))]
    fn revoke_permission(
        &self,
        role: String,
        key: Option<Data>,
        end: Option<Data>,
        prefix: Option<Data>,
        from_key: Option<Data>,
    ) -> PyResult<Call> {
        let keys = keys(key, end, prefix, from_key)?;
        Ok(self.0.revoke_permission(role, keys).into())
    }
}

/// The permissions of a role as tuples: access, first key, end of the range.
fn permissions(py: Python<'_>, permissions: Vec<Permission>) -> PyResult<Py<PyAny>> {
    let each = permissions.into_iter().map(|permission| {
        let key = PyBytes::new(py, &permission.keys.key);
        let end = PyBytes::new(py, &permission.keys.end);
        (permission.access.word(), key, end).into_py_any(py)
    });
    list(py, each.collect::<PyResult<_>>()?)
}

answers! {
    facade::AuthStatus => |_, it| (it.enabled, it.auth_revision);
    facade::User => |_, it| it.roles;
    facade::Users => |_, it| it.users;
    facade::Role => |py, it| permissions(py, it.permissions)?;
    facade::Roles => |_, it| it.roles;
}
