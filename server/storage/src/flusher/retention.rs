//! The retention of the log. The flusher consults it after each flush.

use std::collections::VecDeque;

use crate::blocking::simulated;
use crate::position::Position;

/// Decides how far to purge the log. It keeps the newest bytes for slow followers, and everything
/// that is not flushed.
pub(super) struct Retention {
    keep_bytes: u64,
    /// Flushed positions, each with the log's total bytes at that time; oldest first.
    marks: VecDeque<(Position, u64)>,
    /// The newest mark that is outside the retained bytes.
    purgeable: (Position, u64),
    /// The last position that was reported as purgeable.
    reported: (Position, u64),
    /// The size of a log segment. Reporting is worthwhile once this many bytes can be purged.
    step_bytes: u64,
}

impl Retention {
    /// The smallest number of entries worth a purge, because a purge costs a log record and several
    /// messages inside openraft.
    const STEP: Position = 256;
    /// The writes that a transfer of even a small store may have to outlast: several seconds at a
    /// high rate.
    const TRANSFER_BYTES: u64 = 64 << 20;
    const SIMULATED_TRANSFER_BYTES: u64 = 64 << 10;

    /// Entries before `purgeable` may be purged at once. Otherwise a member that restarts often
    /// would never purge.
    pub(super) fn new(keep_bytes: u64, step_bytes: u64, purgeable: Position) -> Self {
        Self {
            keep_bytes,
            marks: VecDeque::new(),
            purgeable: (purgeable, 0),
            reported: (0, 0),
            step_bytes,
        }
    }

    /// Returns the position up to which to purge. It advances only in steps that are worth a purge.
    pub(super) fn purgeable(&mut self, flushed: Position, log_bytes: u64) -> Position {
        self.advance(flushed, log_bytes, |_, _| false)
    }

    /// Like `purgeable`, while a member, a backup or a standby needs the entries from `needed` on.
    /// Without them it gets one snapshot after another. They are retained up to
    /// [`Self::limit_bytes`].
    pub(super) fn during_transfer(
        &mut self,
        flushed: Position,
        log_bytes: u64,
        needed: Position,
        store_bytes: u64,
        room_bytes: u64,
    ) -> Position {
        let bound_bytes = self.limit_bytes(store_bytes, room_bytes);
        self.advance(flushed, log_bytes, |position, later_bytes| {
            position > needed && later_bytes < bound_bytes
        })
    }

    /// The most that is retained for any reader. A log that is larger than the store costs more
    /// than the next snapshot. The log also never takes more than it leaves of `room_bytes`, the
    /// free space of the disk, besides its next segment.
    pub(super) fn limit_bytes(&self, store_bytes: u64, room_bytes: u64) -> u64 {
        let transfer_bytes = match simulated() {
            true => Self::SIMULATED_TRANSFER_BYTES,
            false => Self::TRANSFER_BYTES,
        };
        let spare_bytes = room_bytes.saturating_sub(self.step_bytes);
        self.keep_bytes + spare_bytes.min(transfer_bytes + store_bytes)
    }

    /// Like `limit_bytes`, while space is scarce. With a limit of 0, one slow sync would cost a
    /// follower a snapshot.
    pub(super) fn scarce_limit_bytes(&self, store_bytes: u64, room_bytes: u64) -> u64 {
        let usual_bytes = self.limit_bytes(store_bytes, room_bytes);
        usual_bytes.min(self.step_bytes).min(room_bytes / 2)
    }

    /// Passes the marks outside the newest bytes, until `holds` is true for a mark's position and
    /// the bytes after it.
    fn advance(
        &mut self,
        flushed: Position,
        log_bytes: u64,
        holds: impl Fn(Position, u64) -> bool,
    ) -> Position {
        self.marks.push_back((flushed, log_bytes));
        while let Some(&(position, at)) = self.marks.front()
            && log_bytes - at >= self.keep_bytes
            && !holds(position, log_bytes - at)
        {
            self.purgeable = (position, at);
            self.marks.pop_front();
        }
        let (position, at) = self.purgeable;
        if position - self.reported.0 >= Self::STEP || at - self.reported.1 >= self.step_bytes {
            self.reported = self.purgeable;
        }
        self.reported.0
    }

