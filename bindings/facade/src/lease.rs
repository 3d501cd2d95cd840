//! Leases that the client does not keep alive by itself.

use std::time::Duration;

use keystead_client::{Granted, TimeToLive};

use crate::call::Call;
use crate::client::Client;

impl Client {
    /// Grants a lease.
    pub fn grant(&self, ttl: Duration) -> Call<Granted> {
        self.call(move |client| async move { client.grant(ttl).await })
    }

    /// Reads the remaining time of a lease and, if `keys` is true, the keys that are attached to it.
    pub fn time_to_live(&self, lease: i64, keys: bool) -> Call<TimeToLive> {
        self.call(move |client| async move {
            if keys {
                client.time_to_live_with_keys(lease).await
            } else {
                client.time_to_live(lease).await
            }
        })
    }
}
