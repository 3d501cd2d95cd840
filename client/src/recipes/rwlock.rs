//! A reader-writer lock. Readers wait for earlier writers, and writers wait for all earlier
//! requests. Requests are served in order, so neither side starves the other.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use crate::client::Client;
use crate::lease::session::Session;
use crate::lease::session_source::SessionSource;
use crate::lock::acquisition::{AcquireRequest, WhenHeld, acquire};
use crate::lock::value::{Sharing, value};
use crate::lock::{LockGuard, queue};
use crate::process::Process;
use crate::txn::Txn;
use crate::types::error::{Error, Result};

/// A read that has waited this long checks whether it may be waiting for itself. Shorter waits cost
/// no request.
const NESTING_CHECK_AFTER: Duration = Duration::from_secs(5);

/// A named reader-writer lock, compatible with Go's `recipes.RWMutex`.
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// let config = client.rwlock("locks/config");
/// let reader = config.read().await?;
/// reader.unlock().await?;
/// let writer = config.write().await?;
/// writer.put("config", "written by the lock holder").await?;
/// writer.unlock().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use = "this only names the lock; await `read` or `write` to acquire it"]
pub struct RwLock {
    client: Client,
    name: Bytes,
    session_source: SessionSource,
}

debug_fields!(RwLock, |it| name: it.name);

impl Client {
    /// Returns a reader-writer lock by name, without a call to the server. By default it uses the
    /// session with a TTL of ten seconds that this client shares between its locks.
    pub fn rwlock(&self, name: impl Into<Bytes>) -> RwLock {
        RwLock {
            client: self.clone(),
            name: name.into(),
            session_source: SessionSource::default(),
        }
    }
}

impl RwLock {
    /// The same lock, held through the client's shared session with this TTL.
    pub fn with_ttl(self, ttl: Duration) -> RwLock {
        RwLock {
            session_source: SessionSource::Shared(ttl),
            ..self
        }
    }

    /// The same lock, held through `session`.
    pub fn with_session(self, session: &Session) -> RwLock {
        RwLock {
            session_source: SessionSource::Own(Box::new(session.clone())),
            ..self
        }
    }

    /// Acquires the lock for reading, together with other readers. Dropping the future cancels the
    /// request.
    ///
    /// The lock is not reentrant. A reader that asks again waits behind any queued writer, which
    /// waits for that reader. The client cannot identify callers, so it logs a warning if a read
    /// waits five seconds while this process holds another.
    ///
    /// # Errors
    /// See [`Lock::lock`](crate::Lock::lock).
    pub async fn read(&self) -> Result<LockGuard> {
        tokio::select! {
            acquired = self.acquire(Sharing::Read, WhenHeld::Wait) => waited(acquired?),
            never = self.warn_if_nested() => match never {},
        }
    }

    /// Acquires the lock for reading if no writer holds it or waits for it, and returns `None`
    /// otherwise.
    ///
    /// # Errors
    /// See [`Lock::lock`](crate::Lock::lock).
    pub async fn try_read(&self) -> Result<Option<LockGuard>> {
        self.acquire(Sharing::Read, WhenHeld::GiveUp).await
    }

    /// Waits for the lock for `limit`, to read. `None` if a writer is still ahead. See
    /// [`Lock::try_lock_for`](crate::Lock::try_lock_for), also for the errors.
    pub async fn try_read_for(&self, limit: Duration) -> Result<Option<LockGuard>> {
        self.acquire(Sharing::Read, WhenHeld::WaitFor(limit)).await
    }

    /// Acquires the lock for writing, exclusively. Dropping the future cancels the request.
    ///
    /// # Errors
    /// See [`Lock::lock`](crate::Lock::lock).
    pub async fn write(&self) -> Result<LockGuard> {
        waited(self.acquire(Sharing::Write, WhenHeld::Wait).await?)
    }

    /// Acquires the lock for writing if it is free, and returns `None` otherwise.
    ///
    /// # Errors
    /// See [`Lock::lock`](crate::Lock::lock).
    pub async fn try_write(&self) -> Result<Option<LockGuard>> {
        self.acquire(Sharing::Write, WhenHeld::GiveUp).await
    }

    /// Waits for the lock for `limit`, to write. `None` if another client still holds it. See
    /// [`Lock::try_lock_for`](crate::Lock::try_lock_for), also for the errors.
    pub async fn try_write_for(&self, limit: Duration) -> Result<Option<LockGuard>> {
        self.acquire(Sharing::Write, WhenHeld::WaitFor(limit)).await
    }

    async fn warn_if_nested(&self) -> Infallible {
        sleep(NESTING_CHECK_AFTER).await;
        let own = self.client.process();
        let locks = Box::pin(self.client.locks(queue(&self.name))).await;
        let locks = locks.unwrap_or_default().into_iter();
        let mut holders = locks
            .filter(|it| it.name == self.name)
            .flat_map(|it| it.holders);
        let is_own = |it: Process| it.host == own.host && it.pid == own.pid;
        if holders.any(|holder| holder.process.is_some_and(is_own)) {
            tracing::warn!(
                lock = ?self.name,
                "possible deadlock: a read lock waits for a writer while this process holds the lock; it is not reentrant"
            );
        }
        pending().await
    }

    async fn acquire(&self, sharing: Sharing, when_held: WhenHeld) -> Result<Option<LockGuard>> {
        let (own, contenders) = match sharing {
            Sharing::Read if failpoint!(ReadBesideWriter) => ("/read/", "/none/"),
            Sharing::Read => ("/read/", "/write/"),
            _ => ("/write/", "/"),
        };
        let below = |part: &str| Bytes::from([&self.name[..], part.as_bytes()].concat());
        let request = AcquireRequest {
            prefix: below(own),
            contenders: below(contenders),
            permits: 1,
            value: value(&self.client, sharing),
            when_held,
            with: Txn::default(),
        };
        let acquired = acquire(&self.client, &self.session_source, request).await?;
        Ok(acquired.map(LockGuard))
    }
}

fn waited(acquired: Option<LockGuard>) -> Result<LockGuard> {
    acquired.ok_or_else(|| Error::invalid_response("a waiting request returned without the lock"))
}
