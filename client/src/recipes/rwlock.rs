//! A reader-writer lock. Readers wait for earlier writers, and writers wait for all earlier requests. Requests are
//! served in order, so neither side starves the other.

use std::time::Duration;

use bytes::Bytes;

use crate::client::Client;
use crate::error::{Error, Result};
use crate::lock::LockGuard;
use crate::lock::acquisition::{AcquireRequest, WhenHeld, acquire};
use crate::lock::value::{Sharing, value};
use crate::session::Session;
use crate::session::source::SessionSource;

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
pub struct RwLock {
    client: Client,
    name: Bytes,
    session_source: SessionSource,
}

impl Client {
    /// Returns a reader-writer lock by name, without a call to the server. By default it uses the session with a TTL of
    /// ten seconds that this client shares between its locks.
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
            session_source: SessionSource::Own(session.clone()),
            ..self
        }
    }

    /// Acquires the lock for reading, together with other readers. Dropping the future cancels the request.
    ///
    /// # Errors
    /// See [`Lock::lock`](crate::Lock::lock).
    pub async fn read(&self) -> Result<LockGuard> {
        waited(self.acquire(Sharing::Read, WhenHeld::Wait).await?)
    }

    /// Acquires the lock for reading if no writer holds it or waits for it, and returns `None` otherwise.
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

    async fn acquire(&self, sharing: Sharing, when_held: WhenHeld) -> Result<Option<LockGuard>> {
        let (own, contenders) = match sharing {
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
        };
        let acquired = acquire(&self.client, &self.session_source, request).await?;
        Ok(acquired.map(LockGuard))
    }
}

fn waited(acquired: Option<LockGuard>) -> Result<LockGuard> {
    acquired
        .ok_or_else(|| Error::invalid_response("a waiting request returned without the lock"))
}
