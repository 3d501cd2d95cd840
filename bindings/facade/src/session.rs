//! Sessions: leases that the client keeps alive, and their state.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::{Loss, PutResult, SessionState};

use crate::call::Call;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;

/// A lease that the client keeps alive until the session is closed or its last clone is dropped.
#[derive(Clone)]
pub struct Session {
    lease: i64,
    ttl: Duration,
    inner: Arc<ProcessLocal<client::Session>>,
}

impl Client {
    /// Grants a lease of `ttl` and keeps it alive.
    pub fn session(&self, ttl: Duration) -> Call<Session> {
        self.call(move |client| async move {
            let session = client.session(ttl).await?;
            Ok(Session {
                lease: session.lease(),
                ttl: session.ttl(),
                inner: Arc::new(ProcessLocal::new(session)),
            })
        })
    }
}

impl Session {
    /// The id of the session's lease.
    pub fn lease(&self) -> i64 {
        self.lease
    }

    /// The TTL that the server granted.
    pub fn ttl(&self) -> Duration {
        self.ttl
    }

    /// Whether the lease is valid, according to the local clock. Sends no request.
    pub fn state(&self) -> SessionState {
        let forked = SessionState::Lost(Loss::Forked);
        self.inner.get().map_or(forked, client::Session::state)
    }

    /// How long the lease stays valid if no further renewal succeeds.
    pub fn remaining(&self) -> Duration {
        self.inner
            .get()
            .map_or(Duration::ZERO, client::Session::remaining)
    }

    /// Waits until the state differs from `seen`.
    pub fn changed(&self, seen: SessionState) -> Call<SessionState> {
        let this = self.clone();
        Call::new(async move {
            Ok(match this.inner.get() {
                Some(session) => session.changed(seen).await,
                None => SessionState::Lost(Loss::Forked),
            })
        })
    }

    /// Waits until the session is lost.
    ///
    /// # Errors
    /// `DeadlineExceeded`: it was still valid after `limit`.
    pub fn lost(&self, limit: Option<Duration>) -> Call<Loss> {
        let this = self.clone();
        Call::new(async move {
            Ok(match this.inner.get() {
                Some(session) => session.lost().await,
                None => Loss::Forked,
            })
        })
        .within(limit, |limit| {
            Error::deadline_exceeded(format!("not lost within {limit:?}"))
        })
    }

    /// Writes a key that is deleted when the session ends.
    pub fn put(&self, key: Bytes, value: Bytes) -> Call<PutResult> {
        let this = self.clone();
        Call::new(async move { Ok(this.get()?.put_ephemeral(key, value).await?) })
    }

    /// Closes the session and deletes the keys attached to it. Closing it again does nothing.
    pub fn close(&self) -> Call<()> {
        let this = self.clone();
        Call::new(async move {
            this.get()?.close().await?;
            Ok(())
        })
    }

    pub(crate) fn get(&self) -> Result<&client::Session> {
        self.inner.get().ok_or_else(Error::forked)
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("lease", &self.lease)
            .finish_non_exhaustive()
    }
}
