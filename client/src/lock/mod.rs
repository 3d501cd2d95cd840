//! Locks that detect their loss. `acquisition` adds a key to the lock's queue and waits for its
//! turn, `queue_entry` is that key, `value` is what it stores, and `guard` is what the holder gets.
//! `queue_watch` reports the deletions in a queue, and `wait_queue` derives the owner from them.
//! `wait` waits for a single change. An election uses the same queue, with its candidates' values.
//! `list` shows the queues. `ownership` notifies a holder of its loss, and `handover` lets an
//! operator take a lock away.

pub(crate) mod acquisition;
mod foreign_key;
pub(crate) mod guard;
pub(crate) mod handover;
pub(crate) mod list;
pub(crate) mod ownership;
pub(crate) mod queue_entry;
mod queue_watch;
pub(crate) mod value;
pub(crate) mod wait;

use std::ops::Deref;
use std::time::Duration;

use bytes::Bytes;
use tonic::Code;

use crate::client::Client;
use crate::lease::session::Session;
use crate::lease::session_source::SessionSource;
use crate::txn::Txn;
use crate::types::error::{Error, Kind, Result};
use acquisition::{AcquireRequest, WhenHeld, acquire};
use guard::Guard;
use value::Sharing;

/// A named lock. The server grants it in the order of the requests. It also excludes holders of a
/// Go `concurrency.Mutex` with the same name.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// let lock = client.lock("locks/report");
/// let guard = lock.lock().await?;
/// guard.put("report", "written by the lock holder").await?;
/// guard.unlock().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use = "this only names the lock; await its `lock` method to acquire it"]
pub struct Lock {
    client: Client,
    name: Bytes,
    session_source: SessionSource,
}

debug_fields!(Lock, |it| name: it.name);

impl Client {
    /// Returns a lock by name, without a call to the server. By default it uses the session with a
    /// TTL of ten seconds that this client shares between its locks.
    pub fn lock(&self, name: impl Into<Bytes>) -> Lock {
        Lock {
            client: self.clone(),
            name: name.into(),
            session_source: SessionSource::default(),
        }
    }
}

impl Lock {
    /// The same lock, held through the client's shared session with this TTL. If a holder dies,
    /// others wait this long for the lock.
    pub fn with_ttl(self, ttl: Duration) -> Lock {
        Lock {
            session_source: SessionSource::Shared(ttl),
            ..self
        }
    }

    /// The same lock, held through `session`.
    pub fn with_session(self, session: &Session) -> Lock {
        Lock {
            session_source: SessionSource::Own(Box::new(session.clone())),
            ..self
        }
    }

    /// Acquires the lock and waits as long as necessary. Dropping the future cancels the request;
    /// it cannot become the owner later.
    ///
    /// # Errors
    /// `Unavailable` and similar: the request could not be queued within the client's deadline.
    /// Once it is queued, transient failures are retried, and after an outage longer than the TTL
    /// it queues again. `LockLost`: its key was deleted while it waited. `LeaseNotFound`: its lease
    /// was revoked, or the session of [`Lock::with_session`] was lost.
    pub async fn lock(&self) -> Result<LockGuard> {
        match self.acquire(WhenHeld::Wait).await? {
            Some(guard) => Ok(guard),
            None => Err(Error::invalid_response(
                "a waiting request returned without the lock",
            )),
        }
    }

    /// Like [`Lock::try_lock_for`], with an error for a lock that is held.
    ///
    /// # Errors
    /// `DeadlineExceeded`: another client still held the lock after `limit`. Otherwise see
    /// [`Lock::try_lock_for`].
    pub async fn lock_within(&self, limit: Duration) -> Result<LockGuard> {
        self.try_lock_for(limit).await?.ok_or_else(|| {
            let message = format!("timed out after {limit:?} waiting for the lock");
            Error::local(Kind::DeadlineExceeded, Code::DeadlineExceeded, message)
        })
    }

    /// Waits for the lock for `limit`. Returns `None` only if the cluster then confirms that
    /// another client holds it. That response may take up to three more seconds.
    ///
    /// # Errors
    /// `Unavailable`: the cluster did not respond in time, so the lock may be free. Otherwise see
    /// [`Lock::lock`].
    pub async fn try_lock_for(&self, limit: Duration) -> Result<Option<LockGuard>> {
        self.acquire(WhenHeld::WaitFor(limit)).await
    }

    /// Acquires the lock if it is free, and returns `None` otherwise without ever having joined the
    /// queue.
    ///
    /// # Errors
    /// `Unavailable`: the cluster did not respond within the client's deadline, so the lock may be
    /// free. Otherwise see [`Lock::lock`].
    pub async fn try_lock(&self) -> Result<Option<LockGuard>> {
        self.acquire(WhenHeld::GiveUp).await
    }

    async fn acquire(&self, when_held: WhenHeld) -> Result<Option<LockGuard>> {
        let request = AcquireRequest {
            prefix: queue(&self.name),
            contenders: queue(&self.name),
            permits: 1,
            value: value::value(&self.client, Sharing::Exclusive),
            when_held,
            with: Txn::default(),
        };
        let acquired = acquire(&self.client, &self.session_source, request).await?;
        Ok(acquired.map(LockGuard))
    }
}

/// The prefix of a queue by name, as in Go's concurrency package.
pub(crate) fn queue(name: &[u8]) -> Bytes {
    [name, b"/"].concat().into()
}

/// A held lock. See [`Guard`] for its other methods.
#[derive(Debug)]
#[must_use = "dropping the guard releases the lock at once; keep it in a variable"]
pub struct LockGuard(pub(crate) Guard);

impl LockGuard {
    /// Releases the lock, for all users of this guard. The key is removed only if it is still the
    /// guard's own.
    ///
    /// # Errors
    /// `LockLost`: the lock was lost, taken away or released before. `DeadlineExceeded`: no
    /// response yet; the release continues in the background.
    pub async fn unlock(&self) -> Result<()> {
        self.0.release().await
    }
}

impl Deref for LockGuard {
    type Target = Guard;

    fn deref(&self) -> &Guard {
        &self.0
    }
}
