//! Adds, deletes and lists roles, and changes their permissions.

use keystead_proto::authpb;
use keystead_proto::authpb::permission::Type;
use keystead_proto::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest, AuthRoleGrantPermissionRequest,
    AuthRoleListRequest, AuthRoleRevokePermissionRequest,
};

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;
use crate::types::key_range::KeyRange;

/// The kind of access to keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Access {
    /// Read and watch keys.
    Read,
    /// Write and delete keys.
    Write,
    /// Read, watch, write and delete keys.
    ReadWrite,
}

/// A permission of a role.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::exhaustive_structs)]
pub struct Permission {
    /// The kind of access.
    pub access: Access,
    /// The keys it applies to. These are full keys, without the client's namespace.
    pub keys: KeyRange,
}

/// A role and its permissions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Role {
    /// The response header.
    pub header: Header,
    /// The role's permissions.
    pub permissions: Vec<Permission>,
}

/// The names of all roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Roles {
    /// The response header.
    pub header: Header,
    /// The names.
    pub roles: Vec<String>,
}

impl From<Access> for Type {
    fn from(access: Access) -> Type {
        match access {
            Access::Read => Type::Read,
            Access::Write => Type::Write,
            Access::ReadWrite => Type::Readwrite,
        }
    }
}

impl From<Permission> for authpb::Permission {
    fn from(permission: Permission) -> authpb::Permission {
        authpb::Permission {
            perm_type: Type::from(permission.access).into(),
            key: permission.keys.key,
            range_end: permission.keys.end,
        }
    }
}

impl From<authpb::Permission> for Permission {
    fn from(permission: authpb::Permission) -> Permission {
        let access = match permission.perm_type() {
            Type::Read => Access::Read,
            Type::Write => Access::Write,
            Type::Readwrite => Access::ReadWrite,
        };
        Permission {
            access,
            keys: KeyRange {
                key: permission.key,
                end: permission.range_end,
            },
        }
    }
}

impl Client {
    /// Adds a role without permissions.
    ///
    /// # Errors
    /// `FailedPrecondition`: the role already exists. With the outcome `Unknown`, it may have been
    /// added or may still be.
    pub async fn add_role(&self, name: impl Into<String>) -> Result<Header> {
        let request = AuthRoleAddRequest { name: name.into() };
        let response = self.call(&rpc::ROLE_ADD, &request).await?;
        Ok(response.header.into())
    }

    /// Deletes a role and removes it from all users.
    ///
    /// # Errors
    /// `NotFound`. `InvalidArgument`: the role is `root`, and authentication is enabled. See
    /// [`Client::add_role`] for the rest.
    pub async fn delete_role(&self, name: impl Into<String>) -> Result<Header> {
        let request = AuthRoleDeleteRequest { role: name.into() };
        let response = self.call(&rpc::ROLE_DELETE, &request).await?;
        Ok(response.header.into())
    }

    /// Returns a role's permissions. Users may read the roles that they have.
    ///
    /// # Errors
    /// `NotFound`, `PermissionDenied`.
    pub async fn role(&self, name: impl Into<String>) -> Result<Role> {
        let request = AuthRoleGetRequest { role: name.into() };
        let response = self.call(&rpc::ROLE_GET, &request).await?;
        Ok(Role {
            header: response.header.into(),
            permissions: response.perm.into_iter().map(Permission::from).collect(),
        })
    }

    /// Lists all roles.
    ///
    /// # Errors
    /// `PermissionDenied`: the user does not have the role `root`.
    pub async fn roles(&self) -> Result<Roles> {
        let request = AuthRoleListRequest {};
        let response = self.call(&rpc::ROLE_LIST, &request).await?;
        Ok(Roles {
            header: response.header.into(),
            roles: response.roles,
        })
    }

    /// Grants a permission to a role. It replaces an earlier permission for exactly the same key
    /// range.
    ///
    /// # Errors
    /// `NotFound`: the role does not exist. `InvalidArgument`: the range is empty. See
    /// [`Client::add_role`] for the rest.
    pub async fn grant_permission(
        &self,
        role: impl Into<String>,
        permission: Permission,
    ) -> Result<Header> {
        let request = AuthRoleGrantPermissionRequest {
            name: role.into(),
            perm: Some(permission.into()),
        };
        let response = self.call(&rpc::ROLE_GRANT_PERMISSION, &request).await?;
        Ok(response.header.into())
    }

    /// Revokes the permission of a role for `keys`, which must be exactly the range that was
    /// granted.
    ///
    /// # Errors
    /// `NotFound`: the role does not exist. `FailedPrecondition`: the role has no permission for
    /// this range. See [`Client::add_role`] for the rest.
    pub async fn revoke_permission(
        &self,
        role: impl Into<String>,
        keys: KeyRange,
    ) -> Result<Header> {
        let request = AuthRoleRevokePermissionRequest {
            role: role.into(),
            key: keys.key,
            range_end: keys.end,
        };
        let response = self.call(&rpc::ROLE_REVOKE_PERMISSION, &request).await?;
        Ok(response.header.into())
    }
}
