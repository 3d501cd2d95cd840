//! Reads the remaining time of a lease, and its keys.

use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::LeaseTimeToLiveRequest;

use crate::client::Client;
use crate::engine::channel::rpc;
use crate::types::error::Result;
use crate::types::header::Header;
use crate::types::ttl::ttl_duration;

/// The state of a lease.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct TimeToLive {
    /// The response header.
    pub header: Header,
    /// The id of the lease.
    pub lease: i64,
    /// The remaining time; `None` when the lease does not exist.
    pub remaining: Option<Duration>,
    /// The TTL with which the lease was granted; zero when it does not exist.
    pub granted: Duration,
    /// The attached keys, if they were requested.
    pub keys: Vec<Bytes>,
}

impl Client {
    /// Returns the remaining time of a lease.
    ///
    /// # Errors
    /// See [`Client::range`]. A lease that does not exist is not an error.
    pub async fn time_to_live(&self, lease: i64) -> Result<TimeToLive> {
        self.read_time_to_live(lease, false).await
    }

    /// Like [`Client::time_to_live`], with the attached keys. Keys outside the client's namespace
    /// are returned in full.
    ///
    /// # Errors
    /// `PermissionDenied`: the user may not read one of the attached keys.
    pub async fn time_to_live_with_keys(&self, lease: i64) -> Result<TimeToLive> {
        self.read_time_to_live(lease, true).await
    }

    async fn read_time_to_live(&self, lease: i64, keys: bool) -> Result<TimeToLive> {
        let request = LeaseTimeToLiveRequest { id: lease, keys };
        let response = self.call(&rpc::LEASE_TIME_TO_LIVE, &request).await?;
        let mut keys = response.keys;
        keys.iter_mut().for_each(|key| self.keys().strip(key));
        Ok(TimeToLive {
            header: response.header.into(),
            lease: response.id,
            // The TTL is -1 for a lease that does not exist. It may also be negative for one that
            // has expired but is not revoked yet.
            remaining: (response.granted_ttl > 0).then(|| ttl_duration(response.ttl)),
            granted: ttl_duration(response.granted_ttl),
            keys,
        })
    }
}
