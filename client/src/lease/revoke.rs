//! Revokes a lease, which deletes the keys attached to it.

use keystead_proto::etcdserverpb::LeaseRevokeRequest;

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

impl Client {
    /// Revokes a lease and deletes its keys, all at one revision.
    ///
    /// # Errors
    /// `LeaseNotFound`. With the outcome `Unknown`, the lease may have been revoked or may still
    /// be; it is safe to repeat the call.
    #[doc(alias = "lease_revoke")]
    pub async fn revoke(&self, lease: i64) -> Result<Header> {
        let request = LeaseRevokeRequest { id: lease };
        let response = self.call(&rpc::LEASE_REVOKE, &request).await?;
        Ok(response.header.into())
    }
}
