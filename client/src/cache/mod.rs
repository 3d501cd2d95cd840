//! A cache keeps a set of keys in memory and in step with the store. Reads need no call to the
//! server.
//!
//! ```text
//!   store ──watch──► Reflector (a task) ──► Contents: the keys at one revision ──► get, range, len
//!                                              │                             └──► Subscription (bounded)
//!   ReadIndex: one linearizable read for all concurrent callers ──► wait until Contents reach its revision
//! ```
//!
//! `contents` holds the keys, `reflector` applies what the watch reports, `read_index` asks how far
//! the store is, and `subscription` passes changes on to readers.

mod contents;
mod read_index;
mod reflector;
pub(crate) mod subscription;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::task::AbortHandle;
use tokio::time::{timeout, timeout_at};
use tonic::Code;

use crate::client::Client;
use crate::denial::describe;
use crate::engine::watch::Watch;
use crate::engine::watch::notice::Lag;
use crate::types::deadline;
use crate::types::error::{Error, Kind, Result};
use crate::types::key_range::KeyRange;
pub(crate) use contents::Observer;
use contents::Position;
use read_index::ReadIndex;
use reflector::Reflector;
use subscription::Subscription;

/// Default for `CacheOptions::most_bytes`.
const DEFAULT_MAX_BYTES: usize = 256 << 20;
/// How long `sync` waits for an event before it asks the server for progress.
const FIRST_PROGRESS_REQUEST: Duration = Duration::from_millis(10);
/// How long it waits before it asks again. A member that lags does not respond.
const PROGRESS_REQUEST_INTERVAL: Duration = Duration::from_millis(100);
/// How long a forked child waits for current keys before it uses its parent's. Its first request
/// waits meanwhile, so this is below the usual timeouts of requests.
const LOAD_AFTER_FORK: Duration = Duration::from_millis(500);

/// Which keys to cache, and the size limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::exhaustive_structs)]
pub struct CacheOptions {
    /// The keys to cache.
    pub keys: KeyRange,
    /// The size limit in bytes; 0 means 256 MiB. Each key counts with its name, its value and about
    /// 200 bytes. A cache that exceeds the limit ends with an error of kind `TooLarge`. After a gap
    /// in the history the old and the new state are in memory together, each within this limit.
    pub most_bytes: usize,
}

impl CacheOptions {
    /// Caches `keys`, up to 256 MiB.
    pub fn new(keys: KeyRange) -> CacheOptions {
        CacheOptions {
            keys,
            most_bytes: 0,
        }
    }

    /// Sets the size limit in bytes, which is the field [`most_bytes`](Self::most_bytes).
    pub fn with_max_bytes(mut self, max_bytes: usize) -> CacheOptions {
        self.most_bytes = max_bytes;
        self
    }
}

/// A set of keys in memory. At any moment they are the keys of one revision. The cache follows the
/// store and reconnects by itself, also after a permission was missing; [`Cache::error`] says why
/// it is stale meanwhile. Clones share the same cache; [`Cache::close`], or dropping the last
/// clone, ends it.
///
/// Reads need no call to the server and are as old as [`Cache::lag`] says. To see all earlier
/// writes, call [`Cache::sync`] first. To see a write of a known revision, call [`Cache::reach`].
///
/// ```no_run
/// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
/// # use keystead_client::KeyRange;
/// let config = client.cache(KeyRange::prefix("config/")).await?;
/// // The last value that this client received.
/// let color = config.get("config/color")?;
/// // The current value: every write made before `sync` is visible.
/// config.sync().await?;
/// let color = config.get("config/color")?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use = "dropping the last clone ends the cache"]
pub struct Cache(Arc<Inner>);

debug_fields!(Cache, |it| keys: it.keys(), lag: it.lag());

struct Inner {
    client: Client,
    reflector: Arc<Reflector>,
    read_index: ReadIndex,
    task: AbortHandle,
}

