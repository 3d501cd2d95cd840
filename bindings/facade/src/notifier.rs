//! A file descriptor that becomes readable when it is signalled, so that a thread or an event loop
//! can wait for it together with other descriptors.

use std::ffi::c_int;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use rustix::event::{PollFd, PollFlags, poll};

use crate::platform::{self, WakeFd};

/// Wakes one waiting thread or event loop through a file descriptor. Any thread may signal it.
#[derive(Debug)]
pub(crate) struct Notifier {
    wake_fd: WakeFd,
    /// Signalled, and not reset since.
    notified: AtomicBool,
}

impl Notifier {
    /// Creates a notifier that is not signalled.
    ///
    /// # Errors
    /// The process has no file descriptors left.
    pub(crate) fn new() -> io::Result<Notifier> {
        Ok(Notifier {
            wake_fd: WakeFd::new()?,
            notified: AtomicBool::new(false),
        })
    }

    /// Makes the descriptor readable. A thread that calls [`Notifier::reset`] afterwards sees
    /// everything written before this call.
    pub(crate) fn notify(&self) {
        if !self.notified.swap(true, Ordering::AcqRel) {
            self.wake_fd.write();
        }
    }

    /// Resets the descriptor: it is not readable until the next [`Notifier::notify`].
    pub(crate) fn reset(&self) {
        // A concurrent `notify` may have set the flag but not written yet. The descriptor then
        // becomes readable later, and that signal is reset by the next call.
        if self.notified.load(Ordering::Acquire) && self.wake_fd.read() {
            self.notified.swap(false, Ordering::AcqRel);
        }
    }

    /// Blocks until the descriptor is readable or a signal arrives.
    pub(crate) fn wait(&self) {
        let readable = self.wake_fd.readable_end();
        let _ = poll(&mut [PollFd::new(&readable, PollFlags::IN)], None);
    }

    /// The descriptor's number. On Windows it is a socket.
    pub(crate) fn descriptor(&self) -> c_int {
        platform::descriptor_number(self.wake_fd.readable_end())
    }

    #[cfg(test)]
    pub(crate) fn is_readable_within(&self, tv_sec: i64) -> bool {
        let readable = self.wake_fd.readable_end();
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
    fn a_waiter_misses_no_signal_when_many_threads_notify() {
        const EACH: usize = 5000;
        let notifier = Notifier::new().expect("a file descriptor is available");
        let done = AtomicUsize::new(0);
        thread::scope(|threads| {
            for _ in 0..3 {
                threads.spawn(|| {
                    for _ in 0..EACH {
                        done.fetch_add(1, Ordering::Relaxed);
                        notifier.notify();
                    }
                });
            }
            while done.load(Ordering::Relaxed) < 3 * EACH
                || notifier.notified.load(Ordering::Relaxed)
            {
                assert!(notifier.is_readable_within(60), "a signal was lost");
                notifier.reset();
            }
        });
        // The descriptor does not stay readable.
        notifier.reset();
        assert!(!notifier.is_readable_within(0));
    }
}
