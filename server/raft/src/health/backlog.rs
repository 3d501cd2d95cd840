//! Measures how long the oldest log entry has waited for its commit, and the oldest committed entry
//! to be applied.
//!
//! Heartbeats may pass while entries do not, so a known leader does not prove progress.

use std::collections::VecDeque;
use std::time::Duration;

use keystead_storage::Position;

/// Two minutes of samples by default. Later entries share the last mark, which overstates their
/// age.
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
    /// Takes the positions up to which the log is written, committed and applied.
    pub(crate) fn sample(
        &mut self,
        interval: Duration,
        last: Position,
        committed: Position,
        applied: Position,
    ) {
        // After a restart, entries are applied before their commit is known again.
        let committed = committed.max(applied);
        self.uncommitted.sample(interval, committed, last);
        self.unapplied.sample(interval, applied, committed);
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
        // The last, committed and applied position.
        for (case, [last, committed, applied], expected_secs) in [
            ("empty", [0, 0, 0], [0, 0]),
            ("still empty", [0, 0, 0], [0, 0]),
            ("restarted", [5, 0, 5], [0, 0]),
            ("without a leader", [5, 0, 5], [0, 0]),
            ("busy", [8, 7, 6], [0, 0]),
            ("still busy", [11, 10, 9], [0, 0]),
            ("nothing commits", [13, 10, 10], [1, 0]),
            ("writes pile up", [15, 10, 10], [2, 0]),
            ("the oldest commit", [15, 12, 12], [2, 0]),
            ("truncated", [12, 12, 12], [0, 0]),
            ("an idle follower", [12, 12, 12], [0, 0]),
            ("only heartbeats arrive", [12, 20, 12], [0, 0]),
            ("entries trickle in", [15, 30, 14], [0, 1]),
            ("one is missing", [19, 30, 19], [0, 2]),
            ("caught up", [30, 30, 30], [0, 0]),
        ] {
            backlog.sample(SECOND, last, committed, applied);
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