/// Keys of a cache, all at one revision.
#[derive(Clone, Debug, Default, PartialEq)]
#[expect(clippy::exhaustive_structs)]
pub struct CacheView {
    /// The revision of the keys.
    pub revision: i64,
    /// The keys and values, in key order.
    pub kvs: Vec<KeyValue>,
}

impl CacheView {
    /// Returns the key, or `None` when this view does not have it. Unlike calls of [`Cache::get`],
    /// all calls see the same revision.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&KeyValue> {
        let found = self.kvs.binary_search_by(|kv| kv.key[..].cmp(key.as_ref()));
        self.kvs.get(found.ok()?)
    }
}

impl Client {
    /// Caches `keys`. They have been loaded when this method returns, except after an
    /// [offline start](Client::with_offline_start): reads then fail with `Unavailable` until they
    /// are.
    ///
    /// # Errors
    /// `PermissionDenied`: the user may not read the keys. `TooLarge`: they exceed 256 MiB.
    /// `Unavailable`, `DeadlineExceeded`: they could not be loaded within the
    /// [deadline](crate::CallOptions::deadline).
    pub async fn cache(&self, keys: KeyRange) -> Result<Cache> {
        self.cache_with(CacheOptions::new(keys)).await
    }

    /// Like [`Client::cache`], with all options.
    ///
    /// # Errors
    /// See [`Client::cache`]; the size limit is the one in `options`.
    pub async fn cache_with(&self, options: CacheOptions) -> Result<Cache> {
        let cache = self.start_cache(options).await?;
        if let Err(cause) = self.unless_offline(cache.first_load()).await {
            cache.reflector().watcher().start_offline(cause.clone())?;
            cache.reflector().contents().start_offline(cause, &[]);
        }
        Ok(cache)
    }

    /// Opens a cache of the parent process again. If it is not loaded soon, this also returns the
    /// parent's keys, and the cache loads in the background.
    pub(crate) async fn cache_after_fork(
        &self,
        parent: &Cache,
    ) -> Result<(Cache, Option<CacheView>)> {
        let options = CacheOptions::new(parent.keys().clone());
        let Some(inherited) = parent.reflector().contents().keys_at_fork() else {
            return Ok((self.cache_with(options).await?, None));
        };

        let cache = self.start_cache(options).await?;
        if let Ok(loaded) = timeout(LOAD_AFTER_FORK, cache.version()).await {
            return loaded.map(|_| (cache, None));
        }
        let why = "the cluster has not responded since the fork";
        let cause = Error {
            retryable: true,
            ..Error::local(Kind::Unavailable, Code::Unavailable, why)
        };
        cache.reflector().watcher().keep_retrying(&cause)?;
        cache
            .reflector()
            .contents()
            .start_offline(cause, &inherited.kvs);
        Ok((cache, Some(inherited)))
    }

    /// Does not wait for the keys.
    async fn start_cache(&self, options: CacheOptions) -> Result<Cache> {
        let watch = Watch {
            state_first: true,
            progress: true,
            ..Watch::new(options.keys)
        };
        let max_bytes = match options.most_bytes {
            0 => DEFAULT_MAX_BYTES,
            bytes => bytes,
        };
        let reflector = Reflector::new(self.watch_dedicated(watch).await?, max_bytes);
        Ok(Cache(Arc::new(Inner {
            client: self.clone(),
            task: self.tasks().spawn(reflector.clone().run()).abort_handle(),
            read_index: ReadIndex::default(),
            reflector,
        })))
    }
}

impl Cache {
    /// Returns the key, or `None` when it does not exist. Makes no call to the server.
    ///
    /// # Errors
    /// `InvalidArgument`: the cache does not cover this key. Otherwise the error with which the
    /// cache has ended.
    pub fn get(&self, key: impl Into<Bytes>) -> Result<Option<KeyValue>> {
        let key = KeyRange::key(key);
        self.check_covered(&key)?;
        self.0
            .reflector
            .contents()
            .read_loaded(|keys| keys.get(&key.key))
    }

