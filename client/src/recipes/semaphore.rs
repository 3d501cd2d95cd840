//! A semaphore: a lock with a fixed number of concurrent holders.

use std::num::NonZeroU32;
use std::time::Duration;

use bytes::Bytes;

use crate::client::Client;
use crate::lease::session::Session;
use crate::lease::session_source::SessionSource;
use crate::lock::acquisition::{AcquireRequest, WhenHeld, acquire};
use crate::lock::value::{Sharing, value};
use crate::lock::{LockGuard, queue};
use crate::txn::Txn;
use crate::types::error::{Error, Result};

/// A named semaphore. Requests are served in order. If clients specify different numbers of
/// permits, a request also keeps the smaller limits of the holders and waiters ahead of it, and
/// logs a warning.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// # use std::num::NonZeroU32;
/// let five = NonZeroU32::new(5).expect("five is not zero");
/// let permit = client.semaphore("semaphores/licences", five).acquire().await?;
/// permit.unlock().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use = "a semaphore does nothing until `acquire` is awaited"]
pub struct Semaphore {
    client: Client,
    name: Bytes,
    permits: NonZeroU32,
    session_source: SessionSource,
}

debug_fields!(Semaphore, |it| name: it.name, permits: it.permits);

impl Client {
    /// Returns a semaphore by name, without a call to the server. By default it uses the session
    /// with a TTL of ten seconds that this client shares between its locks.
    pub fn semaphore(&self, name: impl Into<Bytes>, permits: NonZeroU32) -> Semaphore {
        Semaphore {
            client: self.clone(),
            name: name.into(),
            permits,
            session_source: SessionSource::default(),
        }
    }
}

impl Semaphore {
    /// The same semaphore, with permits held through the client's shared session with this TTL.
    pub fn with_ttl(self, ttl: Duration) -> Semaphore {
        Semaphore {
            session_source: SessionSource::Shared(ttl),
            ..self
        }
    }

    /// The same semaphore, with permits held through `session`.
    pub fn with_session(self, session: &Session) -> Semaphore {
        Semaphore {
            session_source: SessionSource::Own(Box::new(session.clone())),
            ..self
        }
    }

    /// Acquires a permit. Dropping the future cancels the request.
    ///
    /// # Errors
    /// See [`Lock::lock`](crate::Lock::lock).
    pub async fn acquire(&self) -> Result<LockGuard> {
        let acquired = self.take(WhenHeld::Wait).await?;
        acquired
            .ok_or_else(|| Error::invalid_response("a waiting request returned without a permit"))
    }

    /// Acquires a permit if one is free, and returns `None` otherwise. The request joins the queue
    /// for a moment.
    ///
    /// # Errors
    /// See [`Lock::lock`](crate::Lock::lock).
    pub async fn try_acquire(&self) -> Result<Option<LockGuard>> {
        self.take(WhenHeld::GiveUp).await
    }

    /// Waits for a permit for `limit`. `None` if other clients still hold all of them. See
    /// [`Lock::try_lock_for`](crate::Lock::try_lock_for), also for the errors.
    pub async fn try_acquire_for(&self, limit: Duration) -> Result<Option<LockGuard>> {
        self.take(WhenHeld::WaitFor(limit)).await
    }

    async fn take(&self, when_held: WhenHeld) -> Result<Option<LockGuard>> {
        let request = AcquireRequest {
            prefix: queue(&self.name),
            contenders: queue(&self.name),
            permits: self.permits.get() as usize,
            value: value(&self.client, Sharing::Permits(self.permits)),
            when_held,
            with: Txn::default(),
        };
        let acquired = acquire(&self.client, &self.session_source, request).await?;
        Ok(acquired.map(LockGuard))
    }
}
