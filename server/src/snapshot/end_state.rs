//! Reads the position at which the history in a snapshot file ends, so that a backup or a standby
//! can resume exactly there.

use std::path::Path;

use bytes::Bytes;
use keystead_proto::internal::{CopiedLease, CopiedRow};

use super::file_error::{FileError, FileProblem};
use super::progress::Progress;
use super::source::SourceFile;

/// The state at the end of a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndState {
    /// The position in the log of the member that saved the file.
    pub position: u64,
    /// The store's revision.
    pub revision: i64,
    /// The revision at which the history is compacted; 0 if it never was.
    pub compacted: i64,
    /// The leases.
    pub leases: Vec<CopiedLease>,
    /// Whether authentication is enabled.
    pub auth_enabled: bool,
    /// The revision of users and roles.
    pub auth_revision: u64,
    /// The changes of keys at `revision`, unless a compaction has removed them.
    pub last_rows: Vec<CopiedRow>,
}

/// Reads all rows of a snapshot file. Blocks. The file's digest is not checked.
///
/// # Errors
/// Every [`FileProblem`] except those of the digest.
pub fn read_end_state(path: &Path) -> Result<EndState, FileError> {
    read(path, i64::MAX).map_err(|problem| problem.of(path))
}

/// The store's revision in a snapshot file. Blocks, but reads none of the earlier rows.
///
/// # Errors
/// Those of [`read_end_state`].
pub fn read_revision(path: &Path) -> Result<i64, FileError> {
    let read = || {
        let buckets = SourceFile::open(path, &Progress::default())?.buckets;
        let facts = buckets.facts()?;
        // A compaction up to the last revision may have removed its rows.
        let compacted = facts.scheduled_compaction.max(facts.finished_compaction);
        Ok(buckets.last_revision()?.max(compacted).unwrap_or(1).max(1))
    };
    read().map_err(|problem: FileProblem| problem.of(path))
}

/// The changes of keys at one revision of a snapshot file. `None` if a compaction may have removed
/// some. Blocks.
///
/// # Errors
/// Those of [`read_end_state`].
pub fn rows_at(path: &Path, revision: i64) -> Result<Option<Vec<CopiedRow>>, FileError> {
    let end = read(path, revision).map_err(|problem| problem.of(path))?;
    let rows = (end.revision == revision).then_some(end.last_rows);
    Ok((revision > end.compacted).then(|| rows.unwrap_or_default()))
}

/// Leaves out the rows after the revision `last`.
fn read(path: &Path, last: i64) -> Result<EndState, FileProblem> {
    let buckets = SourceFile::open(path, &Progress::default())?.buckets;
    let facts = buckets.facts()?;
    let compacted = facts.scheduled_compaction.max(facts.finished_compaction);
    let compacted = compacted.unwrap_or(0).max(0);
    // A compaction up to the last revision may have removed its rows.
    let (mut revision, mut last_rows) = (compacted.max(1), Vec::new());
    buckets.rows(|row| {
        if row.revision.main > revision && row.revision.main <= last {
            revision = row.revision.main;
            last_rows.clear();
        }
        // A row without a key only marks the revision of a restore.
        if row.revision.main == revision && !row.key.is_empty() {
            last_rows.push(CopiedRow {
                main: revision,
                sub: row.revision.sub,
                tombstone: row.tombstone,
                key_value: Bytes::copy_from_slice(row.payload),
                ..CopiedRow::default()
            });
        }
        Ok::<_, FileProblem>(())
    })?;
    let leases = facts.tables.leases.iter().map(|(id, lease)| CopiedLease {
        id: *id,
        ttl_secs: lease.ttl_secs,
    });
    Ok(EndState {
        position: facts.applied.0,
        revision,
        compacted,
        leases: leases.collect(),
        auth_enabled: facts.tables.auth_enabled,
        auth_revision: facts.tables.auth_revision,
        last_rows,
    })
}
