//! A file descriptor that becomes readable when it is signalled, so that a thread or an event loop can wait for it
//! together with other descriptors.

use std::ffi::c_int;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::event::{PollFd, PollFlags, poll};

use crate::platform::{self, Wire};

/// Wakes one waiting thread or event loop through a file descriptor. Any thread may signal it.
#[derive(Debug)]
pub(crate) struct Bell {
    wire: Wire,
    /// Signalled, and not reset since.
    rung: AtomicBool,
}

impl Bell {
    /// Creates a bell that is not signalled.
    ///
    /// # Errors
    /// The process has no file descriptors left.
    pub(crate) fn new() -> io::Result<Bell> {
        Ok(Bell {
            wire: Wire::new()?,
            rung: AtomicBool::new(false),
        })
    }

    /// Makes the descriptor readable. A thread that calls [`Bell::hush`] afterwards sees everything written before this
    /// call.
    pub(crate) fn ring(&self) {
        if !self.rung.swap(true, Ordering::AcqRel) {
            self.wire.write();
        }
    }

    /// Resets the descriptor: it is not readable until the next [`Bell::ring`].
    pub(crate) fn hush(&self) {
        // A concurrent `ring` may have set the flag but not written yet. The descriptor then becomes readable later,
        // and that signal is reset by the next call.
        if self.rung.load(Ordering::Acquire) && self.wire.read() {
            self.rung.swap(false, Ordering::AcqRel);
        }
    }

    /// Blocks until the descriptor is readable or a signal arrives.
    pub(crate) fn wait(&self) {
        let readable = self.wire.readable_end();
        let _ = poll(&mut [PollFd::new(&readable, PollFlags::IN)], None);
    }

    /// The descriptor's number. On Windows it is a socket.
    pub(crate) fn descriptor(&self) -> c_int {
        platform::descriptor_number(self.wire.readable_end())
    }

    #[cfg(test)]
    pub(crate) fn is_readable_within(&self, tv_sec: i64) -> bool {
        let readable = self.wire.readable_end();
        let limit = rustix::event::Timespec { tv_sec, tv_nsec: 0 };
        poll(&mut [PollFd::new(&readable, PollFlags::IN)], Some(&limit)) == Ok(1)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;
    use std::thread;

    use super::*;

    #[test]
    fn a_waiter_misses_no_signal_when_many_threads_ring() {
        const EACH: usize = 5000;
        let bell = Bell::new().expect("a file descriptor is available");
        let done = AtomicUsize::new(0);
        thread::scope(|threads| {
            for _ in 0..3 {
                threads.spawn(|| {
                    for _ in 0..EACH {
                        done.fetch_add(1, Ordering::Relaxed);
                        bell.ring();
                    }
                });
            }
            while done.load(Ordering::Relaxed) < 3 * EACH || bell.rung.load(Ordering::Relaxed) {
                assert!(bell.is_readable_within(60), "a signal was lost");
                bell.hush();
            }
        });
        // The descriptor does not stay readable.
        bell.hush();
        assert!(!bell.is_readable_within(0));
    }
}
