//! The store's limits. Every queue, batch and step has one. Tests set them so low that each is
//! reached.

use std::path::PathBuf;

/// The store's limits.
#[derive(Clone, Debug)]
pub struct Options {
    /// The size of LMDB's memory map, and so the largest size of the data file, which is sparse.
    /// Rounded up to 64 KiB.
    pub map_bytes: u64,
    /// The part of the map that is kept free for deletes and compaction, because LMDB needs free
    /// pages for these too. Flushes may use it only after
    /// [`Flusher::open_reserve`](crate::Flusher::open_reserve).
    pub reserve_bytes: u64,
    /// How many bytes of recent rows stay in memory after they are durable. Rows that are not
    /// durable yet stay regardless of this limit.
    pub recent_rows_bytes: usize,
    /// The size of one flush transaction. A log entry is never split, so a larger entry gets a
    /// larger transaction. LMDB keeps the memory that its largest transaction needed.
    pub flush_txn_bytes: usize,
    /// About how many rows one step of physical compaction removes. It reads up to 16 times as
    /// many, or fewer large ones.
    pub compact_step_rows: usize,
    /// Whether every compaction reads all rows for its hash, so that it finds damage in unchanged
    /// ones too.
    pub compaction_reads_all: bool,
    /// How many read transactions may be open at once: two for each reading thread, and a margin.
    pub max_readers: u32,
    /// How many bytes an export or a hash may pin before it is aborted, if the store is smaller
    /// than this. See [`Flusher::limit_long_reads`](crate::Flusher::limit_long_reads).
    pub long_read_bytes: u64,
    /// No index checkpoint is written for fewer new rows than this: reading them at start is
    /// faster.
    pub checkpoint_min_rows: u64,
    /// About how much of an index checkpoint one step writes. The default holds half a million
    /// small keys.
    pub checkpoint_step_bytes: usize,
    /// A cap on the chunks that have no option of their own, whether they count keys, rows or
    /// bytes. Tests lower it, so that a few keys cross every boundary. It must not be 0.
    pub chunk_size_max: usize,
    /// The empty file that the store creates when damage is about to end the process, before it
    /// returns [`FlushError::Storage`](crate::FlushError).
    pub damage_marker: Option<PathBuf>,
    /// The empty file that a crash in LMDB leaves. Its cause may be damage, or a read error that
    /// passes.
    pub crash_marker: Option<PathBuf>,
}

const GIB: u64 = 1 << 30;

impl Default for Options {
    fn default() -> Self {
        Self {
            map_bytes: 16 * GIB,
            reserve_bytes: 128 << 20,
            recent_rows_bytes: 32 << 20,
            flush_txn_bytes: 4 << 20,
            compact_step_rows: 4096,
            compaction_reads_all: false,
            max_readers: 512,
            long_read_bytes: GIB,
            checkpoint_min_rows: 50_000,
            checkpoint_step_bytes: 4 << 20,
            chunk_size_max: usize::MAX,
            damage_marker: None,
            crash_marker: None,
        }
    }
}

impl Options {
    /// The map size for a quota: four times the quota, at least 16 GiB and at most 16 TiB. No quota
    /// counts as 1 TiB.
    pub fn map_for_quota(quota_bytes: Option<u64>) -> u64 {
        let quota = quota_bytes.unwrap_or(1 << 40);
        quota.saturating_mul(4).clamp(16 * GIB, 16 << 40)
    }

    /// The size of a chunk that normally has the size `usual`.
    pub fn chunk_size(&self, usual: usize) -> usize {
        usual.min(self.chunk_size_max)
    }

    /// LMDB takes only whole pages. 64 KiB is a multiple of every page size.
    pub(crate) fn map_size(&self) -> usize {
        usize::try_from(self.map_bytes.next_multiple_of(64 << 10)).unwrap_or(usize::MAX & !0xffff)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_map_has_four_times_the_quota_within_its_bounds() {
        let quotas = [Some(1), Some(8 << 30), None, Some(u64::MAX)];
        let maps = quotas.map(Options::map_for_quota);
        assert_eq!(maps, [16 << 30, 32 << 30, 4 << 40, 16 << 40]);
        assert_eq!(Options::default().map_bytes, maps[0]);
    }
}
