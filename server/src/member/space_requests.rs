//! How writes at the quota ask [early compaction](crate::early_compaction) for space.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Notify;

/// The requests that have not been taken yet.
#[derive(Default)]
pub(crate) struct SpaceRequests {
    largest_bytes: AtomicU64,
    arrived: Notify,
}

impl SpaceRequests {
    pub(crate) fn add(&self, bytes: u64) {
        self.largest_bytes.fetch_max(bytes, Ordering::Relaxed);
        self.arrived.notify_one();
    }

    pub(crate) async fn arrived(&self) {
        self.arrived.notified().await;
    }

    /// The size of the largest request since the last call, or 0.
    pub(crate) fn take(&self) -> u64 {
        self.largest_bytes.swap(0, Ordering::Relaxed)
    }
}
