//! Measures how long the oldest log entry has waited for its commit, and the oldest committed entry to be applied.
//!
//! Heartbeats may pass while entries do not, so a known leader does not prove progress. These ages are only reported.
//! Readiness does not depend on them, because a burst of writes raises them on all members at once.

use std::collections::VecDeque;
use std::time::Duration;

use keystead_raft::Status;

/// Ten minutes of samples by default. Later entries share the last mark, which overstates their age.
const MAX_MARKS: usize = 1200;

/// The entries that this member waits for.
#[derive(Default)]
pub(crate) struct Backlog {
    /// The entries in its log that are not known to be committed.
    pub(crate) uncommitted: Pending,
    /// The committed entries that it has not applied, including those that it has not received.
    pub(crate) unapplied: Pending,
}

/// The entries that wait for one step.
#[derive(Default)]
pub(crate) struct Pending {
    /// The sum of the sampling intervals, so that a freeze of the whole process counts as one.
    now: Duration,
    /// The last index of each sample that found new entries, and its time. The oldest comes first.
    marks: VecDeque<(u64, Duration)>,
}

impl Backlog {
    /// `leader_committed` is a position, which is one more than the index of the entry before it.
    pub(super) fn sample(&mut self, interval: Duration, status: &Status, leader_committed: u64) {
        let committed = leader_committed
            .saturating_sub(1)
            .max(status.committed_index);
        // After a restart, entries are applied before their commit is known again.
        let committed = committed.max(status.applied_index);
        self.uncommitted
            .sample(interval, committed, status.last_log_index);
        self.unapplied
            .sample(interval, status.applied_index, committed);
    }
}

impl Pending {
    /// How long the oldest entry has waited. Zero if none waits.
    pub(crate) fn age(&self) -> Duration {
        self.marks
            .front()
            .map_or(Duration::ZERO, |(_, since)| self.now - *since)
    }

    /// Records that the entries after the index `done` wait, up to the index `last`.
    fn sample(&mut self, interval: Duration, done: u64, last: u64) {
        self.now += interval;
        self.marks.retain_mut(|(index, _)| {
            // A new leader may have truncated the log.
            *index = last.min(*index);
            *index > done
        });
        if last > self.marks.back().map_or(done, |(index, _)| *index) {
            match self.marks.get_mut(MAX_MARKS - 1) {
                Some((index, _)) => *index = last,
                None => self.marks.push_back((last, self.now)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn the_ages_are_those_of_the_oldest_waiting_entries() {
        let mut backlog = Backlog::default();
        // The last, committed and applied index, and the leader's commit position.
        for (case, [last, committed, applied, leader], expected_secs) in [
            ("empty", [0, 0, 0, 0], [0, 0]),
            ("still empty", [0, 0, 0, 0], [0, 0]),
            ("restarted", [5, 0, 5, 0], [0, 0]),
            ("without a leader", [5, 0, 5, 0], [0, 0]),
            ("busy", [8, 7, 6, 0], [0, 0]),
            ("still busy", [11, 10, 9, 0], [0, 0]),
            ("nothing commits", [13, 10, 10, 0], [1, 0]),
            ("writes pile up", [15, 10, 10, 0], [2, 0]),
            ("the oldest commit", [15, 12, 12, 0], [2, 0]),
            ("truncated", [12, 12, 12, 13], [0, 0]),
            ("an idle follower", [12, 12, 12, 13], [0, 0]),
            ("only heartbeats arrive", [12, 12, 12, 21], [0, 0]),
            ("entries trickle in", [15, 14, 14, 31], [0, 1]),
            ("one is missing", [19, 14, 19, 31], [0, 2]),
            ("caught up", [30, 30, 30, 31], [0, 0]),
        ] {
            let status = Status {
                leader: 1,
                term: 1,
                last_log_index: last,
                committed_index: committed,
                applied_index: applied,
                is_leader: false,
                is_learner: false,
            };
            backlog.sample(SECOND, &status, leader);
            let ages = [backlog.uncommitted.age(), backlog.unapplied.age()];
            assert_eq!(ages.map(|it| it.as_secs()), expected_secs, "{case}");
        }
    }

    #[test]
    fn a_long_stall_takes_bounded_memory_and_forgets_no_entry() {
        let (mut pending, last) = (Pending::default(), MAX_MARKS as u64 + 10);
        (1..=last).for_each(|index| pending.sample(SECOND, 0, index));
        assert_eq!(pending.marks.len(), MAX_MARKS);
        assert_eq!(pending.age().as_secs(), last - 1);
        pending.sample(SECOND, last - 1, last);
        assert_eq!(pending.age().as_secs(), 11);
    }
}
