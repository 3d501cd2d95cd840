//! The public handle of a session. `engine/session/` keeps its lease alive.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::timeout;

use crate::client::Client;
use crate::engine::session::clock::BootInstant;
use crate::engine::session::task::SessionHandle;
use crate::kv::put::{Put, PutResult};
use crate::types::error::{Error, Outcome, Result, is_transient};
use crate::types::session_state::{Loss, SessionState};

/// A lease that is kept alive as long as there is a clone of this value, or a guard of a lock or an
/// election that was acquired with it. When the last one is dropped, the lease is revoked in the
/// background. Its keys are then deleted, and clients that waited for them continue.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// # use std::time::Duration;
/// let session = client.session(Duration::from_secs(10)).await?;
/// session.put_ephemeral("workers/7", "here").await?;
/// tokio::select! {
///     loss = session.lost() => println!("the session was lost: {loss}"),
///     () = tokio::time::sleep(Duration::from_secs(60)) => session.close().await?,
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use = "dropping the last clone revokes the lease and deletes its keys"]
pub struct Session {
    client: Client,
    handle: Arc<SessionHandle>,
}

debug_fields!(Session, |it| lease: it.lease());

impl Session {
    pub(crate) fn new(client: Client, handle: Arc<SessionHandle>) -> Session {
        Session { client, handle }
    }

    pub(crate) fn handle(&self) -> &Arc<SessionHandle> {
        &self.handle
    }

    /// The id of the lease.
    pub fn lease(&self) -> i64 {
        self.handle.validity().lease()
    }

    /// The TTL that the server granted.
    pub fn ttl(&self) -> Duration {
        self.handle.validity().ttl()
    }

    /// The current state, according to the local clock. Makes no call to the server.
    pub fn state(&self) -> SessionState {
        self.handle.validity().state()
    }

    /// How long the session remains valid if no further renewal succeeds; zero when it is lost.
    pub fn remaining(&self) -> Duration {
        self.handle.validity().remaining_at(BootInstant::now())
    }

    /// Waits until the session is lost and returns the reason. Unless the process was paused, this
    /// happens before the server expires the lease.
    pub async fn lost(&self) -> Loss {
        self.handle.validity().lost().await
    }

    /// Waits until the state differs from `seen`, and returns it.
    pub async fn changed(&self, seen: SessionState) -> SessionState {
        let mut states = self.handle.validity().watch();
        loop {
            let state = *states.borrow_and_update();
            if state != seen {
                return state;
            }
            // The sender lives as long as `self`, so the channel is open.
            let _ = states.changed().await;
        }
    }

    /// Writes a key that is deleted when the session ends.
    ///
    /// # Errors
    /// `LeaseNotFound`: the session has ended. Otherwise see [`Client::put_with`].
    pub async fn put_ephemeral(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<PutResult> {
        self.handle.usable()?;
        let put = Put {
            lease: self.lease(),
            ..Put::new(key, value)
        };
        let done = self.client.put_with(put).await?;
        self.handle
            .validity()
            .observe_revision(done.header.revision);
        Ok(done)
    }

    /// Closes the session and revokes its lease. The state is immediately `Lost(Revoked)` for all
    /// clones and guards. If the future is dropped, the lease is revoked in the background.
    ///
    /// # Errors
    /// The lease could not be revoked yet. After an outage the client revokes it as soon as it
    /// reconnects.
    pub async fn close(&self) -> Result<()> {
        let closed = timeout(self.client.call_options().deadline, self.handle.close()).await;
        match closed.unwrap_or_else(|_| Err(self.client.channel().timeout_error())) {
            // The revocation continues in the background.
            Err(error) if is_transient(&error) => Err(Error {
                outcome: Outcome::Unknown,
                ..error
            }),
            closed => closed,
        }
    }
}

impl Client {
    /// Grants a lease of `ttl` and keeps it alive.
    ///
    /// # Errors
    /// `DeadlineExceeded`: the cluster repeatedly took more than half of `ttl` to respond.
    /// Otherwise see [`Client::grant`].
    #[doc(alias = "lease_keep_alive")]
    pub async fn session(&self, ttl: Duration) -> Result<Session> {
        let handle = self.start_session(ttl).await?;
        Ok(Session::new(self.clone(), handle))
    }
}
