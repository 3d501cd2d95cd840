//! One shard's hub: holds the shard's watch streams and sends them the events of live batches.
//!
//! A hub belongs to one thread and runs on that shard's runtime, so it needs no locks. It knows
//! revisions and encoded messages, but neither gRPC nor Raft. It never waits for a stream: a
//! watcher whose client reads slowly falls behind and catches up from history (`catch_up.rs`).
//!
//! # How each event is delivered exactly once
//!
//! P is `published`, the last revision that this hub has dispatched. Every watcher has a cursor.
//! All of its events below the cursor have been queued in its stream's send buffer, and none at or
//! above it.
//!
//! * A watcher is **behind** if its cursor is <= P. It gets no live events. Only catch-up moves its
//!   cursor, by reading history up to P.
//! * Otherwise it is **live** and needs nothing from history. Its cursor counts as P + 1 if the
//!   stored one is lower. When `dispatch` moves P past a revision, it sends that revision's events to
//!   every live watcher whose cursor is not above it. If the send buffer is full, a previous
//!   version must come from the disk, or the budget has no memory for a large revision, the watcher falls behind at that revision.
//!
//! P moves only in `dispatch` and in `skip`, which never await. A watcher that has read history up
//! to P is therefore live at once, and gets each revision either live or from history, never both.
//! A progress message carries P and is sent only while no watcher of the stream is behind, so every
//! event <= P precedes it in the send buffer.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;

use keystead_mvcc::Row;
use slab::Slab;
use tokio::sync::{Notify, oneshot};

use super::event::{Events, key_of};
use super::history::{History, PreviousVersions};
use super::hub_queue::{HubQueue, Pending};
use super::metrics::WatchMetrics;
use super::queued_messages::Messages;
use super::registry::Registry;
use super::round::{Payment, Round, Stuck};
use super::send_buffer::{HeaderBytes, HeaderRevision, Source};
use super::shared_events::SharedEvents;
use super::stream::Stream;
use super::wait::{Changes, Waits};
use crate::budget::Share;

/// Encodes the ResponseHeader of watch messages.
pub trait Headers {
    /// Appends the encoded header with `revision`.
    fn encode(&self, revision: i64, out: &mut Vec<u8>);
}

/// The limits on what a hub queues.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The size of a stream's send buffer at which its watchers fall behind. A client that reads
    /// takes as much within milliseconds.
    pub send_buffer_bytes: usize,
    /// The bytes that every stream may queue even when the shard has reached `shard_bytes`.
    pub send_buffer_floor_bytes: usize,
    /// The size of all send buffers of the shard at which each stream may queue only the floor.
    pub shard_bytes: usize,
    /// A message takes further revisions while it is smaller than this.
    pub message_bytes: usize,
    /// The size from which a message is split for watchers that accept fragments: etcd's
    /// `max-request-bytes` + 512 KiB.
    pub fragment_bytes: usize,
    /// From this size on, a watcher's events of one revision are shared with other watchers instead of copied.
    pub shared_bytes: usize,
    /// The most previous values of one revision. A watcher that needs more is cancelled.
    pub previous_bytes: usize,
}

impl Limits {
    /// The limits of a member that accepts requests of up to `max_request_bytes`.
    pub fn new(max_request_bytes: usize) -> Self {
        Limits {
            send_buffer_bytes: 256 << 10,
            send_buffer_floor_bytes: 16 << 10,
            shard_bytes: 32 << 20,
            message_bytes: 256 << 10,
            fragment_bytes: max_request_bytes + (512 << 10),
            shared_bytes: 64 << 10,
            previous_bytes: 1 << 30,
        }
    }
}

/// The hub of one shard.
pub struct Hub<H> {
    queue: Arc<HubQueue>,
    advanced: Notify,
    pub(super) core: RefCell<Core<H>>,
}

