//! A cache: a copy of a key range in memory that a watch keeps up to date.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use keystead_client as client;
use keystead_client::bytes::Bytes;
use keystead_client::{CacheNotice, CacheOptions, CacheView, KeyRange, KeyValue, Lag};

use crate::call::Call;
use crate::client::Client;
use crate::error::{Error, Result};
use crate::fork::ProcessLocal;
use crate::prefetch::{Prefetch, Reservation};

/// A copy of a key range in memory. It ends when it is closed or its last clone is dropped. A
/// forked child cannot use it.
#[derive(Clone)]
pub struct Cache(Arc<ProcessLocal<client::Cache>>);

/// A stream of the changes of a cache.
#[derive(Clone)]
pub struct CacheSubscription(Arc<ProcessLocal<(client::Subscription, Arc<Prefetch<CacheNotice>>)>>);

impl Client {
    /// Creates a cache. When the call returns, the cache holds all keys of the range.
    pub fn cache(&self, options: CacheOptions) -> Call<Cache> {
        self.call(|client| async move {
            Ok(Cache(Arc::new(ProcessLocal::new(
                client.cache_with(options).await?,
            ))))
        })
    }
}

impl Cache {
    /// Reads one key from memory.
    ///
    /// # Errors
    /// `Closed`: the cache was closed. `InvalidArgument`: the key is outside the cache's range. If
    /// the cache has failed, the error that ended it.
    pub fn get(&self, key: Bytes) -> Result<Option<KeyValue>> {
        Ok(self.inner()?.get(key)?)
    }

    /// Reads some keys from memory, all at one revision.
    ///
    /// # Errors
    /// See [`Cache::get`].
    pub fn range(&self, keys: KeyRange) -> Result<CacheView> {
        Ok(self.inner()?.range(keys)?)
    }

    /// Reads all cached keys from memory, all at one revision.
    ///
    /// # Errors
    /// See [`Cache::get`].
    pub fn all(&self) -> Result<CacheView> {
        let cache = self.inner()?;
        Ok(cache.range(cache.keys().clone())?)
    }

    /// The number of keys in the cache.
    ///
    /// # Errors
    /// See [`Cache::get`].
    pub fn len(&self) -> Result<usize> {
        Ok(self.inner()?.len()?)
    }

    /// Whether the cache has no keys.
    ///
    /// # Errors
    /// See [`Cache::get`].
    pub fn is_empty(&self) -> Result<bool> {
        Ok(self.inner()?.is_empty()?)
    }

    /// How far the cache is behind the server.
    ///
    /// # Errors
    /// `Forked`: the cache belongs to the parent process.
    pub fn lag(&self) -> Result<Lag> {
        Ok(self.inner()?.lag())
    }

    /// Why the keys may be stale. `None` while they are current. Sends no request.
    pub fn error(&self) -> Option<Error> {
        self.inner()
            .map_or_else(Some, |it| it.error().map(Error::from))
    }

    /// Waits until the cache contains every write that finished before this call.
    pub fn sync(&self) -> Call<i64> {
        let this = self.clone();
        Call::new(async move { Ok(this.inner()?.sync().await?) })
    }

    /// Reads one key including every write that finished before this call: [`Cache::sync`], then
    /// [`Cache::get`].
    pub fn get_linearizable(&self, key: Bytes) -> Call<Option<KeyValue>> {
        let this = self.clone();
        Call::new(async move {
            this.inner()?.sync().await?;
            this.get(key)
        })
    }

    /// Waits until the cache contains every write up to `revision`.
    pub fn reach(&self, revision: i64) -> Call<()> {
        let this = self.clone();
        Call::new(async move {
            this.inner()?.reach(revision).await?;
            Ok(())
        })
    }

    /// Subscribes to the cache: the subscription returns all keys first, then every change.
    ///
    /// # Errors
    /// `Forked`: the cache belongs to the parent process.
    pub fn subscribe(&self) -> Result<CacheSubscription> {
        let parts = (self.inner()?.subscribe(), Prefetch::new());
        Ok(CacheSubscription(Arc::new(ProcessLocal::new(parts))))
    }

    /// Closes the cache; later calls fail with `Closed`. Does nothing if the cache is closed
    /// already or belongs to the parent process.
    pub fn close(&self) {
        if let Some(cache) = self.0.get() {
            cache.close();
        }
    }

    fn inner(&self) -> Result<&client::Cache> {
        self.0.get().ok_or_else(Error::forked)
    }
}

impl CacheSubscription {
    /// Waits for the next notices and reserves them, up to `most` changes or slightly more.
    /// Cancelling the call loses no notice.
    ///
    /// # Errors
    /// `DeadlineExceeded`: there was no notice within `limit`. If the cache has failed, the error
    /// that ended it.
    pub fn next_batch(
        &self,
        most: usize,
        limit: Option<Duration>,
    ) -> Call<Option<Reservation<CacheNotice>>> {
        let this = self.clone();
        Call::new(async move {
            let (subscription, prefetch) = this.0.get().ok_or_else(Error::forked)?;
            let fetch = async { Ok(subscription.next_batch(most).await?) };
            Ok(prefetch.reserve(most, fetch).await)
        })
        .within(limit, |limit| {
            Error::deadline_exceeded(format!("no change within {limit:?}"))
        })
    }

    /// Takes the notices that are ready, which may be none. It waits for nothing, not even for a
    /// pending [`CacheSubscription::next_batch`].
    ///
    /// With one I/O thread, the results of both methods arrive in the order of their notices.
    ///
    /// # Errors
    /// If the cache has failed, the error that ended it.
    pub fn ready_batch(&self, most: usize) -> Call<Vec<CacheNotice>> {
        let this = self.clone();
        Call::new(async move {
            let (subscription, prefetch) = this.0.get().ok_or_else(Error::forked)?;
            match prefetch.try_take()? {
                Some(left) => Ok(vec![left]),
                None => Ok(subscription.ready_batch(most)?),
            }
        })
    }

    /// Takes a notice that an earlier batch has left, if there is one.
    ///
    /// # Errors
    /// As for `next_batch`.
    pub fn prefetched(&self) -> Result<Option<CacheNotice>> {
        let (_, prefetch) = self.0.get().ok_or_else(Error::forked)?;
        prefetch.try_take()
    }

    /// Cancels the subscription; it returns no more notices.
    pub fn cancel(&self) {
        if let Some((subscription, prefetch)) = self.0.get() {
            subscription.cancel();
            prefetch.cancel();
        }
    }
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cache")
    }
}
