//! The descriptor that wakes an event loop on macOS, which has no eventfd.

use std::io;

use rustix::fd::{AsFd as _, BorrowedFd, OwnedFd};
use rustix::io::{FdFlags, fcntl_setfd, ioctl_fionbio};

/// A pipe.
#[derive(Debug)]
pub(crate) struct WakeFd {
    reader: OwnedFd,
    writer: OwnedFd,
}

impl WakeFd {
    pub(crate) fn new() -> io::Result<WakeFd> {
        let (reader, writer) = rustix::pipe::pipe()?;
        for end in [&reader, &writer] {
            fcntl_setfd(end, FdFlags::CLOEXEC)?;
            ioctl_fionbio(end, true)?;
        }
        Ok(WakeFd { reader, writer })
    }

    pub(crate) fn write(&self) {
        // The write fails when the pipe is full; the descriptor is readable then anyway.
        let _ = rustix::io::write(&self.writer, &[1]);
    }

    /// Returns false when there was nothing to read.
    pub(crate) fn read(&self) -> bool {
        rustix::io::read(&self.reader, &mut [0; 8]).is_ok()
    }

    pub(crate) fn readable_end(&self) -> BorrowedFd<'_> {
        self.reader.as_fd()
    }
}
