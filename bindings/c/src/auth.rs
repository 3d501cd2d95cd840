//! Users, roles and permissions.

use std::ffi::{c_char, c_int};

use keystead_facade as facade;
use keystead_facade::{Access, Error, Permission, Result};

use crate::arguments::{ks_bytes, ks_keys, numbered, optional_text, text};
use crate::call::{ks_call, prepare, prepare_read};
use crate::client::ks_client;
use crate::handles;
use crate::memory::Arena;
use crate::records::{Record, ks_texts, records, responses};

/// Whether authentication is on.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_auth_state {
    /// Whether it is on.
    pub enabled: bool,
    /// Grows with every change of users and roles.
    pub revision: u64,
}

impl Record for facade::AuthStatus {
    type C = ks_auth_state;

    fn record(&self, _: &Arena) -> ks_auth_state {
        ks_auth_state {
            enabled: self.enabled,
            revision: self.auth_revision,
        }
    }
}

/// What a role may do with keys.
#[repr(C)]
pub enum ks_access {
    /// An access that this library does not know.
    Unknown = -1,
    /// Read and watch them.
    Read = 0,
    /// Write and delete them.
    Write = 1,
    /// Both.
    ReadWrite = 2,
}
numbered!(ks_access: Unknown Read Write ReadWrite);

fn access_of(number: c_int) -> Result<Access> {
    match ks_access::read(number)? {
        ks_access::Read => Ok(Access::Read),
        ks_access::Write => Ok(Access::Write),
        ks_access::ReadWrite => Ok(Access::ReadWrite),
        ks_access::Unknown => Err(Error::invalid("the access is unknown")),
    }
}

/// A permission of a role.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_permission {
    /// A `ks_access`.
    pub access: c_int,
    /// The first key.
    pub key: ks_bytes,
    /// The key after the last one. Empty for a single key; a single zero byte stands for all keys from `key` on.
    pub end: ks_bytes,
}

impl Record for Permission {
    type C = ks_permission;

    fn record(&self, arena: &Arena) -> ks_permission {
        let access = match self.access {
            Access::Read => ks_access::Read,
            Access::Write => ks_access::Write,
            Access::ReadWrite => ks_access::ReadWrite,
            _ => ks_access::Unknown,
        };
        ks_permission {
            access: access as c_int,
            key: arena.bytes(&self.keys.key),
            end: arena.bytes(&self.keys.end),
        }
    }
}

/// The permissions of a role.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct ks_permissions {
    /// The permissions.
    pub permissions: *const ks_permission,
    /// The number of elements in `permissions`.
    pub len: usize,
}

impl Record for facade::Role {
    type C = ks_permissions;

    fn record(&self, arena: &Arena) -> ks_permissions {
        ks_permissions {
            permissions: records(arena, &self.permissions),
            len: self.permissions.len(),
        }
    }
}

impl Record for facade::User {
    type C = ks_texts;

    fn record(&self, arena: &Arena) -> ks_texts {
        self.roles.record(arena)
    }
}

impl Record for facade::Users {
    type C = ks_texts;

    fn record(&self, arena: &Arena) -> ks_texts {
        self.users.record(arena)
    }
}

impl Record for facade::Roles {
    type C = ks_texts;

    fn record(&self, arena: &Arena) -> ks_texts {
        self.roles.record(arena)
    }
}

responses!(
    facade::AuthStatus,
    facade::Role,
    facade::User,
    facade::Users,
    facade::Roles
);

// From here on, bindings/generate writes the code.

/// Enables authentication. There must be a user `root` with the role `root`. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_auth_enable(client: *mut ks_client) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.enable_auth()))
}

/// Disables authentication. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_auth_disable(client: *mut ks_client) -> *mut ks_call {
    prepare(|| Ok(handles::get(client)?.disable_auth()))
}

/// Reads whether authentication is on. Result: a `ks_auth_state`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_auth_status(client: *mut ks_client) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.auth_status()))
}

/// Adds a user. Without a password (NULL) it can log in only with a TLS certificate. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_user_add(
    client: *mut ks_client,
    name: *const c_char,
    password: *const c_char,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        Ok(handles::get(client)?.add_user(text(name, "the name")?, optional_text(password)?))
    })
}

/// Deletes a user. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_user_delete(
    client: *mut ks_client,
    name: *const c_char,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.delete_user(text(name, "the name")?)) })
}

/// Reads the roles of a user. Result: a `ks_texts`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_user_roles(
    client: *mut ks_client,
    name: *const c_char,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.user(text(name, "the name")?)) })
}

/// Lists the users. Result: a `ks_texts`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_user_list(client: *mut ks_client) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.users()))
}

/// Changes the password of a user. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_user_change_password(
    client: *mut ks_client,
    name: *const c_char,
    password: *const c_char,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        Ok(handles::get(client)?
            .change_password(text(name, "the name")?, text(password, "the password")?))
    })
}

/// Grants a role to a user. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_user_grant_role(
    client: *mut ks_client,
    name: *const c_char,
    role: *const c_char,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        Ok(handles::get(client)?.grant_role(text(name, "the name")?, text(role, "the role")?))
    })
}

/// Revokes a role from a user. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_user_revoke_role(
    client: *mut ks_client,
    name: *const c_char,
    role: *const c_char,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        Ok(handles::get(client)?.revoke_role(text(name, "the name")?, text(role, "the role")?))
    })
}

/// Adds a role. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_role_add(client: *mut ks_client, name: *const c_char) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.add_role(text(name, "the name")?)) })
}

/// Deletes a role. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_role_delete(
    client: *mut ks_client,
    name: *const c_char,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe { Ok(handles::get(client)?.delete_role(text(name, "the name")?)) })
}

/// Reads the permissions of a role. Result: a `ks_permissions`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_role_permissions(
    client: *mut ks_client,
    name: *const c_char,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare_read(|| unsafe { Ok(handles::get(client)?.role(text(name, "the name")?)) })
}

/// Lists the roles. Result: a `ks_texts`.
#[unsafe(no_mangle)]
pub extern "C" fn ks_role_list(client: *mut ks_client) -> *mut ks_call {
    prepare_read(|| Ok(handles::get(client)?.roles()))
}

/// Grants a role access to keys; `access` is a `ks_access`. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_role_grant(
    client: *mut ks_client,
    role: *const c_char,
    access: c_int,
    keys: ks_keys,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        Ok(handles::get(client)?.grant_permission(
            text(role, "the role")?,
            Permission {
                access: access_of(access)?,
                keys: keys.read_explicit()?,
            },
        ))
    })
}

/// Revokes the permission for exactly these keys from a role. Result: a `ks_header`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn ks_role_revoke(
    client: *mut ks_client,
    role: *const c_char,
    keys: ks_keys,
) -> *mut ks_call {
    // SAFETY: the program passes valid pointers, as the header says.
    prepare(|| unsafe {
        Ok(handles::get(client)?.revoke_permission(text(role, "the role")?, keys.read()?))
    })
}
