//! A barrier: clients wait as long as its key exists.

use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;

use crate::client::Client;
use crate::kv::range::Range;
use crate::lock::wait::until_deleted;
use crate::time_limit::TimeLimit;
use crate::txn::swap::{Change, Expected, Swap};
use crate::types::error::Result;
use crate::types::key_range::KeyRange;

/// A named barrier. Its key has no lease, so it remains until a client releases it. It is
/// compatible with Go's `recipes.Barrier`.
#[derive(Clone)]
#[must_use = "a barrier does nothing until `hold` or `wait` is awaited"]
pub struct Barrier {
    client: Client,
    key: Bytes,
}

debug_fields!(Barrier, |it| key: it.key);

impl Client {
    /// Returns a barrier by name, without a call to the server.
    pub fn barrier(&self, name: impl Into<Bytes>) -> Barrier {
        Barrier {
            client: self.clone(),
            key: name.into(),
        }
    }
}

impl Barrier {
    /// Creates the barrier. Returns true if it did not exist.
    ///
    /// # Errors
    /// See [`Client::txn`].
    pub async fn hold(&self) -> Result<bool> {
        let swap = Swap {
            key: self.key.clone(),
            expected: Expected::Missing,
            change: Change::Put(Bytes::new()),
        };
        Ok(self.client.compare_and_swap(swap).await?.succeeded)
    }

    /// Removes the barrier, so that all waiting clients continue. Returns true if it existed.
    ///
    /// # Errors
    /// See [`Client::delete`].
    pub async fn release(&self) -> Result<bool> {
        Ok(self.client.delete(self.key.clone()).await?.deleted > 0)
    }

    /// Whether the barrier exists.
    ///
    /// # Errors
    /// See [`Client::range`].
    pub async fn is_held(&self) -> Result<bool> {
        let read = self.client.range(Range::new(self.keys())).await?;
        Ok(!read.kvs.is_empty())
    }

    /// Waits until the barrier is released, even if it is held again at once. Transient failures
    /// are retried.
    ///
    /// # Errors
    /// Errors that are not transient, such as `PermissionDenied`.
    pub async fn wait(&self) -> Result<()> {
        self.wait_until(TimeLimit::NONE).await.map(drop)
    }

    /// Like [`Barrier::wait`], for at most `limit`. Returns false only if the cluster then confirms
    /// that the barrier is still held, which may take up to three more seconds. A limit of zero
    /// only checks.
    ///
    /// # Errors
    /// `Unavailable`: the cluster did not respond in time, so the barrier may have been released.
    /// Otherwise see [`Barrier::wait`].
    pub async fn wait_within(&self, limit: Duration) -> Result<bool> {
        let limit = TimeLimit::after_or_once(limit, &self.client);
        self.wait_until(limit).await
    }

    async fn wait_until(&self, limit: TimeLimit) -> Result<bool> {
        // A key with another create revision belongs to a later hold.
        let first_hold = &OnceLock::new();
        let step = || async move {
            let is_last = limit.has_passed();
            let read = self.client.range(Range::new(self.keys())).await?;
            let Some(hold) = read.kvs.first().map(|kv| kv.create_revision) else {
                return Ok(Some(true));
            };
            if *first_hold.get_or_init(|| hold) != hold && !failpoint!(MissBarrierRelease) {
                return Ok(Some(true));
            }
            if is_last {
                return Ok(Some(false));
            }
            let deleted = until_deleted(&self.client, self.keys(), read.header.revision + 1);
            tokio::select! {
                biased;
                () = limit.passed() => Ok(None),
                deleted = deleted => deleted.map(|()| None),
            }
        };
        limit
            .repeat(&self.client, "the barrier is held", step)
            .await
    }

    fn keys(&self) -> KeyRange {
        KeyRange::key(self.key.clone())
    }
}
