//! The watcher, the public handle of a watch. `resync.rs` closes gaps in its history.

mod known_keys;
mod resync;

use std::sync::Arc;

use bytes::Bytes;
use tokio::time::{sleep, sleep_until, timeout_at};
use tonic::Code;

use crate::client::Client;
use crate::engine::watch::feed::{Feed, Idle, Settings};
use crate::engine::watch::notice::{Lag, Notice};
use crate::engine::watch::stream::{StreamHandle, responses_follow_events};
use crate::engine::watch::{OnGap, Watch};
use crate::kv::range::Range;
use crate::types::backoff::ATTEMPTS;
use crate::types::deadline;
use crate::types::error::{Error, Kind, Result};
use crate::types::key_range::KeyRange;
use crate::types::mutex::Mutex;
use known_keys::KnownKeys;
use resync::{Page, Resync};

/// A running watch. It reconnects by itself, and ends when it is cancelled or dropped; neither
/// waits.
///
/// It returns every change to its keys exactly once, in order and grouped by revision. Where
/// history is missing, it says so and reports the current state. Several tasks may call its
/// methods; each notice goes to one of them.
#[must_use = "dropping it cancels the watch"]
pub struct Watcher {
    client: Client,
    handle: Arc<StreamHandle>,
    feed: Arc<Feed>,
    watch: Watch,
    /// The keys delivered so far, for `OnGap::Diff`.
    known_keys: Option<Mutex<KnownKeys>>,
    /// Locked while a task reads the state, so that only one does.
    resync: tokio::sync::Mutex<Option<Resync>>,
}

debug_fields!(Watcher, |it| watch: it.watch);

impl Client {
    /// Watches keys. Every change made after this method has returned is reported.
    ///
    /// ```no_run
    /// # async fn example(client: keystead_client::Client) -> keystead_client::Result<()> {
    /// # use keystead_client::{EventKind, KeyRange, Notice, Watch};
    /// let watcher = client.watch(Watch::new(KeyRange::prefix("config/"))).await?;
    /// while let Some(notice) = watcher.next().await? {
    ///     match notice {
    ///         Notice::Events { revision, events, .. } => {
    ///             for event in events {
    ///                 match event.kind {
    ///                     EventKind::Put => println!("{revision}: {:?} = {:?}", event.kv.key, event.kv.value),
    ///                     EventKind::Delete => println!("{revision}: {:?} is gone", event.kv.key),
    ///                 }
    ///             }
    ///         }
    ///         // The history was compacted, or the cluster was restored: start over with this state.
    ///         Notice::Reset { page, kvs, .. } => println!("page {page} of the state: {} keys", kvs.len()),
    ///         Notice::Disconnected { error } => println!("disconnected: {error}"),
    ///         Notice::Resumed { .. } => println!("connected again, no changes were missed"),
    ///         _ => {}
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// `InvalidArgument`, `PermissionDenied`: the server refused the watch. `TooLarge`: the keys'
    /// names exceed 1 MiB. `Unavailable`, `DeadlineExceeded`: no member created the watch within
    /// the deadline. Once the watch has started, only a refusal ends it. See also
    /// [`Client::with_offline_start`].
    pub async fn watch(&self, watch: Watch) -> Result<Watcher> {
        let handle = self.watches().get(self.call_options().requires_leader);
        let watcher = self.add_watch(handle, watch, false)?;
        if let Err(cause) = self.unless_offline(watcher.started()).await {
            watcher.start_offline(cause)?;
        }
        Ok(watcher)
    }

    /// Like `watch`, but never starts offline. Recipes rely on the server having created their
    /// watches.
    pub(crate) async fn watch_online(&self, watch: Watch) -> Result<Watcher> {
        let handle = self.watches().get(self.call_options().requires_leader);
        self.add_watch(handle, watch, false)?.online().await
    }

    /// Like `watch`, for a cache: on a dedicated stream that can request progress. A later refusal
    /// only interrupts it.
    pub(crate) async fn watch_dedicated(&self, watch: Watch) -> Result<Watcher> {
        let handle = self
            .watches()
            .dedicated(self.call_options().requires_leader);
        self.add_watch(handle, watch, true)?.online().await
    }

    /// Like `watch`, on the stream that only the holders of locks use.
    pub(crate) async fn watch_as_holder(&self, watch: Watch) -> Result<Watcher> {
        self.add_watch(self.watches().of_holders(), watch, false)?
            .online()
            .await
    }

