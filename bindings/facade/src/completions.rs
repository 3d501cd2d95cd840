//! The results of an event loop's calls: a queue with a file descriptor that is readable while the
//! queue has results, so the loop wakes up once for many of them.

use std::ffi::c_int;
use std::fmt;
use std::io;
use std::sync::Arc;

use keystead_client::mutex::Mutex;

use crate::notifier::Notifier;

/// A queue for one event loop. The binding chooses the type of its entries, usually a token and a
/// converted result.
///
/// It holds at most one entry for each call under way. A loop that takes no results delays only its
/// own calls.
pub struct Completions<C> {
    settled: Mutex<Vec<C>>,
    notifier: Arc<Notifier>,
}

impl<C> Completions<C> {
    /// Creates an empty queue.
    ///
    /// # Errors
    /// The process has no free file descriptor.
    pub fn new() -> io::Result<Completions<C>> {
        Ok(Completions {
            settled: Mutex::new(Vec::new()),
            notifier: Arc::new(Notifier::new()?),
        })
    }

    /// The descriptor that is readable while there are results. It is closed when this is dropped.
    /// Never read from it. On Windows it is a socket.
    pub fn descriptor(&self) -> c_int {
        self.notifier.descriptor()
    }

    /// Blocks until the descriptor is readable, for a thread without an event loop. A signal may
    /// end the wait early.
    pub fn wait(&self) {
        self.notifier.wait();
    }

    /// Takes all results, without blocking. Afterwards the descriptor is not readable until there
    /// are new ones.
    pub fn take(&self) -> Vec<C> {
        // Clear the signal before taking the results: a result that arrives in between signals
        // again.
        self.notifier.reset();
        std::mem::take(&mut *self.settled.lock())
    }

    /// Makes the descriptor readable without a result.
    pub fn wake(&self) {
        self.notifier.notify();
    }

    /// Adds a result. Returns the notifier if the queue was empty, which means that the caller must
    /// notify it.
    pub(crate) fn push(&self, settled: C) -> Option<Arc<Notifier>> {
        let mut queue = self.settled.lock();
        queue.push(settled);
        (queue.len() == 1).then(|| self.notifier.clone())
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

    #[test]
    fn the_descriptor_is_readable_while_the_queue_has_results() {
        let completions = Completions::new().expect("there are descriptors");
        assert!(!completions.notifier.is_readable_within(0));
        let first = completions.push(0).expect("the queue was empty");
        assert!(completions.push(1).is_none());
        first.notify();
        assert!(completions.notifier.is_readable_within(60));
        assert_eq!(completions.take(), [0, 1]);
        assert!(!completions.notifier.is_readable_within(0));
        assert!(completions.take().is_empty());
    }
}