impl<H: History> Hub<H> {
    /// Creates a hub that takes batches from `queue`. The applier must already publish to it, so
    /// that the hub misses no batch after the history's current revision.
    pub fn new(
        history: H,
        headers: Box<dyn Headers>,
        queue: Arc<HubQueue>,
        shared: SharedEvents,
        limits: Limits,
    ) -> Rc<Self> {
        let published = history.revision();
        let core = Core {
            published,
            history,
            headers,
            limits,
            streams: Slab::new(),
            watchers: Slab::new(),
            registry: Registry::new(),
            waits: Waits::new(),
            queued: 0,
            memory: shared.pool().charge(0),
            shared,
            events: Events::default(),
            hits: Vec::new(),
            header: HeaderBytes::default(),
            metrics: Arc::default(),
        };
        Rc::new(Hub {
            queue,
            advanced: Notify::new(),
            core: RefCell::new(core),
        })
    }

    /// The hub's counters.
    pub fn metrics(&self) -> Arc<WatchMetrics> {
        self.core.borrow().metrics.clone()
    }

    /// Opens a stream without watchers.
    pub fn open(self: &Rc<Self>) -> Stream<H> {
        let mut core = self.core.borrow_mut();
        let slot = core.streams.insert(StreamState::default()) as u32;
        core.metrics.streams.set(core.streams.len() as u64);
        drop(core);
        Stream::new(self.clone(), slot)
    }

    /// A handle that waits for changes through this hub.
    pub fn changes(&self) -> Changes {
        Changes::new(self.queue.clone())
    }

    /// Processes the queue for ever. One task per shard runs this.
    pub async fn run(&self) {
        loop {
            self.drain();
            let more = {
                let core = &mut *self.core.borrow_mut();
                core.waits
                    .catch_up(&core.history, core.published, &self.queue)
            };
            if more {
                tokio::task::yield_now().await;
            } else {
                self.pause();
                self.queue.arrived().await;
            }
        }
    }

    /// Dispatches everything that the queue holds now.
    pub fn drain(&self) {
        let Pending {
            batches,
            wait_requests,
            paused,
            gap,
            ..
        } = self.queue.take();
        if batches.is_empty() && wait_requests.is_empty() && !paused && !gap {
            return;
        }
        let mut core = self.core.borrow_mut();
        if paused || gap {
            core.skip_to_newest();
        }
        for batch in &batches {
            core.dispatch(batch);
        }
        for request in wait_requests {
            let published = core.published;
            core.waits.handle_request(request, published);
        }
        drop(core);
        self.advanced.notify_waiters();
    }

    /// Pauses the hub while it has no watchers and no waits, so that new revisions do not wake the
    /// shard. The next [`Hub::drain`] ends the pause and skips the revisions published since. Every
    /// request of a stream drains first.
    pub(super) fn pause(&self) {
        let mut core = self.core.borrow_mut();
        if core.watchers.is_empty() && core.waits.is_empty() && self.queue.pause() {
            core.skip_to_newest();
            drop(core);
            // The skipped revisions will not arrive as batches, so wake the tasks that wait for
            // them.
            self.advanced.notify_waiters();
        }
    }

    /// Returns when this hub has dispatched everything that readers of the store can see now. Later
    /// answers then never carry an older revision than the client has already seen.
    pub async fn wait_until_current(&self) {
        let target = self.core.borrow().history.revision();
        loop {
            let advanced = self.advanced.notified();
            self.drain();
            if self.core.borrow().published >= target {
                return;
            }
            advanced.await;
        }
    }
}

/// The sizes of a hub's collections, for tests.
#[cfg(test)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    pub(super) streams: usize,
    pub(super) watchers: usize,
    /// Watchers that read history.
    pub(super) behind: usize,
    /// Bytes in send buffers.
    pub(super) queued_bytes: usize,
}

#[cfg(test)]
impl<H: History> Hub<H> {
    pub(super) fn counts(&self) -> Counts {
        let core = self.core.borrow();
        Counts {
            streams: core.streams.len(),
            watchers: core.watchers.len(),
            behind: core
                .streams
                .iter()
                .map(|(_, stream)| stream.behind.len())
                .sum(),
            queued_bytes: core.queued,
        }
    }
}

