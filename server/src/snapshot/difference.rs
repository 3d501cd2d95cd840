//! Reads from a snapshot file what a standby's store lacks. `keystead_state::load` decides what
//! that is.

use std::path::Path;

use keystead_proto::internal::{Copy as CopyRecord, SourceFacts};
use keystead_state::Reader;
use keystead_state::load::{Comparison, Copies, LoadError, SourceRow};
use tokio::sync::mpsc;

use super::bolt::Damage;
use super::buckets::FileRow;
use super::file_error::FileProblem;
use super::progress::Progress;
use super::source::SourceFile;

/// A file whose history continues that of a store.
pub(crate) struct Difference {
    source: SourceFile,
    copies: Copies,
}

/// Why a file cannot be loaded.
pub(crate) enum DifferenceError {
    File(FileProblem),
    Load(LoadError),
    /// The receiver of the copies is gone.
    Abandoned,
}

impl From<FileProblem> for DifferenceError {
    fn from(problem: FileProblem) -> Self {
        Self::File(problem)
    }
}

impl From<Damage> for DifferenceError {
    fn from(damage: Damage) -> Self {
        Self::File(damage.into())
    }
}

impl Difference {
    /// Reads the whole file and compares it with the store. The caller must have checked the file's
    /// digest.
    pub(crate) fn of(file: &Path, reader: Reader) -> Result<Self, DifferenceError> {
        let source = SourceFile::open(file, &Progress::default())?;
        let facts = source.buckets.facts()?;
        let compacted = facts.scheduled_compaction.max(facts.finished_compaction);
        let mut comparison = Comparison::new(reader, compacted.unwrap_or(-1));
        let compare = |row: FileRow| {
            comparison
                .row(source_row(&row, &[]))
                .map_err(DifferenceError::Load)
        };
        source.buckets.rows(compare)?;
        let copies = comparison
            .finish(&facts.tables)
            .map_err(DifferenceError::Load)?;
        Ok(Self { source, copies })
    }

    /// See [`Copies::skips_revisions`].
    pub(crate) fn skips_revisions(&self) -> bool {
        self.copies.skips_revisions()
    }

    /// See [`Copies::facts`].
    pub(crate) fn facts(&mut self) -> Vec<SourceFacts> {
        self.copies.facts()
    }

    /// Whether the file has the times and authors of its revisions.
    pub(crate) fn has_stamps(&self) -> bool {
        self.source.buckets.has_stamps()
    }

    /// Reads the file again, and sends all copies but the last, which it returns.
    pub(crate) fn send(
        mut self,
        copies: &mpsc::Sender<CopyRecord>,
    ) -> Result<CopyRecord, DifferenceError> {
        let send = |copy| {
            copies
                .blocking_send(copy)
                .map_err(|_| DifferenceError::Abandoned)
        };
        self.copies.first().into_iter().try_for_each(send)?;
        let buckets = &self.source.buckets;
        buckets.stamped_rows(|row, stamp| {
            let full = self.copies.row(source_row(&row, &stamp));
            full.map_or(Ok(()), send)
        })?;
        Ok(self.copies.last())
    }
}

fn source_row<'a>(row: &FileRow<'a>, stamp: &'a [u8]) -> SourceRow<'a> {
    SourceRow {
        revision: row.revision,
        tombstone: row.tombstone,
        payload: row.payload,
        stamp,
    }
}
