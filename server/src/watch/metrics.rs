//! The counters of one shard's watch hub. Its thread writes them, and a scrape reads them.

use keystead_metrics::{Counter, Gauge};

/// The counters of a hub.
#[derive(Debug, Default)]
pub struct WatchMetrics {
    /// The open streams.
    pub streams: Gauge,
    /// The watchers on these streams.
    pub watchers: Gauge,
    /// The watchers that read history, because they started in the past or their client reads
    /// slowly.
    pub behind: Gauge,
    /// The events queued for streams.
    pub events: Counter,
    /// The bytes in the streams' send buffers.
    pub queued_bytes: Gauge,
}

impl WatchMetrics {
    /// Updates `behind` for a watcher that was (`before`) and is now behind or not.
    pub(super) fn note_behind(&self, before: bool, now: bool) {
        let others = self.behind.get() - u64::from(before);
        self.behind.set(others + u64::from(now));
    }
}