/// The hub's state. `create.rs`, `catch_up.rs`, `progress.rs` and `send_buffer.rs` hold further methods.
pub(super) struct Core<H> {
    pub(super) published: i64,
    pub(super) history: H,
    pub(super) headers: Box<dyn Headers>,
    pub(super) limits: Limits,
    pub(super) streams: Slab<StreamState>,
    pub(super) watchers: Slab<Watcher>,
    pub(super) registry: Registry,
    waits: Waits,
    /// The bytes in all send buffers, without those that they share.
    pub(super) queued: usize,
    /// Counts `queued` in the budget.
    pub(super) memory: Share,
    pub(super) shared: SharedEvents,
    pub(super) events: Events,
    /// Reused between calls: the (watcher, row) pairs of the rows being delivered.
    hits: Vec<Hit>,
    pub(super) header: HeaderBytes,
    pub(super) metrics: Arc<WatchMetrics>,
}

/// A watcher's slot and the index of a row that it gets.
pub(super) type Hit = (u32, u32);

/// A dispatch is delivered in parts of about this many pairs, cut between revisions. This limits
/// the memory of `hits`.
const SLICE_HITS: usize = 64 << 10;

#[derive(Default)]
pub(super) struct StreamState {
    /// Whole messages, in order, that the connection has not taken yet.
    pub(super) send_buffer: Messages,
    pub(super) waker: Option<Waker>,
    pub(super) watchers: BTreeMap<i64, u32>,
    pub(super) next_id: i64,
    /// The (cursor, slot) of each watcher that is behind.
    pub(super) behind: BTreeSet<(i64, u32)>,
    /// The cursor from which the next round of catch-up reads.
    pub(super) turn: i64,
    /// The round that is being read on a reader thread.
    pub(super) reading: Option<oneshot::Receiver<(Round, Option<Payment>)>>,
    /// The watcher whose next revision needs more memory than a round has by itself.
    pub(super) stuck: Option<Stuck>,
    /// A live watcher fell behind for a previous version or for memory, and some watcher has been behind since.
    pub(super) waits_for_disk: bool,
    /// The published revisions at the oldest and the newest progress request that wait for an answer.
    pub(super) owed_progress: Option<(i64, i64)>,
    /// The newest revision of a queued event, or of a queued message without events.
    pub(super) newest_sent: i64,
    /// The (start, slot) of each watcher that may start after the published revision.
    pub(super) future: BTreeSet<(i64, u32)>,
}

pub(super) struct Watcher {
    pub(super) stream: u32,
    pub(super) id: i64,
    /// The start revision of the client's request. 0 means from now on.
    pub(super) start: i64,
    pub(super) cursor: i64,
    pub(super) behind: bool,
    pub(super) no_put: bool,
    pub(super) no_delete: bool,
    pub(super) prev_kv: bool,
    pub(super) fragment: bool,
    pub(super) progress_notify: bool,
    /// No event was sent since the last progress tick.
    pub(super) quiet: bool,
}

impl Watcher {
    /// Whether this watcher must still get `row`, a row of a key that it watches.
    pub(super) fn wants(&self, row: &Row) -> bool {
        row.revision.main >= self.cursor
            && !(if row.tombstone {
                self.no_delete
            } else {
                self.no_put
            })
    }
}

impl<H: History> Core<H> {
    /// Sends `rows` to the live watchers and moves the published revision past them.
    pub(super) fn dispatch(&mut self, rows: &[Row]) {
        let mut rows = &rows[rows.partition_point(|row| row.revision.main <= self.published)..];
        let Some(first) = rows.first() else {
            return;
        };
        if first.revision.main > self.published + 1 {
            self.skip(first.revision.main - 1);
        }
        while !rows.is_empty() {
            let (slice, rest) = rows.split_at(self.match_live(rows));
            self.deliver_live(slice);
            rows = rest;
        }
    }

