//! What the flusher remembers about index checkpoints between two calls.

use keystead_atomic_file::{Draft, Staged};

use crate::index::Checkpoint;

/// The checkpoint in use, and the next one, which is being written or waits to replace it.
#[derive(Default)]
pub(crate) struct Checkpoints {
    /// The revision of the checkpoint in use; 0 for none.
    pub in_use: i64,
    pub writing: Option<PartialCheckpoint>,
    pub waiting: Option<WrittenCheckpoint>,
    /// About how many rows are newer than the last checkpoint that was begun.
    pub rows_since: u64,
    /// The compaction revision at the time when compaction began to wait for a checkpoint.
    pub awaited: Option<i64>,
    /// The compaction revision that continues without a checkpoint, because the disk was full or
    /// the checkpoint came too late.
    pub waived: Option<i64>,
}

impl Checkpoints {
    /// The state after a start that used the checkpoint of `revision` (0 for none) and read
    /// `rows_since` newer rows.
    pub(crate) fn with(revision: i64, rows_since: u64) -> Self {
        Self {
            in_use: revision,
            rows_since,
            ..Self::default()
        }
    }

    /// Whether compaction may remove rows up to `revision` without waiting for another checkpoint.
    /// It waits for one at most, because newer compactions may arrive faster than checkpoints are
    /// written.
    pub(crate) fn admit(&mut self, revision: i64) -> bool {
        let in_use = self.in_use;
        if self.awaited.take_if(|awaited| *awaited <= in_use).is_some() {
            self.waived = Some(revision);
            // The index will forget versions that an older checkpoint still has to write.
            self.writing.take_if(|writing| writing.revision < revision);
        }
        in_use >= revision || self.waived == Some(revision)
    }

    /// Counts the rows of a flush.
    pub(crate) fn add_rows(&mut self, rows: u64) {
        self.rows_since += rows;
    }
}

/// A checkpoint that needs further steps.
pub(crate) struct PartialCheckpoint {
    pub revision: i64,
    pub frames: Checkpoint,
    pub draft: Draft,
}

/// A written checkpoint that is not in use yet.
pub(crate) struct WrittenCheckpoint {
    pub revision: i64,
    /// The revision that must be durable before the checkpoint may be used.
    pub depends_on: i64,
    pub staged: Staged,
}
