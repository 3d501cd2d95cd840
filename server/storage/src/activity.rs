//! Shows other threads whether a thread is in an operation that may wait for a disk.
//!
//! A thread that hangs in a system call cannot report that. So it only numbers its operations, and
//! an observer that finds the same number again and again knows that it hangs.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU32, AtomicU64};

use crate::blocking::simulated;

/// Operations that do not overlap.
#[derive(Debug, Default)]
pub struct Activity {
    /// It rises at each beginning and each end, so it is odd during an operation.
    count: AtomicU64,
    thread: AtomicU32,
}

/// An operation in progress. Dropping it ends the operation.
pub struct Busy<'a>(&'a Activity);

impl Activity {
    /// Begins an operation on the calling thread.
    pub fn begin(&self) -> Busy<'_> {
        self.thread.store(keystead_platform::thread_id(), Relaxed);
        self.count.fetch_add(1, Relaxed);
        Busy(self)
    }

    /// The number of the operation in progress, if there is one. Later operations have higher
    /// numbers.
    pub fn current(&self) -> Option<u64> {
        let count = self.count.load(Relaxed);
        (count % 2 == 1).then_some(count / 2)
    }

    /// Whether the operation in progress needs a CPU now, and so does not wait for a disk.
    pub fn is_computing(&self) -> bool {
        self.current().is_some()
            && !simulated()
            && keystead_platform::is_runnable(self.thread.load(Relaxed))
    }

    /// How many operations have completed.
    pub fn ended(&self) -> u64 {
        self.count.load(Relaxed) / 2
    }
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.count.fetch_add(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operation_computes_only_while_its_thread_is_not_blocked() {
        let activity = Activity::default();
        assert!(!activity.is_computing());
        let _busy = activity.begin();
        assert!(activity.is_computing());

        let is_blocked = |_| {
            std::thread::sleep(std::time::Duration::from_millis(1));
            !activity.is_computing()
        };
        std::thread::scope(|scope| {
            scope.spawn(|| assert!((0..60_000).any(is_blocked)));
        });
    }

    #[test]
    fn operations_are_numbered_while_they_run_and_counted_when_they_end() {
        let activity = Activity::default();
        for number in 0..3 {
            assert_eq!((activity.current(), activity.ended()), (None, number));
            let _busy = activity.begin();
            assert_eq!(
                (activity.current(), activity.ended()),
                (Some(number), number)
            );
        }
    }
}
