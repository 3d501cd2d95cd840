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
//!   stored one is lower. When `dispatch` moves P past a revision, it sends that revision's events
//!   to every live watcher whose cursor is not above it. If the send buffer is full, a previous
//!   version must come from the disk, or the budget has no memory for a large revision, the watcher
//!   falls behind at that revision.
//!
//! P moves only in `dispatch` and in `skip`, which never await. A watcher that has read history up
//! to P is therefore live at once, and gets each revision either live or from history, never both.
//! A progress message carries P and is sent only while no watcher of the stream is behind, so every
//! event <= P precedes it in the send buffer.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use slab::Slab;
use tokio::sync::Notify;

use super::event::Events;
use super::history::History;
use super::hub_queue::{HubQueue, Pending};
use super::hub_state::{Core, HeaderBytes, Headers, Limits};
use super::metrics::WatchMetrics;
use super::registry::Registry;
use super::shared_events::SharedEvents;
use super::wait::{Changes, Waits};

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
            matches: Vec::new(),
            hits: Vec::new(),
            oversized_revision: 0,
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
    /// responses then never carry an older revision than the client has already seen.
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
