//! An immutable copy of all users, roles and permissions, with the checks that services and the
//! applier use.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use keystead_proto::authpb::permission::Type;
use keystead_proto::authpb::{self, Permission, Role};

use super::ROOT;
use super::grants::Grants;
use crate::Refusal;

/// All users, roles and permissions at one revision, from [`crate::Reader::auth`].
///
/// Names are compared byte by byte. Everything is permitted while authentication is disabled.
#[derive(Clone, Debug, PartialEq)]
pub struct Auth {
    pub(super) enabled: bool,
    pub(super) revision: u64,
    pub(super) users: BTreeMap<Arc<str>, Arc<User>>,
    pub(super) roles: BTreeMap<Arc<str>, Arc<Role>>,
}

/// A stored user and its merged permissions.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct User {
    pub(super) stored: authpb::User,
    pub(super) grants: Grants,
}

/// The user that makes a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Caller<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The revision of users and roles at which the caller's token was checked; 0 if the caller is
    /// unknown.
    pub auth_revision: u64,
}

impl Caller<'_> {
    /// A caller without a user.
    pub const ANONYMOUS: Self = Caller {
        user: "",
        auth_revision: 0,
    };
}

impl Auth {
    /// Whether authentication is enabled. [`crate::Reader::auth_enabled`] returns the same more
    /// cheaply.
    pub fn enabled(&self) -> bool {
        self.enabled
    }

    /// The revision of users and roles: 1 at first, plus one for each change. Disabling
    /// authentication counts as a change, enabling does not.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Whether a user with this name exists.
    pub fn has_user(&self, name: &str) -> bool {
        self.users.contains_key(name)
    }

    /// Whether a user with this name exists, and was added without a password.
    pub fn is_without_password(&self, name: &str) -> bool {
        self.users.get(name).is_some_and(|user| user.no_password())
    }

    /// Refuses a caller without a user.
    ///
    /// # Errors
    /// [`Refusal::UserNameEmpty`].
    pub fn permit_user(&self, caller: Caller<'_>) -> Result<(), Refusal> {
        if self.enabled && caller.auth_revision == 0 {
            return Err(Refusal::UserNameEmpty);
        }
        Ok(())
    }

    /// Checks whether a user may read all keys of a range. The range is in etcd's convention: an
    /// empty `end` means the key alone, `"\0"` means all keys from `key` on.
    ///
    /// # Errors
    /// In this order: [`Refusal::UserNameEmpty`] for a caller without a user;
    /// [`Refusal::OldAuthRevision`] when users or roles have changed since the caller's token was
    /// checked; [`Refusal::PermissionDenied`].
    pub fn permit_read(&self, caller: Caller<'_>, key: &[u8], end: &[u8]) -> Result<(), Refusal> {
        self.permit(caller, |grants| grants.read(key, end))
    }

    /// Checks whether a user may write or delete all keys of a range.
    ///
    /// # Errors
    /// As [`Auth::permit_read`].
    pub fn permit_write(&self, caller: Caller<'_>, key: &[u8], end: &[u8]) -> Result<(), Refusal> {
        self.permit(caller, |grants| grants.write(key, end))
    }

    /// Checks whether a user has the role root. As in etcd, it does not matter whether users or
    /// roles have changed since the caller's token was checked.
    ///
    /// # Errors
    /// [`Refusal::UserNameEmpty`], [`Refusal::UserNotFound`], [`Refusal::PermissionDenied`].
    pub fn permit_admin(&self, user: &str) -> Result<(), Refusal> {
        if !self.enabled {
            return Ok(());
        }
        if user.is_empty() {
            return Err(Refusal::UserNameEmpty);
        }
        let user = self.users.get(user).ok_or(Refusal::UserNotFound)?;
        if user.grants.root() {
            Ok(())
        } else {
            Err(Refusal::PermissionDenied)
        }
    }

