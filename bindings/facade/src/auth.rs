//! Users, roles and permissions.

use keystead_client::{Header, KeyRange, Permission};

use crate::call::Call;
use crate::client::Client;

impl Client {
    /// Adds a user. A user without a password can log in only with a TLS certificate.
    pub fn add_user(&self, name: String, password: Option<String>) -> Call<Header> {
        self.call(|client| async move {
            match password {
                Some(password) => client.add_user(name, password).await,
                None => client.add_user_without_password(name).await,
            }
        })
    }

    /// Grants a permission to a role.
    pub fn grant_permission(&self, role: String, permission: Permission) -> Call<Header> {
        self.call(|client| async move { client.grant_permission(role, permission).await })
    }

    /// Revokes a role's permission for a key range.
    pub fn revoke_permission(&self, role: String, keys: KeyRange) -> Call<Header> {
        self.call(|client| async move { client.revoke_permission(role, keys).await })
    }
}
