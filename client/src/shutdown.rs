//! Stops a client.

use crate::client::Client;
use crate::engine::channel::closed;
use crate::types::error::Result;

impl Client {
    /// Stops this client and its clones. Stop the work that its locks protect first.
    ///
    /// 1. New calls fail with `Closed`. Requests that were already sent continue. The work of
    ///    [`Election::lead`](crate::Election::lead) is dropped; a blocked runtime gets until the
    ///    deadline for that.
    /// 2. Queue items that are being acknowledged or returned are settled.
    /// 3. All sessions are revoked, which releases locks, leaderships and registrations. Guards
    ///    report the loss, and calls that wait for a lock fail. An unfinished run of a job is lost
    ///    too, but its lease is left to expire, so that its work has time to stop before the next
    ///    run.
    /// 4. Watches, caches and resolvers end with `Closed`, and the background tasks end.
    ///
    /// During an outage, steps 2 and 3 each take up to the deadline in the connect options. If the
    /// future is dropped, the shutdown continues in the background. Further calls wait for it and
    /// return the same result.
    ///
    /// Without it, a process that returns from `main` or calls `exit` spends up to a second on
    /// steps 2 and 3. Its other threads still run then, so stop those that work under a lock first.
    ///
    /// # Errors
    /// The lease of a session in use could not be revoked, and expires after its TTL. The client
    /// has stopped nevertheless. For a session that was dropped before, such a failure is only
    /// logged.
    pub async fn shutdown(&self) -> Result<()> {
        self.tasks().begin_to_stop();
        let client = self.clone();
        let stopped = self.tasks().spawn_to_completion(async move {
            client.sessions().ledger().stop_leaders().await;
            let revoked = client.sessions().ledger().close().await;
            client.close();
            client.tasks().cancel().await;
            revoked
        });
        stopped.await.map_err(|_| closed())?
    }

    /// Performs only steps 2 and 3 of [`Client::shutdown`], which most applications should call
    /// instead.
    ///
    /// Services are not registered again. The elections that the client has returned so far fail
    /// with `Closed`, so that a loop does not win them again. New elections work, and so do all
    /// locks.
    ///
    /// # Errors
    /// A lease could not be revoked. The client keeps trying until it is closed; otherwise the
    /// lease expires.
    pub async fn end_sessions(&self) -> Result<()> {
        self.sessions().ledger().end_sessions().await
    }

    /// Closes this client and its clones without waiting or releasing anything. Prefer
    /// [`Client::shutdown`].
    ///
    /// Later calls and open watches fail with `Closed`, and running calls continue. Sessions are no
    /// longer renewed, so they are lost and their leases expire after the TTL.
    pub fn close(&self) {
        self.channel().balancer.close();
        self.watches().close();
    }
}
