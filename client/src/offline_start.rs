//! Lets registrations, caches and watches begin disconnected, so that an application can start
//! during an outage.

use crate::client::Client;
use crate::types::error::Result;

impl Client {
    /// The same client, whose registrations, resolvers, caches and watches also start while the
    /// cluster is down. They become current when it returns. Until then:
    ///
    /// - A registration is [`Lost`](crate::RegistrationState::Lost).
    /// - Reading a cache or a resolver fails with `Unavailable`.
    /// - A watch reports [`Disconnected`](crate::Notice::Disconnected). Without a start revision or
    ///   [`state_first`](crate::Watch::state_first), it misses the changes before it is connected.
    ///
    /// A reachable cluster is awaited as usual, and its refusal is an error. A later refusal ends a
    /// watch; the others log it and retry.
    ///
    /// ```no_run
    /// # use keystead_client::{Client, ConnectOptions, Endpoint};
    /// # async fn example() -> keystead_client::Result<()> {
    /// let client = Client::lazy(ConnectOptions::try_from_env()?)?.with_offline_start();
    /// let registration = client.register("services/api", Endpoint::new("10.0.0.1:80")).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use = "this returns a new client and does not change the original"]
    pub fn with_offline_start(&self) -> Client {
        let mut client = self.clone();
        client.starts_offline = true;
        client
    }

    /// Runs `start`. A client that starts offline gives up before the deadline, if the cluster is
    /// unavailable.
    pub(crate) async fn unless_offline(
        &self,
        start: impl Future<Output = Result<()>>,
    ) -> Result<()> {
        tokio::select! {
            biased;
            started = start => started,
            error = self.channel().balancer.outage(), if self.starts_offline => Err(error),
        }
    }
}