    fn add_watch(
        &self,
        handle: Arc<StreamHandle>,
        watch: Watch,
        survives_refusals: bool,
    ) -> Result<Watcher> {
        watch.check()?;
        let settings = Settings {
            buffer_bytes: watch.buffer_bytes(),
            progress: watch.progress,
            fail_on_gap: watch.on_gap == OnGap::Fail,
            survives_refusals,
        };
        let feed = handle.add(watch.request(self.keys()), settings, watch.state_first)?;
        let known_keys = match watch.on_gap {
            OnGap::Diff { most_keys } => Some(Mutex::new(KnownKeys::new(most_keys as usize))),
            OnGap::Reset | OnGap::Fail => None,
        };
        Ok(Watcher {
            client: self.clone(),
            handle,
            feed,
            watch,
            known_keys,
            resync: tokio::sync::Mutex::new(None),
        })
    }
}

impl Watcher {
    /// Waits for the next notice; `None` when the watch has ended. No notice is lost when the
    /// future is dropped.
    ///
    /// # Errors
    /// Why the watch ended, returned once: the server refused it, or [`OnGap::Fail`] met a gap. All
    /// earlier notices have been delivered.
    pub async fn next(&self) -> Result<Option<Notice>> {
        loop {
            let changed = self.feed.changed();
            if let Some(notice) = self.take() {
                return Ok(Some(notice));
            }
            match self.feed.idle() {
                Idle::Take => {}
                Idle::Ended(None) => return Ok(None),
                Idle::Ended(Some(error)) => return Err(self.explain(error)),
                Idle::Wait => changed.await,
                Idle::ReadState => {
                    let read = tokio::select! {
                        notice = self.read_state() => notice,
                        // The watch may have been cancelled, or another gap may have opened.
                        () = changed => None,
                    };
                    if let Some(notice) = read {
                        return Ok(Some(notice));
                    }
                }
            }
        }
    }

    /// Waits for the next notice and adds those that have already arrived, until they hold `limit`
    /// changes or slightly more. `None` when the watch has ended.
    ///
    /// # Errors
    /// See [`Watcher::next`].
    pub async fn next_batch(&self, limit: usize) -> Result<Option<Vec<Notice>>> {
        let Some(first) = self.next().await? else {
            return Ok(None);
        };
        let mut changes = first.changes();
        let mut batch = vec![first];
        while changes < limit
            && let Some(notice) = self.take()
        {
            changes += notice.changes();
            batch.push(notice);
        }
        Ok(Some(batch))
    }

    /// Cancels the watch and discards the notices that have not been read. Never waits.
    pub fn cancel(&self) {
        self.feed.cancel();
        self.handle.notify(&self.feed);
    }

    /// Requests a [`Notice::Progress`], also without [`Watch::progress`], and returns the store's
    /// current revision. The notice follows all changes up to that revision, and has that revision
    /// or a later one unless the cluster is restored in between.
    ///
    /// This method does not wait for the notice, and another task may be reading the watch. The
    /// request outlasts reconnects. Several requests may share one notice.
    ///
    /// # Errors
    /// No notice was requested. `Closed`: the watch has ended. `Unimplemented`: the server is etcd
    /// before 3.4.25 or 3.5.8, which reports progress ahead of events. Otherwise as for
    /// [`Client::range`].
    pub async fn request_progress(&self) -> Result<i64> {
        if self.feed.has_ended() {
            return Err(Error::local(
                Kind::Closed,
                Code::Cancelled,
                "the watch has ended",
            ));
        }
        let in_order = async {
            if responses_follow_events(self.handle.clone()).await {
                return Ok(());
            }
            let text =
                "this etcd reports progress ahead of events; upgrade it to 3.4.25, 3.5.8 or later";
            Err(Error::local(Kind::Unimplemented, Code::Unimplemented, text))
        };
        let (read, ()) = tokio::try_join!(self.client.range(self.revision_read()), in_order)?;
        self.feed.request_progress(read.header.revision);
        self.handle.notify(&self.feed);
        Ok(read.header.revision)
    }

    /// A linearizable read of the first watched key, which the user is certainly allowed to read.
    pub(crate) fn revision_read(&self) -> Range {
        // A watch may begin at the empty key; a range may not.
        let first = if self.watch.keys.key.is_empty() {
            Bytes::from_static(&[0])
        } else {
            self.watch.keys.key.clone()
        };
        Range {
            keys_only: true,
            ..Range::new(KeyRange::key(first))
        }
    }