    /// The hash of a user's password, for a login. Take [`Auth::revision`] from the same value: if
    /// the revision has changed when the login is applied, the token is useless.
    ///
    /// # Errors
    /// In this order: [`Refusal::AuthNotEnabled`]; [`Refusal::AuthFailed`] if the user does not
    /// exist, as for a wrong password; [`Refusal::NoPasswordUser`].
    pub fn password_hash(&self, user: &str) -> Result<Bytes, Refusal> {
        if !self.enabled {
            return Err(Refusal::AuthNotEnabled);
        }
        let user = self.users.get(user).ok_or(Refusal::AuthFailed)?;
        if user.no_password() {
            return Err(Refusal::NoPasswordUser);
        }
        Ok(user.stored.password.clone())
    }

    /// The names of all users, in order.
    ///
    /// # Errors
    /// As [`Auth::permit_admin`] for `caller`.
    pub fn list_users(&self, caller: &str) -> Result<Vec<String>, Refusal> {
        self.permit_admin(caller)?;
        Ok(self.users.keys().map(ToString::to_string).collect())
    }

    /// The names of all roles, in order.
    ///
    /// # Errors
    /// As [`Auth::permit_admin`] for `caller`.
    pub fn list_roles(&self, caller: &str) -> Result<Vec<String>, Refusal> {
        self.permit_admin(caller)?;
        Ok(self.roles.keys().map(ToString::to_string).collect())
    }

    /// The names of a user's roles, in order. Each user may list its own.
    ///
    /// # Errors
    /// As [`Auth::permit_admin`] for `caller`, and [`Refusal::UserNotFound`].
    pub fn roles_of(&self, caller: &str, user: &str) -> Result<Vec<String>, Refusal> {
        if user != caller {
            self.permit_admin(caller)?;
        }
        let user = self.users.get(user).ok_or(Refusal::UserNotFound)?;
        Ok(user.stored.roles.clone())
    }

    /// The permissions of a role, in key order. Each user may list those of its own roles.
    ///
    /// # Errors
    /// As [`Auth::permit_admin`] for `caller`, and [`Refusal::RoleNotFound`].
    pub fn permissions_of(&self, caller: &str, role: &str) -> Result<Vec<Permission>, Refusal> {
        let own = |user: &Arc<User>| user.stored.roles.iter().any(|name| name == role);
        if !self.users.get(caller).is_some_and(own) {
            self.permit_admin(caller)?;
        }
        let permitted = self.roles.get(role).ok_or(Refusal::RoleNotFound)?;
        Ok(if role == ROOT {
            vec![everything()]
        } else {
            permitted.key_permission.clone()
        })
    }

    /// The number of separate ranges that a user may write. The check of a lease's keys takes a
    /// step for each at most.
    pub(crate) fn writable_ranges(&self, user: &str) -> u64 {
        let user = self.users.get(user);
        user.map_or(0, |user| user.grants.writable().count() as u64)
    }

    /// Refuses a caller whose permissions `permits` rejects, with the errors of
    /// [`Auth::permit_read`].
    pub(super) fn permit(
        &self,
        caller: Caller<'_>,
        permits: impl FnOnce(&Grants) -> bool,
    ) -> Result<(), Refusal> {
        self.permit_user(caller)?;
        if !self.enabled {
            return Ok(());
        }
        if caller.auth_revision < self.revision {
            return Err(Refusal::OldAuthRevision);
        }
        let user = self.users.get(caller.user);
        if user.is_some_and(|user| permits(&user.grants)) {
            Ok(())
        } else {
            Err(Refusal::PermissionDenied)
        }
    }
}

impl User {
    /// Whether the user has no password.
    pub(super) fn no_password(&self) -> bool {
        self.stored
            .options
            .is_some_and(|options| options.no_password)
    }
}

/// The permission that etcd lists for the role root, whatever was granted to it.
fn everything() -> Permission {
    Permission {
        perm_type: Type::Readwrite.into(),
        key: Bytes::new(),
        range_end: Bytes::from_static(b"\0"),
    }
}
