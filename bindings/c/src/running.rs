//! A call that was started, on its way to a callback or a queue.

use crate::delivery::{Delivery, Settle};
use crate::handles;

/// A call whose result is still to be delivered. Dropping it ends the call's handle.
pub(crate) struct Running {
    pub(crate) delivery: Delivery,
    pub(crate) handle: usize,
}

impl Running {
    /// Runs `deliver` unless the call was cancelled.
    pub(crate) fn deliver<T>(self, deliver: impl FnOnce(Settle) -> T) -> Option<T> {
        self.delivery.deliver(deliver)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        handles::remove(std::ptr::without_provenance(self.handle));
    }
}

/// A call whose result waits in a queue.
pub(crate) struct Completed {
    pub(crate) running: Running,
    pub(crate) token: u64,
}
