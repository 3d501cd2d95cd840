//! Index checkpoints: a sorted copy of the key index in a file, so that a start need not read the whole history.
//!
//! A checkpoint is optional. If anything is wrong with it, the start reads the history instead. It contains the index
//! at a durable revision, its revision for short.
//!
//! Keys may change while the checkpoint is written, so it may contain newer metadata. The rows above its revision
//! correct that when they are replayed. So the file is renamed into place only when every version that the index
//! contained meanwhile is durable. A checkpoint is usable until physical compaction removes a row above its revision.
//! Compaction of a large store therefore begins with a new checkpoint.

use std::fs::{self, File};
use std::io::{BufReader, ErrorKind};
use std::path::Path;

use crate::StorageError;
use crate::checkpoint_state::{Checkpoints, WrittenCheckpoint};
use crate::counters::AtomicCounters;
use crate::durable_state::DurableState;
use crate::env::sync_dir;
use crate::flush::{FlushError, Flusher};
use crate::index::{Checkpoint, Index, read_checkpoint};
use crate::pacing::{CHUNK_BYTES, Pacer};
use crate::store_dir::{INDEX_CHECKPOINT, INDEX_CHECKPOINT_TMP};

const BUFFER_BYTES: usize = 1 << 20;

/// A new checkpoint is due when an eighth of all rows are newer than the last one. A start reads eight keys of a
/// checkpoint in the time of one row. Writing a row to a checkpoint costs a twentieth of its put.
const DUE_SHARE: u64 = 8;

/// The result of writing a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpointed {
    /// The checkpoint's revision.
    pub revision: i64,
    /// Whether the checkpoint is in use. If not, a later flush puts it in place, once the rows written meanwhile are
    /// durable.
    pub in_use: bool,
}

impl Flusher {
    /// Writes a checkpoint of the index at the durable revision. Readers and the writer continue meanwhile.
    ///
    /// # Errors
    /// [`FlushError::Full`] and [`FlushError::Storage`]. The previous checkpoint, if any, is still in use. Unlike after
    /// a failed flush, the member may continue.
    pub fn checkpoint(&mut self) -> Result<Checkpointed, FlushError> {
        let revision = self.durable.revision;
        if self.checkpoints.in_use == revision {
            return Ok(Checkpointed {
                revision,
                in_use: true,
            });
        }
        self.checkpoints.waiting = None;
        self.checkpoints.rows_since = 0;
        let depends_on = self.write_temporary(revision)?;
        self.checkpoints.waiting = Some(WrittenCheckpoint {
            revision,
            depends_on,
        });
        let in_use = self.replace_checkpoint()?;
        AtomicCounters::add(&self.shared.counters.checkpoints, 1);
        Ok(Checkpointed { revision, in_use })
    }

    /// Whether a checkpoint is worth writing now, because a start would have to read many rows.
    ///
    /// # Errors
    /// [`FlushError::Storage`].
    pub fn checkpoint_is_due(&self) -> Result<bool, FlushError> {
        let rows = self.checkpoints.rows_since;
        Ok(rows >= self.shared.options.checkpoint_min_rows
            && rows >= self.env().snapshot()?.rows()? / DUE_SHARE)
    }

    /// Writes the index at `revision`. Returns the newest revision that the index contained meanwhile.
    fn write_temporary(&self, revision: i64) -> Result<i64, StorageError> {
        let file = File::create(self.shared.dir.join(INDEX_CHECKPOINT_TMP))?;
        let mut pacer = Pacer::start();
        let mut checkpoint = Checkpoint::new(revision);
        let mut frames = Vec::new();
        loop {
            let state = self.shared.state.read();
            let more = checkpoint.step(&state.index, &mut frames);
            let newest = state.index.newest();
            drop(state);
            if frames.len() >= CHUNK_BYTES || !more {
                pacer.write_synced(&file, &frames)?;
                frames.clear();
            }
            if !more {
                keystead_platform::sync_all(&file)?;
                return Ok(newest);
            }
        }
    }

    /// Puts the waiting checkpoint in place if all rows that it depends on are durable. Returns whether it did.
    pub(crate) fn replace_checkpoint(&mut self) -> Result<bool, StorageError> {
        let durable = self.durable.revision;
        let Some(waiting) = self
            .checkpoints
            .waiting
            .take_if(|waiting| waiting.depends_on <= durable)
        else {
            return Ok(false);
        };
        let dir = &self.shared.dir;
        fs::rename(dir.join(INDEX_CHECKPOINT_TMP), dir.join(INDEX_CHECKPOINT))?;
        sync_dir(dir)?;
        self.checkpoints.in_use = waiting.revision;
        Ok(true)
    }

    /// Removes the checkpoint files of a store that is about to be replaced.
    pub(crate) fn discard_checkpoints(&mut self) -> Result<(), StorageError> {
        self.checkpoints = Checkpoints::default();
        for file in [INDEX_CHECKPOINT, INDEX_CHECKPOINT_TMP] {
            match fs::remove_file(self.shared.dir.join(file)) {
                Err(error) if error.kind() != ErrorKind::NotFound => return Err(error.into()),
                _ => {}
            }
        }
        sync_dir(&self.shared.dir)
    }

    /// Whether compaction may remove rows up to `revision`. In a large store a checkpoint must cover them first, so
    /// that a later start is fast. On a full disk compaction continues without one, because it frees the space.
    pub(crate) fn checkpoint_covers(&mut self, revision: i64) -> Result<bool, FlushError> {
        let known = &self.checkpoints;
        if known.in_use >= revision || known.no_space_at == Some(revision) {
            return Ok(true);
        }
        if self.env().snapshot()?.rows()? < self.shared.options.checkpoint_min_rows {
            return Ok(true);
        }
        let waits = |waiting: &WrittenCheckpoint| waiting.revision >= revision;
        if !self.checkpoints.waiting.as_ref().is_some_and(waits) {
            match self.checkpoint() {
                Ok(_) => {}
                Err(FlushError::Full) => {
                    self.discard_checkpoints()?;
                    self.checkpoints.no_space_at = Some(revision);
                }
                Err(error) => return Err(error),
            }
        }
        let known = &self.checkpoints;
        Ok(known.in_use >= revision || known.no_space_at == Some(revision))
    }
}

/// Reads the checkpoint in `dir`. Returns the index and the checkpoint's revision, or `None` if the file is missing,
/// damaged or too old.
pub(crate) fn read(dir: &Path, durable: &DurableState) -> Option<(Index, i64)> {
    let file = File::open(dir.join(INDEX_CHECKPOINT)).ok()?;
    let (index, revision) = read_checkpoint(
        &mut BufReader::with_capacity(BUFFER_BYTES, file),
        durable.compacted,
    )
    .ok()?;
    let usable = revision <= durable.revision && revision >= durable.compaction_cursor.main;
    usable.then_some((index, revision))
}
