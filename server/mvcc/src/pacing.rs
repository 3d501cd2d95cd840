//! Pauses in long background work, so that requests get the processor and the disk.
//!
//! Without pauses, compaction would keep a core for several milliseconds at a time. The copy of a
//! defragmentation would fill the disk's queue, and a sync of the Raft log waits for everything
//! queued before it. Used by physical compaction, index checkpoints and defragmentation.

use std::fs::File;
use std::io::{self, Write};
use std::thread;
use std::time::{Duration, Instant};

/// No pause comes before this much work. It is about what a waiting thread may lose.
const WORK_BEFORE_PAUSE: Duration = Duration::from_micros(500);
/// The longest pause. Work that took longer has itself waited for the disk or a core.
const PAUSE_MAX: Duration = Duration::from_millis(20);
/// How much is written before a sync. Most disks write it in less than a millisecond.
pub(crate) const CHUNK_BYTES: usize = 256 << 10;
/// How much of a file is freed at a time. The file system needs about as long as the disk for a
/// chunk.
const TRUNCATE_STEP_BYTES: u64 = 8 << 20;
/// How much of a file one call frees.
const TRUNCATE_CALL_BYTES: u64 = 64 * TRUNCATE_STEP_BYTES;

/// Reading this much of a row takes about as long as finding a row.
pub(crate) const ROW_COST_BYTES: usize = 512;

/// How many small rows take as long to read as this one. Steps that count rows use it, because
/// flushes wait for them.
pub(crate) fn read_cost(payload: &[u8]) -> usize {
    1 + payload.len() / ROW_COST_BYTES
}

/// Pauses background work for as long as it has run.
pub(crate) struct Pacer {
    working_since: Instant,
}

impl Pacer {
    /// Starts measuring the work.
    pub(crate) fn start() -> Self {
        Self {
            working_since: Instant::now(),
        }
    }

    /// Pauses if there was enough work since the last pause. Call it between small steps.
    pub(crate) fn pause(&mut self) {
        let worked = self.working_since.elapsed();
        if worked >= WORK_BEFORE_PAUSE {
            thread::sleep(worked.min(PAUSE_MAX));
            self.working_since = Instant::now();
        }
    }

    /// Appends a chunk to `file`, syncs it and pauses.
    ///
    /// # Errors
    /// The error of the write or the sync.
    pub(crate) fn write_synced(&mut self, mut file: &File, chunk: &[u8]) -> io::Result<()> {
        file.write_all(chunk)?;
        keystead_platform::sync_data(file)?;
        self.pause();
        Ok(())
    }
}

/// Truncates a file before it is removed. Removing a large file at once would delay every sync
/// while the file system frees its blocks. One call frees a limited part. Returns true when the
/// rest is small enough to be removed at once.
///
/// # Errors
/// The error of the file system.
pub(crate) fn truncate(file: &File) -> io::Result<bool> {
    let mut pacer = Pacer::start();
    let len = file.metadata()?.len();
    let least = len
        .saturating_sub(TRUNCATE_CALL_BYTES)
        .max(TRUNCATE_STEP_BYTES);
    let mut left = len;
    while left > least {
        left = left.saturating_sub(TRUNCATE_STEP_BYTES).max(least);
        file.set_len(left)?;
        pacer.pause();
    }
    Ok(left <= TRUNCATE_STEP_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_file_is_truncated_in_several_calls() {
        let file = tempfile::tempfile().expect("a file");
        file.set_len((536 << 20) + 1).expect("sparse");
        assert!(!truncate(&file).expect("truncates"));
        assert_eq!(file.metadata().expect("is there").len(), (24 << 20) + 1);
        assert!(truncate(&file).expect("truncates"));
        assert_eq!(
            file.metadata().expect("is there").len(),
            TRUNCATE_STEP_BYTES
        );
        assert!(truncate(&file).expect("is short"));
    }

    #[test]
    fn long_work_is_followed_by_a_pause() {
        let began = Instant::now();
        let mut pacer = Pacer {
            working_since: began - PAUSE_MAX,
        };
        pacer.pause();
        assert!(pacer.working_since >= began + PAUSE_MAX);
    }
}
