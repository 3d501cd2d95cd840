//! Shows other threads whether a thread is in an operation that may wait for a disk.
//!
//! A thread that hangs in a system call cannot report that. So it only numbers its operations, and
//! an observer that finds the same number again and again knows that it hangs.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The operations of one thread, which do not overlap. The count rises at each beginning and each
/// end, so it is odd during an operation.
#[derive(Debug, Default)]
pub struct Activity(AtomicU64);

/// An operation in progress. Dropping it ends the operation.
pub struct Busy<'a>(&'a Activity);

impl Activity {
    /// Begins an operation.
    pub fn begin(&self) -> Busy<'_> {
        self.0.fetch_add(1, Relaxed);
        Busy(self)
    }

    /// The number of the operation in progress, if there is one. Later operations have higher
    /// numbers.
    pub fn current(&self) -> Option<u64> {
        let count = self.0.load(Relaxed);
        (count % 2 == 1).then_some(count / 2)
    }

    /// How many operations have completed.
    pub fn ended(&self) -> u64 {
        self.0.load(Relaxed) / 2
    }
}

impl Drop for Busy<'_> {
    fn drop(&mut self) {
        self.0.0.fetch_add(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