    /// Returns the keys within `keys`. Makes no call to the server.
    ///
    /// # Errors
    /// `InvalidArgument`: the cache does not cover all of `keys`. Otherwise the error with which
    /// the cache has ended.
    pub fn range(&self, keys: KeyRange) -> Result<CacheView> {
        self.check_covered(&keys)?;
        self.0.reflector.contents().read_loaded(|view| CacheView {
            revision: view.revision(),
            kvs: view.range(&keys),
        })
    }

    /// The number of keys. Makes no call to the server.
    ///
    /// # Errors
    /// The error with which the cache has ended.
    pub fn len(&self) -> Result<usize> {
        self.0.reflector.contents().read_loaded(|view| view.len())
    }

    /// Whether the cache has no keys. Makes no call to the server.
    ///
    /// # Errors
    /// The error with which the cache has ended.
    pub fn is_empty(&self) -> Result<bool> {
        Ok(self.len()? == 0)
    }

    /// The keys that this cache covers.
    pub fn keys(&self) -> &KeyRange {
        &self.0.reflector.watcher().watch().keys
    }

    /// The revision of the cached keys, and how old they may be.
    pub fn lag(&self) -> Lag {
        Lag {
            revision: self.0.reflector.contents().position().revision,
            ..self.0.reflector.watcher().lag()
        }
    }

    /// Why the keys may be stale: the cluster is unreachable, the server refuses the user, or the
    /// cache has ended. `None` while the cache follows the store. Makes no call to the server.
    pub fn error(&self) -> Option<Error> {
        let contents = self.0.reflector.contents();
        contents
            .read(|_| ())
            .err()
            .or_else(|| contents.interruption())
    }

    /// Waits until [`Cache::error`] differs from `seen`, and returns it.
    ///
    /// # Errors
    /// The error with which the cache has ended.
    pub async fn error_changed(&self, seen: Option<&Error>) -> Result<Option<Error>> {
        let contents = self.0.reflector.contents();
        let mut positions = contents.watch();
        loop {
            contents.read(|_| ())?;
            let error = contents.interruption();
            if error.as_ref() != seen {
                return Ok(error);
            }
            // The sender is a field of `self`, so the channel is open.
            let _ = positions.changed().await;
        }
    }

    /// Waits until the cache has every write that any client made before this call. Returns the
    /// revision reached; reads that follow are linearizable. Concurrent calls share one read of a
    /// single key, and the server confirms on the watch stream that there are no other changes.
    /// etcd before 3.4.25 and 3.5.8 cannot confirm that, so the cache reads all its keys again.
    ///
    /// # Errors
    /// `Unavailable`, `DeadlineExceeded`: the store did not respond, or the cache did not catch up,
    /// within the client's deadline. Otherwise the error with which the cache has ended.
    pub async fn sync(&self) -> Result<i64> {
        self.with_deadline(self.0.sync()).await
    }

    /// Waits until the cache has all changes up to `revision`, for example the revision in the
    /// header of a write.
    ///
    /// # Errors
    /// See [`Cache::sync`].
    pub async fn reach(&self, revision: i64) -> Result<()> {
        let position = self.0.reach(|now| now.revision >= revision);
        self.with_deadline(position).await?;
        Ok(())
    }

    /// Returns the current keys first, and then every change.
    pub fn subscribe(&self) -> Subscription {
        Subscription::new(self.clone())
    }

    /// Closes the cache with its clones and subscriptions, and frees its keys. Later calls fail
    /// with `Closed`. Closing it again has no effect. Never waits.
    pub fn close(&self) {
        let closed = Error::local(Kind::Closed, Code::Cancelled, "the cache was closed");
        self.0.reflector.contents().end(closed);
        self.0.end();
    }

    /// Sets the cache's only observer.
    pub(crate) fn observe(&self, observer: Arc<dyn Observer>) {
        self.0.reflector.contents().observe(observer);
    }

