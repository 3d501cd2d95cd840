//! Counts of what the store has done, for metrics and tests.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts since the store was opened, from [`Store::counters`](crate::Store::counters).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Rows of the history that the start had to read because no index checkpoint covered them.
    pub rows_read_at_start: u64,
    /// Flush transactions committed.
    pub flushes: u64,
    /// Rows flushed.
    pub rows_flushed: u64,
    /// Steps of physical compaction.
    pub compact_steps: u64,
    /// Rows removed by physical compaction.
    pub rows_removed: u64,
    /// Rows that compactions have read for their hashes.
    pub rows_hashed: u64,
    /// Index checkpoints written.
    pub checkpoints: u64,
    /// Rows that were evicted from memory.
    pub rows_evicted: u64,
    /// Defragmentations finished.
    pub defragmentations: u64,
    /// Reads of damaged pages, rows or table entries. After one, the member's data must be
    /// replaced.
    pub damaged_reads: u64,
}

/// The counters that the store's threads increment.
#[derive(Default)]
pub(crate) struct AtomicCounters {
    rows_read_at_start: u64,
    pub flushes: AtomicU64,
    pub rows_flushed: AtomicU64,
    pub compact_steps: AtomicU64,
    pub rows_removed: AtomicU64,
    pub rows_hashed: AtomicU64,
    pub checkpoints: AtomicU64,
    pub rows_evicted: AtomicU64,
    pub defragmentations: AtomicU64,
    /// Those of earlier environments. The open environment counts its own.
    pub damaged_reads: AtomicU64,
}

impl AtomicCounters {
    /// The counters after a start that read `rows` rows.
    pub(crate) fn after_start(rows: u64) -> Self {
        Self {
            rows_read_at_start: rows,
            ..Self::default()
        }
    }

    pub(crate) fn add(counter: &AtomicU64, count: u64) {
        counter.fetch_add(count, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> Counters {
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Counters {
            rows_read_at_start: self.rows_read_at_start,
            flushes: read(&self.flushes),
            rows_flushed: read(&self.rows_flushed),
            compact_steps: read(&self.compact_steps),
            rows_removed: read(&self.rows_removed),
            rows_hashed: read(&self.rows_hashed),
            checkpoints: read(&self.checkpoints),
            rows_evicted: read(&self.rows_evicted),
            defragmentations: read(&self.defragmentations),
            damaged_reads: read(&self.damaged_reads),
        }
    }
}
