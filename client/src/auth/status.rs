//! Enables and disables authentication, and reads its status.

use keystead_proto::etcdserverpb::{AuthDisableRequest, AuthEnableRequest, AuthStatusRequest};

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

/// Whether authentication is enabled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct AuthStatus {
    /// The response header.
    pub header: Header,
    /// Authentication is enabled: every call needs a user.
    pub enabled: bool,
    /// Increases with every change to users and roles.
    pub auth_revision: u64,
}

impl Client {
    /// Enables authentication. A user `root` with the role `root` must exist; it has all
    /// permissions. From then on this client needs credentials too, which are set in
    /// [`ConnectOptions`](crate::ConnectOptions). Has no effect if authentication is already
    /// enabled.
    ///
    /// # Errors
    /// `FailedPrecondition`: the user `root` does not exist, or does not have the role `root`.
    pub async fn enable_auth(&self) -> Result<Header> {
        let request = AuthEnableRequest {};
        let response = self.call(&rpc::AUTH_ENABLE, &request).await?;
        Ok(response.header.into())
    }

    /// Disables authentication, so that all clients have all permissions. Users and roles are kept.
    /// Has no effect if it is already disabled.
    ///
    /// # Errors
    /// `PermissionDenied`: the user does not have the role `root`.
    pub async fn disable_auth(&self) -> Result<Header> {
        let request = AuthDisableRequest {};
        let response = self.call(&rpc::AUTH_DISABLE, &request).await?;
        Ok(response.header.into())
    }

    /// Returns whether authentication is enabled. etcd supports this call since 3.5, and before 3.6
    /// only for the role `root`.
    ///
    /// # Errors
    /// `Unimplemented`: the server is older than etcd 3.5. `PermissionDenied`: the server is older
    /// than etcd 3.6, and the user does not have the role `root`.
    pub async fn auth_status(&self) -> Result<AuthStatus> {
        let request = AuthStatusRequest {};
        let response = self.call(&rpc::AUTH_STATUS, &request).await?;
        Ok(AuthStatus {
            header: response.header.into(),
            enabled: response.enabled,
            auth_revision: response.auth_revision,
        })
    }
}
