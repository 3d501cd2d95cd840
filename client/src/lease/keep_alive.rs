//! Renews a lease once. Sessions keep their leases alive by themselves.

use std::time::Duration;

use keystead_proto::etcdserverpb::LeaseKeepAliveRequest;
use tokio::time::timeout;
use tonic::Code;

use crate::client::Client;
use crate::engine::channel::{RENEWALS, rpc};
use crate::types::error::{Error, Kind, Result};
use crate::types::header::Header;
use crate::types::ttl::ttl_duration;

/// The response to a keepalive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct KeptAlive {
    /// The response header.
    pub header: Header,
    /// The lease's remaining time after the renewal.
    pub ttl: Duration,
}

impl Client {
    /// Renews a lease once and returns its TTL. The TTL starts at an unknown moment between the
    /// call and its response, so count it from before the call to be safe.
    ///
    /// # Errors
    /// `LeaseNotFound`: the lease has expired or was revoked. For the rest see [`Client::range`];
    /// it is safe to repeat the call.
    pub async fn keep_alive_once(&self, lease: i64) -> Result<Duration> {
        Ok(self.keep_alive_with_header(lease).await?.ttl)
    }

    /// Like [`Client::keep_alive_once`], with the response header.
    ///
    /// # Errors
    /// See [`Client::keep_alive_once`].
    pub async fn keep_alive_with_header(&self, lease: i64) -> Result<KeptAlive> {
        let deadline = self.call_options().deadline;
        timeout(deadline, self.renew_with_fresh_token(lease))
            .await
            .unwrap_or_else(|_| {
                let message = format!("the lease was not renewed within {deadline:?}");
                Err(Error::local(
                    Kind::DeadlineExceeded,
                    Code::DeadlineExceeded,
                    message,
                ))
            })
    }

    /// Renews the lease, and tries again if the server rejects the token: each new stream gets a
    /// new one.
    async fn renew_with_fresh_token(&self, lease: i64) -> Result<KeptAlive> {
        let mut renewals = 0;
        loop {
            match self.renew(lease).await {
                Err(error)
                    if renewals < RENEWALS
                        && error.kind == Kind::Unauthenticated
                        && error.retryable =>
                {
                    renewals += 1;
                }
                done => return done,
            }
        }
    }

    async fn renew(&self, lease: i64) -> Result<KeptAlive> {
        let options = self.call_options();
        let opened = self.channel().open(&rpc::LEASE_KEEP_ALIVE, &options);
        let (mut sender, mut receiver) = opened.await?;
        sender.send(&LeaseKeepAliveRequest { id: lease });
        sender.finish();
        match receiver.next().await? {
            Some(response) if response.ttl > 0 => Ok(KeptAlive {
                header: response.header.into(),
                ttl: ttl_duration(response.ttl),
            }),
            Some(_) => Err(Error::local(
                Kind::LeaseNotFound,
                Code::NotFound,
                "etcdserver: requested lease not found",
            )),
            None => Err(Error::invalid_response(
                "the keepalive stream ended without a response",
            )),
        }
    }
}
