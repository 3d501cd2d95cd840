//! The results of an event loop's calls: a queue with a file descriptor that is readable while the queue has results, so the loop wakes up
//! once for many of them.

use std::fmt;
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, RawFd};
use std::sync::Arc;

use keystead_client::locks::Mutex;

use crate::bell::Bell;

/// A queue for one event loop. The binding chooses the type of its entries, usually a token and a converted result.
///
/// It holds at most one entry for each call under way. A loop that takes no results delays only its own calls.
pub struct Completions<C> {
    settled: Mutex<Vec<C>>,
    bell: Arc<Bell>,
}

impl<C> Completions<C> {
    /// Creates an empty queue.
    ///
    /// # Errors
    /// The process has no free file descriptor.
    pub fn new() -> io::Result<Completions<C>> {
        Ok(Completions {
            settled: Mutex::new(Vec::new()),
            bell: Arc::new(Bell::new()?),
        })
    }

    /// The descriptor that is readable while there are results. It is closed when this is dropped. Never read from it.
    pub fn descriptor(&self) -> RawFd {
        self.bell.as_fd().as_raw_fd()
    }

    /// Takes all results, without blocking. Afterwards the descriptor is not readable until there are new ones.
    pub fn take(&self) -> Vec<C> {
        // Clear the signal before taking the results: a result that arrives in between signals again.
        self.bell.hush();
        std::mem::take(&mut *self.settled.lock())
    }

    /// Makes the descriptor readable without a result.
    pub fn wake(&self) {
        self.bell.ring();
    }

    /// Adds a result. Returns the bell if the queue was empty, which means that the caller must ring it.
    pub(crate) fn push(&self, settled: C) -> Option<Arc<Bell>> {
        let mut queue = self.settled.lock();
        queue.push(settled);
        (queue.len() == 1).then(|| self.bell.clone())
    }
}

impl<C> fmt::Debug for Completions<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Completions")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_readable(completions: &Completions<u64>) -> bool {
        use rustix::event::{PollFd, PollFlags, poll};
        // SAFETY: `completions` keeps the descriptor open.
        let descriptor = unsafe { std::os::fd::BorrowedFd::borrow_raw(completions.descriptor()) };
        let mut asked = [PollFd::new(&descriptor, PollFlags::IN)];
        let now = rustix::event::Timespec {
            tv_sec: 0,
            tv_nsec: 0,
        };
        poll(&mut asked, Some(&now)).expect("it can be asked") == 1
    }

    #[test]
    fn the_descriptor_is_readable_while_the_queue_has_results() {
        let completions = Completions::new().expect("there are descriptors");
        assert!(!is_readable(&completions));
        let first = completions.push(0).expect("the queue was empty");
        assert!(completions.push(1).is_none());
        first.ring();
        assert!(is_readable(&completions));
        assert_eq!(completions.take(), [0, 1]);
        assert!(!is_readable(&completions));
        assert!(completions.take().is_empty());
    }
}