    /// Sends a single progress request, if the watch has a dedicated stream.
    pub(crate) fn request_dedicated_progress(&self) {
        self.handle.request_progress();
    }

    /// How far the watch is behind.
    pub fn lag(&self) -> Lag {
        self.feed.lag()
    }

    /// The options with which the watch was created.
    pub fn watch(&self) -> &Watch {
        &self.watch
    }

    async fn online(self) -> Result<Watcher> {
        self.started().await.map(|()| self)
    }

    /// Waits, until the deadline, for a server to create the watch.
    async fn started(&self) -> Result<()> {
        let deadline = deadline::after(self.client.call_options().deadline);
        match timeout_at(deadline, self.feed.started()).await {
            Ok(started) => started.map_err(|error| self.explain(error)),
            Err(_) => {
                let late = || self.client.channel().timeout_error();
                Err(self.feed.failure().unwrap_or_else(late))
            }
        }
    }

    /// Keeps a watch whose start has failed with `cause`.
    ///
    /// # Errors
    /// The client does not start offline, or the watch has ended.
    pub(crate) fn start_offline(&self, cause: Error) -> Result<()> {
        if !self.client.starts_offline {
            return Err(cause);
        }
        self.keep_retrying(&cause)?;
        self.client
            .channel()
            .balancer
            .report_offline_start(&cause.message);
        Ok(())
    }

    /// Treats the watch as started, although no server has accepted it.
    ///
    /// # Errors
    /// The watch has ended.
    pub(crate) fn keep_retrying(&self, cause: &Error) -> Result<()> {
        let kept = self.feed.start_offline(cause);
        kept.map_err(|error| self.explain(error))
    }

    fn explain(&self, error: Error) -> Error {
        let keys = self.client.keys().range(self.watch.keys.clone());
        self.client.explain(error, &keys.key, &keys.end)
    }

    fn take(&self) -> Option<Notice> {
        // The lock makes the tasks record notices in the order in which they take them.
        let mut known_keys = self.known_keys.as_ref().map(Mutex::lock);
        let (notice, emptied) = self.feed.take()?;
        if emptied {
            self.handle.notify(&self.feed);
        }
        let notice = match notice.strip(self.client.keys()) {
            Notice::Disconnected { error } => Notice::Disconnected {
                error: self.explain(error),
            },
            notice => notice,
        };
        if let Some(known_keys) = &mut known_keys {
            known_keys.record(&notice);
        }
        Some(notice)
    }

    /// Reads the next page of the state, or reports that it is unavailable. `None` when the gap has
    /// changed or the watch has ended.
    async fn read_state(&self) -> Option<Notice> {
        let mut resync = self.resync.lock().await;
        if let Some(retry_at) = self.feed.retry_at() {
            sleep_until(retry_at).await;
        }
        let mut failures = 0;
        loop {
            let cause = self.feed.open_gap()?;
            if resync.as_ref().is_some_and(|resync| resync.cause != cause) {
                *resync = None;
            }
            let reading = resync.get_or_insert_with(|| {
                let known_keys = self.known_keys.as_ref();
                let known = known_keys.is_some_and(|known_keys| known_keys.lock().is_whole());
                Resync::new(&self.client, self.watch.keys.clone(), cause, known)
            });
            // A caller with a short time limit drops every read before it can fail. The stream's
            // failure tells it instead.
            if reading.is_repeating
                && let Some(error) = self.feed.failure()
                && self.feed.gap_interrupted()
            {
                return Some(Notice::Disconnected { error });
            }
            let error = match reading.next(self.known_keys.as_ref()).await {
                Ok(Page { notice, closed_at }) => {
                    self.feed.page_read(closed_at);
                    if closed_at.is_some() {
                        *resync = None;
                        self.handle.notify(&self.feed);
                    }
                    return Some(notice);
                }
                Err(error) => error,
            };
            failures += 1;
            if error.kind == Kind::Compacted {
                *resync = None;
            } else if !error.retryable {
                self.feed.end(error);
                return None;
            } else if self.feed.gap_interrupted() {
                return Some(Notice::Disconnected { error });
            }
            sleep(ATTEMPTS.after(failures)).await;
        }
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.cancel();
    }
}
