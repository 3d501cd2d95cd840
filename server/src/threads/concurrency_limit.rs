//! Limits how many calls of a kind read the whole store at once. Each takes a thread, some
//! megabytes and one of LMDB's readers, which other reads need too.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// A fixed number of permits, given in the order of the calls.
pub(crate) struct ConcurrencyLimit {
    free: Arc<Semaphore>,
    /// Each waiting call holds a receiver.
    waiting: watch::Sender<()>,
}

/// A permit. Dropping it gives it to the next call.
pub(crate) type Permit = OwnedSemaphorePermit;

impl ConcurrencyLimit {
    /// More hashes at once would only share the same disk and cores.
    pub(crate) fn for_hashes() -> Self {
        Self::new(4)
    }

    /// Enough for the backups and standbys of a cluster, however slowly they read.
    pub(crate) fn for_snapshots() -> Self {
        Self::new(16)
    }

    fn new(count: usize) -> Self {
        Self {
            free: Arc::new(Semaphore::new(count)),
            waiting: watch::Sender::new(()),
        }
    }

    /// Waits for a permit.
    pub(crate) async fn take(&self) -> Permit {
        let _waiting = self.waiting.subscribe();
        let permit = self.free.clone().acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Whether a call waits for a permit.
    pub(crate) fn has_waiters(&self) -> bool {
        self.free.available_permits() == 0 && self.waiting.receiver_count() > 0
    }
}