    /// Collects the hits of the next whole revisions, up to [`SLICE_HITS`], and returns their row
    /// count.
    fn match_live(&mut self, rows: &[Row]) -> usize {
        self.hits.clear();
        let mut revision = 0;
        for (index, row) in rows.iter().enumerate() {
            if row.revision.main != revision {
                if self.hits.len() >= SLICE_HITS {
                    return index;
                }
                revision = row.revision.main;
            }
            let key = key_of(row);
            let (watchers, hits) = (&self.watchers, &mut self.hits);
            self.registry.stab(key, &mut |slot| {
                let watcher = &watchers[slot as usize];
                if !watcher.behind && watcher.wants(row) {
                    hits.push((slot, index as u32));
                }
            });
            self.waits.offer(row, key);
        }
        rows.len()
    }

    fn deliver_live(&mut self, rows: &[Row]) {
        let mut hits = std::mem::take(&mut self.hits);
        if rows.len() > 1 {
            hits.sort_unstable();
        }
        self.start_messages(rows.len());
        let source = Source {
            rows,
            versions: &PreviousVersions::new(),
            header_revision: HeaderRevision::LastEvent,
            is_paid: false,
        };
        for group in hits.chunk_by(|a, b| a.0 == b.0) {
            let slot = group[0].0;
            if let Some(unsent) = self.deliver(slot, group, &source) {
                let stream = self.watchers[slot as usize].stream;
                if self.has_room(stream) {
                    self.streams[stream as usize].waits_for_disk = true;
                }
                self.leave_behind(slot, unsent);
            }
        }
        self.hits = hits;
        self.events.end();
        if let Some(last) = rows.last() {
            self.published = last.revision.main;
        }
        self.waits.answer();
    }

    /// Moves the published revision to `missed` without events. Live watchers read them from
    /// history.
    fn skip(&mut self, missed: i64) {
        let next = self.published + 1;
        let late = |watcher: &Watcher| !watcher.behind && watcher.cursor <= missed;
        let slots: Vec<u32> = self
            .watchers
            .iter()
            .filter(|(_, watcher)| late(watcher))
            .map(|(slot, _)| slot as u32)
            .collect();
        for slot in slots {
            let cursor = self.watchers[slot as usize].cursor.max(next);
            self.leave_behind(slot, cursor);
        }
        self.waits.skip(self.published, missed);
        self.published = missed;
    }

    /// Moves the published revision to the newest one in history. This misses no batch that the
    /// queue dropped, because the applier makes a revision readable before it publishes the batch.
    fn skip_to_newest(&mut self) {
        let revision = self.history.revision();
        if revision > self.published {
            self.skip(revision);
        }
    }

    fn leave_behind(&mut self, slot: u32, cursor: i64) {
        let watcher = &mut self.watchers[slot as usize];
        watcher.cursor = cursor;
        self.metrics.note_behind(watcher.behind, true);
        watcher.behind = true;
        let stream = &mut self.streams[watcher.stream as usize];
        stream.behind.insert((cursor, slot));
        wake(stream);
    }

    pub(super) fn remove_watcher(&mut self, slot: u32) -> Watcher {
        let watcher = self.watchers.remove(slot as usize);
        self.metrics.watchers.set(self.watchers.len() as u64);
        self.metrics.note_behind(watcher.behind, false);
        self.registry.remove(slot);
        let stream = &mut self.streams[watcher.stream as usize];
        stream.watchers.remove(&watcher.id);
        stream.behind.remove(&(watcher.cursor, slot));
        stream.future.remove(&(watcher.start, slot));
        watcher
    }

    /// Removes a stream with its watchers and queued messages.
    pub(super) fn close(&mut self, stream: u32) {
        let slots: Vec<u32> = self.streams[stream as usize]
            .watchers
            .values()
            .copied()
            .collect();
        for slot in slots {
            self.remove_watcher(slot);
        }
        self.take(stream);
        self.streams.remove(stream as usize);
        self.metrics.streams.set(self.streams.len() as u64);
    }
}

pub(super) fn wake(stream: &mut StreamState) {
    if let Some(waker) = stream.waker.take() {
        waker.wake();
    }
}
