//! The ticks of a job that have not run: those whose callers wait, and those that were skipped.
//! This file does no I/O.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::tick::MAX_TICKS;

/// The part of a job's record that callers change while they do not have the run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Backlog {
    /// One caller for each delayed tick, the oldest tick first.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub waiting: BTreeSet<Waiter>,
    /// The skipped ticks, in the order in which they were recorded. Sorted by time, the ticks of
    /// one host whose clock is ahead would displace all others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<i64>,
}

/// A caller that waits for its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Waiter {
    pub tick: i64,
    /// The lease that the caller keeps alive while it waits.
    pub alive: i64,
}

impl Backlog {
    /// Whether a caller of `tick` should join the queue. One waiter is enough to keep a tick's
    /// place.
    pub(super) fn has_room_for(&self, tick: i64) -> bool {
        self.waiting.len() < MAX_TICKS && self.waiting.iter().all(|other| other.tick != tick)
    }

    pub(super) fn skip(&mut self, tick: i64) {
        if !self.skipped.contains(&tick) && !failpoint!(HideSkippedTick) {
            self.skipped.push(tick);
            self.skipped
                .drain(..self.skipped.len().saturating_sub(MAX_TICKS));
        }
    }

    /// A skipped tick may still run, if another caller arrives for it.
    pub(super) fn unskip(&mut self, tick: i64) {
        self.skipped.retain(|skipped| *skipped != tick);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_skips_are_kept_once_each() {
        let mut backlog = Backlog::default();
        for tick in [9000].into_iter().chain(0..100).chain([99]) {
            backlog.skip(tick);
        }
        assert_eq!(backlog.skipped, Vec::from_iter(36..100));
    }
}
