//! A call that was started, on its way to a callback or a queue.

use std::ffi::c_void;

use keystead_facade::Result;

use crate::delivery::Delivery;
use crate::handles;

/// A call whose result is still to be delivered. Dropping it ends the call's handle.
pub(crate) struct Running {
    pub(crate) delivery: Delivery,
    pub(crate) handle: usize,
}

impl Running {
    /// Runs `deliver` unless the call was cancelled.
    pub(crate) fn deliver<T>(self, deliver: impl FnOnce() -> T) -> Option<T> {
        self.delivery.deliver(deliver)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        handles::remove(std::ptr::without_provenance(self.handle));
    }
}

/// Converts a result for C. This runs where the result is delivered, because the program must free what it makes.
pub(crate) type Settle = Box<dyn FnOnce() -> Result<*mut c_void> + Send>;

/// The result of a call, before the program takes it.
pub(crate) struct Completed {
    pub(crate) running: Running,
    pub(crate) token: u64,
    pub(crate) settle: Settle,
}
