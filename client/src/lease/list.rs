//! Lists all leases.

use keystead_proto::etcdserverpb::LeaseLeasesRequest;

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;

/// All leases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct Leases {
    /// The response header.
    pub header: Header,
    /// The ids of the leases, in no particular order.
    pub leases: Vec<i64>,
}

impl Client {
    /// Returns the ids of all leases, in no particular order.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn leases(&self) -> Result<Vec<i64>> {
        Ok(self.leases_with_header().await?.leases)
    }

    /// Like [`Client::leases`], with the response header.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn leases_with_header(&self) -> Result<Leases> {
        let response = self
            .call(&rpc::LEASE_LEASES, &LeaseLeasesRequest {})
            .await?;
        Ok(Leases {
            header: response.header.into(),
            leases: response.leases.into_iter().map(|lease| lease.id).collect(),
        })
    }
}
