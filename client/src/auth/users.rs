//! Adds, deletes and lists users, and changes their passwords and roles.

use keystead_proto::authpb::UserAddOptions;
use keystead_proto::etcdserverpb::{
    AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest,
    AuthUserGrantRoleRequest, AuthUserListRequest, AuthUserRevokeRoleRequest,
};

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::{Error, Result};
use crate::types::header::Header;

/// A user and its roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct User {
    /// The response header.
    pub header: Header,
    /// The user's roles.
    pub roles: Vec<String>,
}

/// The names of all users.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Users {
    /// The response header.
    pub header: Header,
    /// The names.
    pub users: Vec<String>,
}

impl Client {
    /// Adds a user without roles.
    ///
    /// # Errors
    /// `FailedPrecondition`: the user already exists. `InvalidArgument`: the name or the password
    /// is empty. With the outcome `Unknown`, the user may have been added or may still be.
    pub async fn add_user(
        &self,
        name: impl Into<String>,
        password: impl Into<String>,
    ) -> Result<Header> {
        self.add(name.into(), not_empty(password.into())?, false)
            .await
    }

    /// Adds a user without a password. It can authenticate only with a client certificate whose
    /// common name is `name`, if the server supports that.
    ///
    /// # Errors
    /// See [`Client::add_user`].
    pub async fn add_user_without_password(&self, name: impl Into<String>) -> Result<Header> {
        self.add(name.into(), String::new(), true).await
    }

    async fn add(&self, name: String, password: String, no_password: bool) -> Result<Header> {
        let request = AuthUserAddRequest {
            name,
            password,
            options: Some(UserAddOptions { no_password }),
            hashed_password: String::new(),
        };
        let response = self.call(&rpc::USER_ADD, &request).await?;
        Ok(response.header.into())
    }

    /// Deletes a user and invalidates its tokens.
    ///
    /// # Errors
    /// `NotFound`. `InvalidArgument`: the user is `root`, and authentication is enabled. See
    /// [`Client::add_user`] for the rest.
    pub async fn delete_user(&self, name: impl Into<String>) -> Result<Header> {
        let request = AuthUserDeleteRequest { name: name.into() };
        let response = self.call(&rpc::USER_DELETE, &request).await?;
        Ok(response.header.into())
    }

    /// Returns a user's roles. Users may read their own.
    ///
    /// # Errors
    /// `NotFound`, `PermissionDenied`.
    pub async fn user(&self, name: impl Into<String>) -> Result<User> {
        let request = AuthUserGetRequest { name: name.into() };
        let response = self.call(&rpc::USER_GET, &request).await?;
        Ok(User {
            header: response.header.into(),
            roles: response.roles,
        })
    }

    /// Lists all users.
    ///
    /// # Errors
    /// `PermissionDenied`: the user does not have the role `root`.
    pub async fn users(&self) -> Result<Users> {
        let request = AuthUserListRequest {};
        let response = self.call(&rpc::USER_LIST, &request).await?;
        Ok(Users {
            header: response.header.into(),
            users: response.users,
        })
    }

    /// Changes a user's password.
    ///
    /// # Errors
    /// `NotFound`. See [`Client::add_user`] for the rest.
    pub async fn change_password(
        &self,
        name: impl Into<String>,
        password: impl Into<String>,
    ) -> Result<Header> {
        let request = AuthUserChangePasswordRequest {
            name: name.into(),
            password: not_empty(password.into())?,
            hashed_password: String::new(),
        };
        let response = self.call(&rpc::USER_CHANGE_PASSWORD, &request).await?;
        Ok(response.header.into())
    }

    /// Grants a role to a user. Has no effect if the user already has it.
    ///
    /// # Errors
    /// `NotFound`: the user or the role does not exist. See [`Client::add_user`] for the rest.
    pub async fn grant_role(
        &self,
        user: impl Into<String>,
        role: impl Into<String>,
    ) -> Result<Header> {
        let request = AuthUserGrantRoleRequest {
            user: user.into(),
            role: role.into(),
        };
        let response = self.call(&rpc::USER_GRANT_ROLE, &request).await?;
        Ok(response.header.into())
    }

    /// Revokes a role from a user.
    ///
    /// # Errors
    /// `NotFound`: the user does not exist. `FailedPrecondition`: the user does not have the role.
    /// `InvalidArgument`: the role `root` cannot be revoked from the user `root` while
    /// authentication is enabled. See [`Client::add_user`] for the rest.
    pub async fn revoke_role(
        &self,
        user: impl Into<String>,
        role: impl Into<String>,
    ) -> Result<Header> {
        let request = AuthUserRevokeRoleRequest {
            name: user.into(),
            role: role.into(),
        };
        let response = self.call(&rpc::USER_REVOKE_ROLE, &request).await?;
        Ok(response.header.into())
    }
}

/// Servers accept an empty password for a new user, and anybody can then log in.
fn not_empty(password: String) -> Result<String> {
    match password.is_empty() {
        true => Err(Error::invalid(
            "a password must not be empty; a user who logs in with a certificate can be added without one",
        )),
        false => Ok(password),
    }
}
