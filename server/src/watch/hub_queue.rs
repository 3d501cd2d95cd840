//! The queue through which the applier sends batches to a shard's hub.
//!
//! Each shard has one queue. Publishing never blocks and never waits for a shard. When a queue is
//! full because its shard is far behind, it drops its older batches; the hub notices the gap, and
//! its watchers read the missing revisions from history. A hub without watchers pauses its queue,
//! so that it takes no batches and does not wake the shard.

use std::collections::VecDeque;
use std::sync::Arc;

use keystead_mvcc::Rows;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::wait_request::WaitRequest;

/// The most batches and payload bytes that a queue holds. Batches share their bytes with the
/// store's buffer of recent events and would keep them in memory beyond that buffer's own limit.
const MAX_BATCHES: usize = 4096;
const MAX_BYTES: usize = 16 << 20;

/// Sends each batch to every shard. The applier owns it.
#[derive(Clone, Default)]
pub struct Publisher {
    queues: Arc<[Arc<HubQueue>]>,
}

impl Publisher {
    /// Creates a publisher and the queues of `shards` hubs.
    pub fn new(shards: usize) -> (Publisher, Vec<Arc<HubQueue>>) {
        let queues: Vec<Arc<HubQueue>> = (0..shards).map(|_| Arc::default()).collect();
        (
            Publisher {
                queues: queues.clone().into(),
            },
            queues,
        )
    }

    /// The number of hubs, of which each shard has one.
    pub(crate) fn shard_count(&self) -> usize {
        self.queues.len()
    }

    /// Sends `rows` to every hub that is not paused, and wakes the idle ones. `payload_bytes` is
    /// the size of their payloads. The revisions must already be readable in the store.
    pub fn publish(&self, rows: &Rows, payload_bytes: usize) {
        if rows.is_empty() {
            return;
        }
        for queue in self.queues.iter() {
            queue.push_batch(rows, payload_bytes);
        }
    }

    /// Notifies every hub that the history has advanced without batches.
    pub fn report_gap(&self) {
        for queue in self.queues.iter() {
            queue.push_gap();
        }
    }
}

/// The queue of one hub.
#[derive(Default)]
pub struct HubQueue {
    pending: Mutex<Pending>,
    arrived: Notify,
}

#[derive(Default)]
pub(super) struct Pending {
    pub(super) batches: VecDeque<Rows>,
    bytes: usize,
    pub(super) wait_requests: Vec<WaitRequest>,
    /// The hub is paused and this queue drops new batches. After its next [`HubQueue::take`], the
    /// hub reads the current revision from history and so misses none.
    pub(super) paused: bool,
    /// The history has revisions that were not sent as batches.
    pub(super) gap: bool,
}

impl Pending {
    fn is_empty(&self) -> bool {
        self.batches.is_empty() && self.wait_requests.is_empty() && !self.gap
    }
}

impl HubQueue {
    fn push_batch(&self, batch: &Rows, payload_bytes: usize) {
        let mut pending = self.pending.lock();
        if pending.paused {
            return;
        }
        let idle = pending.is_empty();
        if pending.batches.len() >= MAX_BATCHES || pending.bytes >= MAX_BYTES {
            pending.batches.clear();
            pending.bytes = 0;
        }
        pending.bytes += payload_bytes;
        pending.batches.push_back(batch.clone());
        drop(pending);
        if idle {
            self.arrived.notify_one();
        }
    }

    fn push_gap(&self) {
        self.pending.lock().gap = true;
        self.arrived.notify_one();
    }

    pub(super) fn push_wait_request(&self, request: WaitRequest) {
        let mut pending = self.pending.lock();
        let idle = pending.is_empty();
        pending.wait_requests.push(request);
        drop(pending);
        if idle {
            self.arrived.notify_one();
        }
    }

    /// Pauses the queue until the next [`HubQueue::take`]. Returns false if it is not empty.
    pub(super) fn pause(&self) -> bool {
        let mut pending = self.pending.lock();
        pending.paused |= pending.is_empty();
        pending.paused
    }

    /// Takes everything queued and ends the pause.
    pub(super) fn take(&self) -> Pending {
        std::mem::take(&mut *self.pending.lock())
    }

    pub(super) async fn arrived(&self) {
        self.arrived.notified().await;
    }
}
