//! Counts the snapshots that this member is sending. While there is one, the flusher retains more
//! of the log.

use std::sync::atomic::{AtomicUsize, Ordering};

/// The transfers in progress.
#[derive(Default)]
pub(crate) struct Transfers(AtomicUsize);

/// One transfer, which counts until it is dropped.
pub(crate) struct Transfer<'a>(&'a Transfers);

impl Transfers {
    pub(crate) fn begin(&self) -> Transfer<'_> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Transfer(self)
    }

    pub(crate) fn any(&self) -> bool {
        self.0.load(Ordering::Relaxed) > 0
    }
}

impl Drop for Transfer<'_> {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}
