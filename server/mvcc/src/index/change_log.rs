//! A log of the keys that were recently created or deleted. With it, the count of live keys at a
//! recent revision is computed from the current count, without a scan.
//!
//! The index records each change. The writer trims the log when it publishes a revision, and during
//! a large deletion.

use std::collections::VecDeque;

/// How many changes are kept. This is enough for readers that are some seconds behind,
/// and is scanned in well under a millisecond.
const KEPT_CHANGES: usize = 64 * 1024;
/// How many bytes of their keys are kept, because keys may be long.
const KEPT_KEY_BYTES: usize = 8 << 20;
/// A block is full at this many changes or key bytes. Only whole blocks are dropped.
const BLOCK_CHANGES: usize = 1024;
const BLOCK_KEY_BYTES: usize = 64 * 1024;
/// How many blocks one call drops while readers wait. It is more than a log entry of many small
/// records adds.
const BLOCKS_PER_TRIM: usize = 64;

/// Whether a key was created or deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Created,
    Deleted,
}

/// The changes above a revision, oldest first.
#[derive(Default)]
pub(super) struct ChangeLog {
    blocks: VecDeque<Block>,
    /// The log is complete above this revision.
    forgotten_upto: i64,
    changes: usize,
    key_bytes: usize,
}

#[derive(Default)]
struct Block {
    changes: Vec<KeyChange>,
    keys: Vec<u8>,
}

struct KeyChange {
    main: i64,
    key_end: u32,
    change: Change,
}

impl ChangeLog {
    /// Records a change of `key` at revision `main`, which must not be less than that of the last
    /// one.
    pub fn record(&mut self, main: i64, key: &[u8], change: Change) {
        if self.blocks.back().is_none_or(Block::is_full) {
            self.blocks.push_back(Block::default());
        }
        let Some(block) = self.blocks.back_mut() else {
            return;
        };
        block.keys.extend_from_slice(key);
        block.changes.push(KeyChange {
            main,
            key_end: block.keys.len() as u32,
            change,
        });
        self.changes += 1;
        self.key_bytes += key.len();
    }

    /// Marks the log as incomplete up to revision `main`.
    pub fn forget_upto(&mut self, main: i64) {
        self.forgotten_upto = self.forgotten_upto.max(main);
    }

    /// Drops the oldest blocks that exceed the limits. After many changes several calls are needed.
    pub fn trim(&mut self) {
        for _ in 0..BLOCKS_PER_TRIM {
            if self.changes <= KEPT_CHANGES && self.key_bytes <= KEPT_KEY_BYTES {
                return;
            }
            let Some(newest) = self.blocks.front().and_then(Block::newest) else {
                return;
            };
            self.forget_upto(newest);
            if let Some(block) = self.blocks.pop_front() {
                self.changes -= block.changes.len();
                self.key_bytes -= block.keys.len();
            }
        }
    }

    /// The number of changes above revision `at`. `None` if the log does not reach back that far.
    pub fn changes_since(&self, at: i64) -> Option<usize> {
        if at < self.forgotten_upto {
            return None;
        }
        let mut changes = 0;
        for block in self.blocks.iter().rev() {
            let newer = block.changes.len() - block.first_after(at);
            changes += newer;
            if newer < block.changes.len() {
                break;
            }
        }
        Some(changes)
    }

    /// How many of the keys that `counts` accepts were created above revision `at`, minus those
    /// deleted.
    pub fn growth_since(&self, at: i64, counts: impl Fn(&[u8]) -> bool) -> i64 {
        let changes = self.since(at).filter(|(key, _)| counts(key));
        changes
            .map(|(_, change)| if change == Change::Created { 1 } else { -1 })
            .sum()
    }

    /// The changes above revision `at`, in no particular order.
    pub fn since(&self, at: i64) -> impl Iterator<Item = (&[u8], Change)> {
        let blocks = self.blocks.iter().rev();
        let newer = blocks.take_while(move |block| block.newest() > Some(at));
        newer.flat_map(move |block| {
            (block.first_after(at)..block.changes.len())
                .map(|i| (block.key(i), block.changes[i].change))
        })
    }

    /// The memory that the log has allocated.
    pub fn heap_bytes(&self) -> usize {
        self.blocks.capacity() * size_of::<Block>()
            + self.blocks.iter().map(Block::heap_bytes).sum::<usize>()
    }
}

impl Block {
    fn is_full(&self) -> bool {
        self.changes.len() >= BLOCK_CHANGES || self.keys.len() >= BLOCK_KEY_BYTES
    }

    fn newest(&self) -> Option<i64> {
        self.changes.last().map(|change| change.main)
    }

    fn first_after(&self, at: i64) -> usize {
        self.changes.partition_point(|change| change.main <= at)
    }

    fn key(&self, i: usize) -> &[u8] {
        let start = i
            .checked_sub(1)
            .map_or(0, |before| self.changes[before].key_end);
        &self.keys[start as usize..self.changes[i].key_end as usize]
    }

    fn heap_bytes(&self) -> usize {
        self.changes.capacity() * size_of::<KeyChange>() + self.keys.capacity()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_growth_since_any_logged_revision_is_exact() {
        let mut change_log = ChangeLog::default();
        for main in 2..5000 {
            let change = if main % 3 == 0 {
                Change::Deleted
            } else {
                Change::Created
            };
            change_log.record(main, &main.to_be_bytes(), change);
        }
        for at in [1, 2, 1000, 1025, 1026, 4998, 4999, 6000] {
            let expected: i64 = (at + 1..5000)
                .map(|main| if main % 3 == 0 { -1 } else { 1 })
                .sum();
            assert_eq!(
                change_log.growth_since(at, |_| true),
                expected,
                "since {at}"
            );
            assert_eq!(
                change_log.changes_since(at),
                Some((4999 - at).max(0) as usize)
            );
        }
        let even = |key: &[u8]| key[7] & 1 == 0;
        assert_eq!(
            change_log.growth_since(4995, even),
            0,
            "4996 was created, 4998 deleted"
        );
    }

    #[test]
    fn trimming_drops_the_oldest_changes_in_steps() {
        let mut change_log = ChangeLog::default();
        let newest = 200_000;
        for main in 1..=newest {
            change_log.record(main, b"key", Change::Created);
        }
        assert_eq!(change_log.changes_since(0), Some(newest as usize));
        let excess = change_log.changes - KEPT_CHANGES;
        for _ in 0..=excess / BLOCK_CHANGES / BLOCKS_PER_TRIM {
            assert!(change_log.changes > KEPT_CHANGES);
            change_log.trim();
        }
        assert_eq!(change_log.changes_since(1000), None);
        assert!(change_log.changes <= KEPT_CHANGES);
        let reach = newest - (KEPT_CHANGES - BLOCK_CHANGES) as i64;
        assert_eq!(
            change_log.changes_since(reach),
            Some(KEPT_CHANGES - BLOCK_CHANGES)
        );
    }

    #[test]
    fn long_keys_are_kept_up_to_eight_megabytes() {
        let mut change_log = ChangeLog::default();
        for main in 1..=257 {
            change_log.record(main, &[0; 32 << 10], Change::Created);
            change_log.trim();
        }
        let kept = [1, 2].map(|at| change_log.changes_since(at));
        assert_eq!(kept, [None, Some(255)]);
    }
}