    fn reflector(&self) -> &Reflector {
        &self.0.reflector
    }

    /// The number of changes to the keys that readers could observe. Waits until the keys are
    /// loaded.
    ///
    /// # Errors
    /// The error with which the cache has ended.
    pub(crate) async fn version(&self) -> Result<u64> {
        Ok(self.0.wait(|_| true).await?.version)
    }

    /// Waits until [`Cache::version`] exceeds `version`.
    ///
    /// # Errors
    /// The error with which the cache has ended.
    pub(crate) async fn changed(&self, version: u64) -> Result<()> {
        self.0.wait(|now| now.version > version).await?;
        Ok(())
    }

    fn check_covered(&self, keys: &KeyRange) -> Result<()> {
        if self.keys().covers(keys) {
            return Ok(());
        }
        let [asked, cached] = [keys, self.keys()].map(|it| describe(&it.key, &it.end));
        Err(Error::invalid(format!(
            "the keys are outside the range of the cache: it has {cached}, not {asked}; pass whole keys, including \
             their prefix, or cache a wider range"
        )))
    }

    /// Waits for the keys. The default deadline ends that wait only if they have stopped arriving.
    async fn first_load(&self) -> Result<()> {
        let loaded = self.with_deadline(self.0.wait(|_| true)).await;
        if loaded.is_ok() || !self.0.client.for_bulk_reads().channel().times_silence {
            return loaded.map(drop);
        }
        let contents = self.0.reflector.contents();
        let mut positions = contents.watch();
        loop {
            if contents.read(|_| contents.position().revision > 0)? {
                return Ok(());
            }
            if let Some(error) = contents.interruption() {
                return Err(error);
            }
            // The sender is a field of `contents`, so the channel is open.
            let _ = positions.changed().await;
        }
    }

    /// Runs `wait` within the client's deadline.
    async fn with_deadline<T>(&self, wait: impl Future<Output = Result<T>>) -> Result<T> {
        let deadline = deadline::after(self.0.client.call_options().deadline);
        timeout_at(deadline, wait).await.unwrap_or_else(|_| {
            let interruption = self.0.reflector.contents().interruption();
            let late = || self.0.client.channel().timeout_error();
            Err(interruption.unwrap_or_else(late))
        })
    }
}

impl Inner {
    /// Stops the task and the watch.
    fn end(&self) {
        self.task.abort();
        self.reflector.watcher().cancel();
    }

    async fn sync(&self) -> Result<i64> {
        loop {
            let store = self.read_index.read(&self.client, &self.reflector).await?;
            let restored = |now: &Position| now.restores != store.restores;
            let now = if store.behind() {
                // The store is behind the cache, so the cluster was restored. The watch will report
                // that.
                self.wait(restored).await?
            } else {
                let there = |now: &Position| restored(now) || now.revision >= store.revision;
                self.reach(there).await?
            };
            if !restored(&now) {
                return Ok(now.revision);
            }
        }
    }

    /// Waits until `there` holds, and asks the server for progress in the meantime.
    async fn reach(&self, there: impl Fn(&Position) -> bool) -> Result<Position> {
        let mut there = pin!(self.wait(there));
        let mut delay = FIRST_PROGRESS_REQUEST;
        loop {
            if let Ok(position) = timeout(delay, &mut there).await {
                return position;
            }
            self.reflector.watcher().request_dedicated_progress();
            delay = PROGRESS_REQUEST_INTERVAL;
        }
    }

    /// Waits until the cache has keys and `there` holds.
    async fn wait(&self, there: impl Fn(&Position) -> bool) -> Result<Position> {
        let mut positions = self.reflector.contents().watch();
        let position = positions.wait_for(|now| now.ended || (now.revision > 0 && there(now)));
        // The sender is a field of `self`, so the channel is open.
        let position = position.await.map(|now| *now).unwrap_or_default();
        self.reflector.contents().read(|_| position)
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.end();
    }
}
