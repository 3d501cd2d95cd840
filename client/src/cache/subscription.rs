//! A subscription returns a cache's keys and then its changes to one reader, which may be slow. The
//! queue of changes is bounded. When it is full it is discarded, and the reader gets the current
//! keys again.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Notify;

use super::{Cache, CacheView};
use crate::engine::watch::notice::Event;
use crate::types::error::Result;
use crate::types::mutex::Mutex;

/// The most changes queued for a reader.
const MAX_QUEUED_EVENTS: usize = 10_000;

/// What a subscription returns.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum CacheNotice {
    /// All current keys: the first notice, and again after a reader was too slow to receive every
    /// change.
    State(CacheView),
    /// Changes since the previous notice.
    Changes {
        /// The revision of the changes. After a compaction or a restore, the revision of the state
        /// that they lead to.
        revision: i64,
        /// The changes, each with the key's previous value. After a gap there is one per key, in
        /// key order.
        events: Vec<Event>,
    },
}

/// The changes of a cache. It keeps the cache alive; dropping it ends the subscription. Several
/// tasks may call its methods; each notice goes to one of them.
#[must_use = "dropping it ends the subscription"]
pub struct Subscription {
    cache: Cache,
    inbox: Arc<Inbox>,
}

debug_fields!(Subscription, |it| cache: it.cache);

/// The queued changes of one subscriber.
#[derive(Default)]
pub(super) struct Inbox {
    waiting: Mutex<Waiting>,
    changed: Notify,
    /// When the subscriber was first woken since it last waited.
    woken_at: Mutex<Option<Instant>>,
}

struct Waiting {
    changes: VecDeque<(i64, Arc<[Event]>)>,
    events: usize,
    /// The subscriber must get the current keys next. Nothing is queued until then.
    behind: bool,
    /// The subscription was cancelled.
    cancelled: bool,
}

impl Default for Waiting {
    fn default() -> Waiting {
        Waiting {
            changes: VecDeque::new(),
            events: 0,
            behind: true,
            cancelled: false,
        }
    }
}

impl Subscription {
    pub(super) fn new(cache: Cache) -> Subscription {
        Subscription {
            cache,
            inbox: Arc::default(),
        }
    }

    /// Waits for the next notice; `None` when the subscription was cancelled. No notice is lost
    /// when the future is dropped.
    ///
    /// # Errors
    /// The error with which the cache has ended.
    pub async fn next(&self) -> Result<Option<CacheNotice>> {
        loop {
            let changed = self.inbox.changed.notified();
            let notice = self.take()?;
            if notice.is_some() || self.inbox.status().1 {
                return Ok(notice);
            }
            *self.inbox.woken_at.lock() = None;
            changed.await;
        }
    }

    /// Waits for the next notice and adds those that have already arrived, until they hold `most`
    /// changes or slightly more.
    ///
    /// # Errors
    /// See [`Subscription::next`].
    pub async fn next_batch(&self, most: usize) -> Result<Option<Vec<CacheNotice>>> {
        let Some(first) = self.next().await? else {
            return Ok(None);
        };
        Ok(Some(self.batch_from(first, most)))
    }

    /// Like [`Subscription::next_batch`], but it never waits: the batch is empty if no notice is
    /// ready.
    ///
    /// # Errors
    /// See [`Subscription::next`].
    #[doc(hidden)]
    pub fn ready_batch(&self, most: usize) -> Result<Vec<CacheNotice>> {
        let first = self.take()?;
        Ok(first.map_or_else(Vec::new, |first| self.batch_from(first, most)))
    }

    fn batch_from(&self, first: CacheNotice, most: usize) -> Vec<CacheNotice> {
        let mut changes = first.changes();
        let mut batch = vec![first];
        while changes < most
            && let Ok(Some(notice)) = self.take()
        {
            changes += notice.changes();
            batch.push(notice);
        }
        batch
    }

    /// Cancels the subscription and discards the queued changes. Never waits.
    pub fn cancel(&self) {
        *self.inbox.waiting.lock() = Waiting {
            cancelled: true,
            ..Waiting::default()
        };
        self.inbox.wake();
    }

    /// How long the reader has had notices to handle without catching up.
    pub(crate) fn behind_for(&self) -> Duration {
        let woken_at = *self.inbox.woken_at.lock();
        woken_at.map_or(Duration::ZERO, |it| it.elapsed())
    }

    /// The next notice, if one is ready.
    pub(crate) fn take(&self) -> Result<Option<CacheNotice>> {
        let contents = self.cache.reflector().contents();
        let (behind, cancelled) = self.inbox.status();
        if cancelled {
            return Ok(None);
        }
        if behind {
            return Ok(contents.subscribe(&self.inbox)?.map(CacheNotice::State));
        }
        let applied = self.inbox.pop();
        if applied.is_none() {
            contents.read(|_| ())?;
        }
        Ok(applied.map(|(revision, events)| CacheNotice::Changes {
            revision,
            events: events.to_vec(),
        }))
    }
}

impl CacheNotice {
    fn changes(&self) -> usize {
        match self {
            CacheNotice::State(view) => view.kvs.len(),
            CacheNotice::Changes { events, .. } => events.len(),
        }
    }
}

impl Inbox {
    /// The subscriber has just received the current keys, so queue changes from here on.
    pub(super) fn empty(&self) {
        let mut waiting = self.waiting.lock();
        *waiting = Waiting {
            behind: false,
            cancelled: waiting.cancelled,
            ..Waiting::default()
        };
    }

    /// (behind, cancelled)
    fn status(&self) -> (bool, bool) {
        let waiting = self.waiting.lock();
        (waiting.behind, waiting.cancelled)
    }

    /// Queues the changes of a revision. If that exceeds the limit, the subscriber must start again
    /// with the current keys.
    pub(super) fn push(&self, revision: i64, events: &Arc<[Event]>) {
        let mut waiting = self.waiting.lock();
        if waiting.behind || waiting.cancelled {
            return;
        }
        if waiting.events + events.len() > MAX_QUEUED_EVENTS {
            *waiting = Waiting::default();
        } else {
            waiting.events += events.len();
            waiting.changes.push_back((revision, events.clone()));
        }
        drop(waiting);
        self.wake();
    }

    pub(super) fn wake(&self) {
        self.woken_at.lock().get_or_insert_with(Instant::now);
        self.changed.notify_waiters();
    }

    fn pop(&self) -> Option<(i64, Arc<[Event]>)> {
        let mut waiting = self.waiting.lock();
        let (revision, events) = waiting.changes.pop_front()?;
        waiting.events -= events.len();
        Some((revision, events))
    }
}
