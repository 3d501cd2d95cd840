//! The descriptor that wakes an event loop on Linux.

use std::io;

use rustix::event::{EventfdFlags, eventfd};
use rustix::fd::{AsFd as _, BorrowedFd, OwnedFd};

/// An eventfd.
#[derive(Debug)]
pub(crate) struct WakeFd(OwnedFd);

impl WakeFd {
    pub(crate) fn new() -> io::Result<WakeFd> {
        let flags = EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK;
        Ok(WakeFd(eventfd(0, flags)?))
    }

    pub(crate) fn write(&self) {
        // The write fails only when the counter would overflow; the descriptor is readable then
        // anyway.
        let _ = rustix::io::write(&self.0, &1_u64.to_ne_bytes());
    }

    /// Returns false when there was nothing to read.
    pub(crate) fn read(&self) -> bool {
        rustix::io::read(&self.0, &mut [0; 8]).is_ok()
    }

    pub(crate) fn readable_end(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