    /// Like `purgeable`, for a full disk: purges everything that the store has.
    pub(super) fn all(&mut self, flushed: Position, log_bytes: u64) -> Position {
        self.marks.clear();
        self.purgeable = (flushed, log_bytes);
        self.reported = self.purgeable;
        flushed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_bytes_of_the_log_are_retained_for_slow_followers() {
        let mut retention = Retention {
            keep_bytes: 100,
            marks: VecDeque::new(),
            purgeable: (3, 0),
            reported: (3, 0),
            step_bytes: 1,
        };
        let steps = [
            (5, 40, 3),
            (9, 90, 3),
            (20, 139, 3),
            (21, 140, 5),
            (30, 400, 21),
            (31, 401, 21),
        ];
        for (flushed, log_bytes, expected) in steps {
            assert_eq!(
                retention.purgeable(flushed, log_bytes),
                expected,
                "at {flushed}"
            );
        }
    }

    #[test]
    fn a_transfer_retains_the_log_until_it_outgrows_the_store() {
        let mut retention = Retention::new(100, 1, 0);
        let bound = 100 + Retention::TRANSFER_BYTES + 5000;
        assert_eq!(retention.during_transfer(5, 10, 0, 5000, u64::MAX), 0);
        assert_eq!(
            retention.during_transfer(6, bound + 9, 0, 5000, u64::MAX),
            0
        );
        assert_eq!(
            retention.during_transfer(7, bound + 10, 0, 5000, u64::MAX),
            5
        );
        assert_eq!(retention.purgeable(8, bound + 110), 7);
    }

    #[test]
    fn a_transfer_retains_no_more_of_the_log_than_the_disk_has_free() {
        let mut retention = Retention::new(100, 1, 0);
        assert_eq!(retention.during_transfer(5, 10, 0, 5000, 1000), 0);
        assert_eq!(retention.during_transfer(6, 510, 0, 5000, 500), 0);
        assert_eq!(retention.during_transfer(7, 610, 0, 5000, 400), 5);
    }

    #[test]
    fn a_scarce_disk_allows_a_slow_follower_at_most_one_segment() {
        let retention = Retention::new(100, 1000, 0);
        for (room_bytes, expected) in [(0, 0), (80, 40), (1000, 100), (9000, 1000)] {
            assert_eq!(retention.scarce_limit_bytes(5000, room_bytes), expected);
        }
    }

    #[test]
    fn a_reader_retains_only_the_entries_that_it_needs() {
        let mut retention = Retention::new(100, 1, 0);
        assert_eq!(retention.during_transfer(5, 10, 4, 5000, u64::MAX), 0);
        assert_eq!(retention.during_transfer(9, 500, 4, 5000, u64::MAX), 0);
        assert_eq!(retention.during_transfer(12, 900, 8, 5000, u64::MAX), 5);
        assert_eq!(retention.during_transfer(13, 901, 13, 5000, u64::MAX), 9);
    }

    #[test]
    fn a_purge_waits_for_many_entries_or_a_segment_unless_the_disk_is_full() {
        let mut retention = Retention {
            keep_bytes: 0,
            marks: VecDeque::new(),
            purgeable: (0, 0),
            reported: (0, 0),
            step_bytes: 1000,
        };
        let steps = [
            (255, 10, 0),
            (256, 20, 256),
            (300, 1019, 256),
            (301, 1020, 301),
        ];
        for (flushed, log_bytes, expected) in steps {
            assert_eq!(
                retention.purgeable(flushed, log_bytes),
                expected,
                "at {flushed}"
            );
        }
        assert_eq!(retention.all(302, 1021), 302);
        assert_eq!(retention.purgeable(303, 1022), 302);
    }
}
