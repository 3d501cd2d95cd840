//! Index checkpoints: a sorted copy of the key index in a file, so that a start need not read the
//! whole history.
//!
//! A checkpoint is optional. If anything is wrong with it, the start reads the history instead. It
//! contains the index at a durable revision, its revision for short.
//!
//! Keys may change while the checkpoint is written, so it may contain newer metadata. The rows
//! above its revision correct that when they are replayed. So the file is renamed into place only
//! when every version that the index contained meanwhile is durable. A checkpoint is usable until
//! physical compaction removes a row above its revision. Compaction of a large store therefore
//! begins with a new checkpoint.
//!
//! Flushes and compaction steps run between the steps of a checkpoint. It then lacks versions that
//! a start would drop anyway, because they are below the durable compaction revision.

use std::fs::{self, File};
use std::io::{BufReader, ErrorKind};
use std::path::Path;

use keystead_atomic_file::{Draft, PRIVATE};

use super::checkpoint_state::{Checkpoints, PartialCheckpoint, WrittenCheckpoint};
use super::flush::Flusher;
use crate::StorageError;
use crate::counters::AtomicCounters;
use crate::flush_error::FlushError;
use crate::index::{Checkpoint, Index, read_checkpoint};
use crate::lmdb::durable_state::DurableState;
use crate::lmdb::env::sync_dir;
use crate::lmdb::store_dir::{INDEX_CHECKPOINT, INDEX_CHECKPOINT_TMP};
use crate::pacing::{CHUNK_BYTES, Pacer};

const BUFFER_BYTES: usize = 1 << 20;

/// A new checkpoint is due when an eighth of all rows are newer than the last one. A start reads
/// eight keys of a checkpoint in the time of one row. Writing a row to a checkpoint costs a
/// twentieth of its put.
const DUE_SHARE: u64 = 8;

/// The result of writing a checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpointed {
    /// The checkpoint's revision.
    pub revision: i64,
    /// Whether the checkpoint is in use. If not, a later flush puts it in place, once the rows
    /// written meanwhile are durable.
    pub in_use: bool,
}

impl Flusher {
    /// Writes a whole checkpoint of the index at the durable revision. Readers and the writer
    /// continue meanwhile.
    ///
    /// # Errors
    /// Those of [`Flusher::checkpoint_step`].
    pub fn checkpoint(&mut self) -> Result<Checkpointed, FlushError> {
        let revision = self.durable.revision;
        let is_old = |writing: &mut PartialCheckpoint| writing.revision < revision;
        self.checkpoints.writing.take_if(is_old);
        self.checkpoint_step()?;
        while self.is_checkpointing() {
            self.checkpoint_step()?;
        }
        let in_use = self.checkpoints.in_use == revision;
        Ok(Checkpointed { revision, in_use })
    }

    /// Writes the next part of a checkpoint, or begins one at the durable revision. A whole
    /// checkpoint of a large index takes seconds, so the caller must flush between the steps.
    ///
    /// # Errors
    /// [`FlushError::Full`] and [`FlushError::Storage`]. The checkpoint is given up. The previous
    /// one is still in use, unless a compaction needs its space. Unlike after a failed flush, the
    /// member may continue.
    pub fn checkpoint_step(&mut self) -> Result<(), FlushError> {
        let written = self.write_step().map_err(FlushError::from);
        let target = self.durable.compacted;
        let is_awaited = target
            > self
                .durable
                .physically_compacted
                .max(self.checkpoints.in_use);
        if is_awaited && matches!(written, Err(FlushError::Full)) {
            self.discard_checkpoints()?;
            self.checkpoints.waived = Some(target);
        }
        written
    }

    /// Whether a checkpoint was begun and needs further steps.
    pub fn is_checkpointing(&self) -> bool {
        self.checkpoints.writing.is_some()
    }

    /// Whether a checkpoint is worth beginning now, because a start would have to read many rows.
    ///
    /// # Errors
    /// [`FlushError::Storage`].
    pub fn checkpoint_is_due(&self) -> Result<bool, FlushError> {
        let rows = self.checkpoints.rows_since;
        // A new checkpoint would overwrite the waiting one.
        Ok(self.checkpoints.waiting.is_none()
            && rows >= self.shared.options.checkpoint_min_rows
            && rows >= self.env().snapshot()?.rows()? / DUE_SHARE)
    }

