//! What a hub knows of its streams and watchers, and its limits. `hub.rs` states the invariant.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;

use keystead_mvcc::Row;
use slab::Slab;
use tokio::sync::oneshot;

use super::event::Events;
use super::message::Head;
use super::metrics::WatchMetrics;
use super::queued_messages::Messages;
use super::registry::Registry;
use super::round::{Read, RoundMemory, Stuck};
use super::shared_events::SharedEvents;
use super::wait::Waits;
use crate::budget::Share;

/// The hub's state. Its methods are in `create.rs`, `live.rs`, `catch_up.rs`, `progress.rs` and
/// `send_buffer.rs`.
pub(super) struct Core<H> {
    pub(super) published: i64,
    pub(super) history: H,
    pub(super) headers: Box<dyn Headers>,
    pub(super) limits: Limits,
    pub(super) streams: Slab<StreamState>,
    pub(super) watchers: Slab<Watcher>,
    pub(super) registry: Registry,
    pub(super) waits: Waits,
    /// The bytes in all send buffers, without those that they share.
    pub(super) queued: usize,
    /// Counts `queued` in the budget.
    pub(super) memory: Share,
    pub(super) shared: SharedEvents,
    pub(super) events: Events,
    /// Reused between calls: the matches of the rows being delivered.
    pub(super) matches: Vec<Match>,
    /// Reused between calls: the indexes of the rows that one watcher gets.
    pub(super) hits: Vec<u32>,
    /// The last revision that a round found oversized. Other streams need not find that out again.
    pub(super) oversized_revision: i64,
    pub(super) header: HeaderBytes,
    pub(super) metrics: Arc<WatchMetrics>,
}

/// A row whose key is in the range of a group of watchers. Sorted matches are in the order of
/// delivery.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Match {
    pub(super) group: u32,
    pub(super) row: u32,
}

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
    pub(super) reading: Option<oneshot::Receiver<(Read, Option<RoundMemory>)>>,
    /// The watcher whose next revision needs more memory than a round has by itself.
    pub(super) stuck: Option<Stuck>,
    /// A live watcher fell behind for a previous version or for memory, and some watcher has been
    /// behind since.
    pub(super) waits_for_disk: bool,
    /// A watcher was cancelled because its history cannot be read.
    pub(super) has_failed_read: bool,
    /// The published revisions at the oldest and the newest progress request that wait for a
    /// response.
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
    /// From this size on, a watcher's events of one revision are shared with other watchers instead
    /// of copied.
    pub shared_bytes: usize,
    /// A revision whose rows take more memory is oversized, and is read in parts.
    pub revision_bytes: usize,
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
            revision_bytes: 4 << 20,
            previous_bytes: 1 << 30,
        }
    }
}

/// The last encoded header. Most messages of a batch have the same revision.
#[derive(Default)]
pub(super) struct HeaderBytes {
    pub(super) revision: Option<i64>,
    pub(super) bytes: Vec<u8>,
}

impl HeaderBytes {
    pub(super) fn head_for(&self, watcher: &Watcher) -> Head<'_> {
        Head {
            header: &self.bytes,
            watch_id: watcher.id,
            ..Head::default()
        }
    }

    pub(super) fn encode(&mut self, headers: &dyn Headers, revision: i64) {
        if self.revision != Some(revision) {
            self.bytes.clear();
            headers.encode(revision, &mut self.bytes);
            self.revision = Some(revision);
        }
    }
}

pub(super) fn wake(stream: &mut StreamState) {
    if let Some(waker) = stream.waker.take() {
        waker.wake();
    }
}
