//! Grants leases.

use std::time::Duration;

use keystead_proto::etcdserverpb::LeaseGrantRequest;

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;
use crate::types::ttl::{ttl_duration, ttl_secs};

/// The options for a new lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Grant {
    /// How long the lease lasts without a keepalive. It is rounded up to whole seconds, and the
    /// server may raise it to its minimum.
    pub ttl: Duration,
    /// The id of the lease; 0 lets the server choose.
    pub lease: i64,
}

/// The response to a [`Grant`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Granted {
    /// The response header.
    pub header: Header,
    /// The id of the lease.
    pub lease: i64,
    /// The TTL that the server granted.
    pub ttl: Duration,
}

impl Client {
    /// Grants a lease of at least `ttl`. It is not kept alive automatically; use
    /// [`Client::session`] for that.
    ///
    /// # Errors
    /// See [`Client::grant_with`].
    #[doc(alias = "lease_grant")]
    pub async fn grant(&self, ttl: Duration) -> Result<Granted> {
        self.grant_with(Grant { ttl, lease: 0 }).await
    }

    /// Grants a lease with all options.
    ///
    /// # Errors
    /// `FailedPrecondition`: a lease with this id exists. `InvalidArgument`: the TTL exceeds the
    /// server's maximum. With the outcome `Unknown`, there may be a lease, which expires after its
    /// TTL.
    pub async fn grant_with(&self, grant: Grant) -> Result<Granted> {
        let request = LeaseGrantRequest {
            ttl: ttl_secs(grant.ttl),
            id: grant.lease,
        };
        let response = self.call(&rpc::LEASE_GRANT, &request).await?;
        Ok(Granted {
            header: response.header.into(),
            lease: response.id,
            ttl: ttl_duration(response.ttl),
        })
    }
}