    fn write_step(&mut self) -> Result<(), StorageError> {
        let mut writing = match self.checkpoints.writing.take() {
            Some(writing) => writing,
            None if self.checkpoints.in_use == self.durable.revision => return Ok(()),
            None => self.begin_checkpoint()?,
        };
        let Some(depends_on) = self.write_frames(&mut writing)? else {
            self.checkpoints.writing = Some(writing);
            return Ok(());
        };
        self.checkpoints.waiting = Some(WrittenCheckpoint {
            revision: writing.revision,
            depends_on,
            staged: writing.draft.sync()?,
        });
        self.replace_checkpoint()?;
        AtomicCounters::add(&self.shared.counters.checkpoints, 1);
        Ok(())
    }

    fn begin_checkpoint(&mut self) -> Result<PartialCheckpoint, StorageError> {
        let revision = self.durable.revision;
        self.checkpoints.waiting = None;
        self.checkpoints.rows_since = 0;
        let [path, target] =
            [INDEX_CHECKPOINT_TMP, INDEX_CHECKPOINT].map(|it| self.shared.dir.join(it));
        Ok(PartialCheckpoint {
            revision,
            frames: Checkpoint::new(revision, &self.shared.options),
            draft: Draft::kept_at(&path, &target, PRIVATE)?,
        })
    }

    /// Writes the frames of one step. After the last one, returns the newest revision that the
    /// index contained meanwhile.
    fn write_frames(&self, writing: &mut PartialCheckpoint) -> Result<Option<i64>, StorageError> {
        let mut left_bytes = self.shared.options.checkpoint_step_bytes.max(1);
        let mut pacer = Pacer::start();
        let mut frames = Vec::new();
        let chunk_bytes = self.shared.options.chunk_size(CHUNK_BYTES);
        while left_bytes > 0 {
            let state = self.shared.state.read();
            let more = writing.frames.step(&state.index, &mut frames);
            let newest = state.index.newest();
            drop(state);
            if frames.len() >= chunk_bytes.min(left_bytes) || !more {
                pacer.write_synced(writing.draft.file(), &frames)?;
                left_bytes = left_bytes.saturating_sub(frames.len());
                frames.clear();
            }
            if !more {
                return Ok(Some(newest));
            }
        }
        Ok(None)
    }

    /// Puts the waiting checkpoint in place if all rows that it depends on are durable.
    pub(crate) fn replace_checkpoint(&mut self) -> Result<(), StorageError> {
        let durable = self.durable.revision;
        let Some(waiting) = self
            .checkpoints
            .waiting
            .take_if(|waiting| waiting.depends_on <= durable)
        else {
            return Ok(());
        };
        match waiting.staged.commit() {
            Ok(()) => self.checkpoints.in_use = waiting.revision,
            // A checkpoint is optional, so the loss of its file must not fail a flush.
            Err(error) if error.kind() == ErrorKind::NotFound => {
                tracing::warn!("the new checkpoint of the index was removed before it was in use");
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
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

    /// Whether compaction may remove rows up to `revision`. In a large store a checkpoint must
    /// cover them first, so that a later start is fast. On a full disk compaction continues without
    /// one, because it frees the space.
    pub(crate) fn checkpoint_covers(&mut self, revision: i64) -> Result<bool, FlushError> {
        if self.checkpoints.admit(revision) {
            return Ok(true);
        }
        if self.env().snapshot()?.rows()? < self.shared.options.checkpoint_min_rows {
            return Ok(true);
        }
        self.checkpoints.awaited.get_or_insert(revision);
        let waits = |waiting: &WrittenCheckpoint| waiting.revision >= revision;
        if !self.checkpoints.waiting.as_ref().is_some_and(waits) {
            match self.checkpoint_step() {
                Ok(()) | Err(FlushError::Full) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(self.checkpoints.admit(revision))
    }
}

/// Reads the checkpoint in `dir`. Returns the index and the checkpoint's revision, or `None` if the
/// file is missing, damaged, too old or too new.
pub(crate) fn read(dir: &Path, durable: &DurableState) -> Option<(Index, i64)> {
    let file = File::open(dir.join(INDEX_CHECKPOINT)).ok()?;
    let (index, revision) = read_checkpoint(
        &mut BufReader::with_capacity(BUFFER_BYTES, file),
        durable.compacted,
        durable.revision,
    )
    .ok()?;
    let usable = revision <= durable.revision && revision >= durable.compaction_cursor.main;
    usable.then_some((index, revision))
}
