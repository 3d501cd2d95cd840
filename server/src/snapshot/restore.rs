//! Restores a member from a snapshot file, or from the database of an etcd member:
//! `keystead snapshot restore`.
//!
//! ```text
//! 1  read the rows: check every page, and find what each row replaced     meanwhile, another thread
//! 2  read the rows again, and write them to a new store                   computes the file's digest
//! 3  if both agree, complete the data directory with one rename
//! ```
//! Memory does not grow with the file. The new cluster gets ids as any other, and its members start
//! with equal data.

use std::fs;
use std::io;
use std::mem;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use bytes::Bytes;
use keystead_bootstrap::{self as bootstrap, Bootstrap, BootstrapError};
use keystead_checksum::crc32c_append;
use keystead_mvcc::{Cut, FlushError, NewStore, Options, Revision, Row, Stamp, TableEntry};
use keystead_proto::etcdserverpb::Member;
use keystead_raft::{LOST_REVISIONS, first_applied_state};
use keystead_state::SnapshotTables;
use keystead_state::timeline::is_fence;
use keystead_storage::data_dir::{DataDir, DataDirError, Incarnation, RestoredDir, has_set_aside};
use sha2::{Digest as _, Sha256};

use super::buckets::{Buckets, Facts, FileRow};
use super::file_error::{FileError, FileProblem};
use super::progress::Progress;
use super::replaced::{Changes, Replaced};
use super::source::SourceFile;
use crate::config::Config;

/// How many bytes of rows one transaction writes. LMDB keeps them in memory until the commit.
const TRANSACTION_BYTES: usize = 8 << 20;
/// How many bytes of rows go to the store at a time, and how many such batches may wait.
const BATCH_BYTES: usize = 1 << 20;
const WAITING_BATCHES: usize = 4;

/// The log position of every restored store. Members with equal data must begin at equal positions,
/// and etcdutl does not keep that of the snapshot. A position of 1 is that of a member that starts
/// without data.
pub(super) const POSITION: u64 = 2;

/// What to restore.
#[derive(Clone, Debug, Default)]
pub struct Restore {
    /// The snapshot file, the database of an etcd member, or its data directory.
    pub file: PathBuf,
    /// Whether to accept a file without a digest, or with a wrong one.
    pub skip_hash_check: bool,
    /// How to increase the revision. All revisions before the new one are then compacted, so that
    /// clients do not take new revisions for those that the lost cluster has given them.
    pub bump: Bump,
    /// Whether the leases can be renewed. That is safe only if no write was made after the
    /// snapshot: the holder of a lease may rely on a key that the file lacks, such as that of a
    /// lock.
    pub keep_leases: bool,
}

/// The increase of the revision in a restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Bump {
    /// The revision and the history stay.
    #[default]
    None,
    /// By this much, as in etcdutl. Two restores of one state then use the same revisions.
    By(u64),
    /// To this revision.
    To(i64),
    /// To this [revision of the clock](super::clock_revision), or far beyond those of the file and its
    /// backup if they have passed it.
    AtLeastTo(i64),
}

impl Bump {
    /// The number of revisions to add to `last`, so that the result exceeds `highest`.
    fn count(self, last: i64, highest: i64) -> Result<u64, RestoreError> {
        let add = |to: i64, count| {
            to.checked_add_unsigned(count)
                .ok_or(RestoreError::Revision(to))
        };
        let revision = match self {
            Self::None => return Ok(0),
            Self::By(count) => add(last, count)?,
            Self::AtLeastTo(revision) if revision <= highest => add(highest, LOST_REVISIONS)?,
            Self::To(revision) | Self::AtLeastTo(revision) => revision,
        };
        match revision > highest {
            true => Ok(revision.abs_diff(last)),
            false => Err(RestoreError::UsedRevision(highest)),
        }
    }
}

/// What a restored member has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Restored {
    /// The revision.
    pub revision: i64,
    /// The number of keys that exist at that revision.
    pub keys: u64,
}

/// Why nothing was restored. No member starts on the data directory.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The file cannot be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// The initial cluster is invalid.
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The directory for the log is not empty, or cannot be created.
    #[error("wal-dir {0} cannot be used: {1}")]
    LogDir(PathBuf, io::Error),
    /// The store cannot be written.
    #[error("the restored data cannot be written: {0}")]
    Store(#[from] FlushError),
    /// The revision would be too large.
    #[error("--bump-revision is too large: the last revision is {0}")]
    Revision(i64),
    /// The requested revision has been used.
    #[error(
        "the new revision is too low: the cluster has reached revision {0}; pass --bump-to-revision with one above that \
         and all lost writes"
    )]
    UsedRevision(i64),
}

/// Restores the member that `config` describes, as if it started a new cluster. Blocks.
///
/// # Errors
/// See [`RestoreError`].
pub fn restore(
    config: &Config,
    what: &Restore,
    progress: &Progress,
) -> Result<Restored, RestoreError> {
    // Only a discovery waits, and a restored member has none.
    let (_never, interrupted) = tokio::sync::watch::channel(false);
    let founding = bootstrap::plan(&config.bootstrap(), &interrupted)?;
    check_log_dir(config)?;
    let in_file = |problem: FileProblem| problem.of(&what.file);
    let source = &SourceFile::open(&what.file, progress).map_err(in_file)?;
    source.check_log().map_err(in_file)?;
    let digest = match what.skip_hash_check {
        true => None,
        false => source.digest().map_err(in_file)?,
    };
    let passes = 2 + u64::from(digest.is_some());
    progress.expect(passes * source.buckets.size_bytes());
    let dir = RestoredDir::begin(&config.data_dir, founding.identity)?;
    let (built, verified) = thread::scope(|scope| {
        let verifying = digest.map(|digest| scope.spawn(move || source.verify(digest)));
        let built = build(source, what, founding, &dir.store());
        let verified = verifying.map_or(Ok(()), |verifying| {
            verifying.join().expect("reading a file does not panic")
        });
        (built, verified)
    });
    // Damage in a page is reported first, because it has a place.
    let (restored, incarnation) = built?;
    verified.map_err(in_file)?;
    dir.finish(POSITION, incarnation)?;
    Ok(restored)
}

/// Checks that the member that `config` describes can be restored, before long work on its file.
/// Changes nothing.
///
/// # Errors
/// Those of [`restore`] that do not concern the file.
pub fn check_member(config: &Config) -> Result<(), RestoreError> {
    let (_never, interrupted) = tokio::sync::watch::channel(false);
    let founding = bootstrap::plan(&config.bootstrap(), &interrupted)?;
    check_log_dir(config)?;
    RestoredDir::begin(&config.data_dir, founding.identity)?;
    Ok(())
}

/// Whether a member has ever had data in `data_dir`, so that a restore which is repeated at each
/// start must leave it alone.
///
/// # Errors
/// The directory cannot be read, or holds something else.
pub fn was_used(data_dir: &Path) -> Result<bool, DataDirError> {
    match DataDir::identity(data_dir) {
        Ok(Some(_)) | Err(DataDirError::Etcd { .. }) => Ok(true),
        Ok(None) => has_set_aside(data_dir),
        Err(DataDirError::Unfinished(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

/// The id and the members of the cluster that a restore with `config` creates.
///
/// # Errors
/// The initial cluster is invalid.
pub fn initial_members(config: &Config) -> Result<(u64, Vec<Member>), RestoreError> {
    let (_never, interrupted) = tokio::sync::watch::channel(false);
    let founding = bootstrap::plan(&config.bootstrap(), &interrupted)?;
    Ok((founding.identity.cluster_id, founding.initial_members))
}

/// Builds the store in `dir`. Returns what it has, and the incarnation that all members with this
/// state get.
pub(super) fn build(
    source: &SourceFile,
    what: &Restore,
    founding: Bootstrap,
    dir: &Path,
) -> Result<(Restored, Incarnation), RestoreError> {
    let read = read_changes(source, dir);
    let (mut facts, replaced) = read.map_err(|problem| problem.of(&what.file))?;
    let options = Options {
        map_bytes: Options::default()
            .map_bytes
            .max(4 * source.buckets.size_bytes()),
        flush_txn_bytes: TRANSACTION_BYTES,
        ..Options::default()
    };
    let keys = replaced.live_keys();
    let mut store = NewStore::begin(dir, options)?;
    // A bump compacts all rows, whether this restore makes it or etcdutl has made it.
    let compacted = match what.bump {
        Bump::None => compacted(&facts),
        _ => i64::MAX,
    };
    let (last, rows_crc) = copy_rows(&source.buckets, replaced, &mut store, compacted, &what.file)?;
    let mut cut = cut(&facts, last, &founding);
    let parent = facts.origin.as_ref().map(|it| (&it.timeline, it.revision));
    let further = SnapshotTables::restore_entries(parent);
    if !what.keep_leases {
        facts.tables.end_leases();
    }
    let in_backup = facts.origin.as_ref().map_or(0, |it| it.highest_revision);
    let bump = what.bump.count(cut.revision, cut.revision.max(in_backup))?;
    store.rows(last_row(&mut cut, last, bump))?;
    // Alarms concern the members of the old cluster, but may be the only warning about a file that
    // was not verified. Those of a promotion say nothing about the data.
    facts
        .tables
        .alarms
        .retain(|it| what.skip_hash_check && !is_fence(it.member_id));
    let revision = cut.revision;
    let restored = Restored { revision, keys };
    facts.tables.members.clear();
    let incarnation = incarnation(
        revision,
        rows_crc,
        facts.tables.entries().iter().chain(&further),
    );
    facts.tables.members = founding.initial_members;
    store.finish(&cut, &[facts.tables.entries(), further].concat())?;
    Ok((restored, incarnation))
}

/// Members that are restored separately form a cluster only if this is equal. It leaves out what
/// may differ between two files with the same state: their pages, and the rows that a compaction
/// may not have removed yet.
fn incarnation<'a>(
    revision: i64,
    rows_crc: u32,
    tables: impl Iterator<Item = &'a TableEntry>,
) -> Incarnation {
    let mut digest = Sha256::new();
    digest.update(revision.to_be_bytes());
    digest.update(rows_crc.to_be_bytes());
    for entry in tables {
        digest.update(&entry.key);
        digest.update(&entry.value);
    }
    let digest = digest.finalize();
    let first = digest.first_chunk().expect("SHA-256 has 32 bytes");
    Incarnation::restored(u64::from_be_bytes(*first))
}

/// As in etcdutl, the directory for the log must be new. The first start creates the log.
fn check_log_dir(config: &Config) -> Result<(), RestoreError> {
    let Some(dir) = &config.wal_dir else {
        return Ok(());
    };
    let error = match fs::read_dir(dir).map(|mut files| files.next().is_some()) {
        Ok(true) => io::ErrorKind::DirectoryNotEmpty.into(),
        Err(error) if error.kind() != io::ErrorKind::NotFound => error,
        _ => return Ok(()),
    };
    Err(RestoreError::LogDir(dir.clone(), error))
}

/// Reads everything but the values, with temporary files in `dir`.
fn read_changes(source: &SourceFile, dir: &Path) -> Result<(Facts, Replaced), FileProblem> {
    let facts = source.buckets.facts()?;
    let mut changes = Changes::new(dir, source.buckets.size_bytes())?;
    source
        .buckets
        .rows(|row| Ok::<_, FileProblem>(changes.add(&row)?))?;
    Ok((facts, changes.resolve(dir)?))
}

/// Copies all rows to the store. Returns the revision of the last one, 0 if there is none, and a
/// checksum of those after `compacted`. One thread reads while this one writes.
fn copy_rows(
    buckets: &Buckets,
    replaced: Replaced,
    store: &mut NewStore,
    compacted: i64,
    path: &Path,
) -> Result<(i64, u32), RestoreError> {
    let (sender, batches) = sync_channel(WAITING_BATCHES);
    thread::scope(|scope| {
        let reading = scope.spawn(move || send_rows(buckets, replaced, &sender));
        let (mut last, mut crc) = (0, 0);
        // If the store fails, the dropped receiver ends the other thread.
        for batch in batches {
            last = batch.last().map_or(last, |row: &Row| row.revision.main);
            let kept = batch.iter().filter(|row| row.revision.main > compacted);
            crc = kept.fold(crc, |crc, row| crc32c_append(crc, &row.payload));
            store.rows(batch)?;
        }
        let read = reading.join().expect("reading a file does not panic");
        read.map_err(|problem| problem.of(path))?;
        Ok((last, crc))
    })
}

fn send_rows(
    buckets: &Buckets,
    mut replaced: Replaced,
    batches: &SyncSender<Vec<Row>>,
) -> Result<(), FileProblem> {
    let mut batch = Batch::default();
    let closed = |_| io::Error::from(io::ErrorKind::BrokenPipe);
    buckets.stamped_rows(|row, stamp| {
        // The row of a forced promotion has no key but a payload. It replaces nothing, as in the
        // cluster that wrote it.
        let is_bump = row.key.is_empty() && !row.payload.is_empty();
        batch.add(&row, replaced.by(&row)?.filter(|_| !is_bump), stamp);
        if batch.payloads.len() >= BATCH_BYTES {
            batches.send(batch.take()).map_err(closed)?;
        }
        Ok::<_, FileProblem>(())
    })?;
    Ok(batches.send(batch.take()).map_err(closed)?)
}

/// Collects rows. Their payloads share one buffer, because an allocation for each would take longer
/// than copying it.
#[derive(Default)]
struct Batch {
    rows: Vec<Row>,
    lengths: Vec<usize>,
    payloads: Vec<u8>,
}

impl Batch {
    fn add(&mut self, row: &FileRow, previous: Option<Revision>, stamp: Stamp) {
        self.rows.push(Row {
            revision: row.revision,
            previous,
            tombstone: row.tombstone,
            payload: Bytes::new(),
            stamp,
        });
        self.lengths.push(row.payload.len());
        self.payloads.extend_from_slice(row.payload);
    }

    /// Returns the rows with their payloads, and becomes empty.
    fn take(&mut self) -> Vec<Row> {
        let next = Vec::with_capacity(self.payloads.capacity());
        let mut payloads = Bytes::from(mem::replace(&mut self.payloads, next));
        for (row, length) in self.rows.iter_mut().zip(self.lengths.drain(..)) {
            row.payload = payloads.split_to(length);
        }
        mem::take(&mut self.rows)
    }
}

/// The state of the new store before its revision is bumped.
fn cut(facts: &Facts, last: i64, founding: &Bootstrap) -> Cut {
    let physically_compacted = facts.finished_compaction.unwrap_or(-1);
    let compacted = compacted(facts);
    Cut {
        // A compaction up to the last revision may have removed its row.
        revision: last.max(compacted).max(1),
        compacted,
        physically_compacted,
        position: POSITION,
        applied: Some(first_applied_state(&founding.initial_members, POSITION)),
    }
}

/// The revision of the file's last compaction, or -1.
fn compacted(facts: &Facts) -> i64 {
    facts
        .scheduled_compaction
        .max(facts.finished_compaction)
        .unwrap_or(-1)
}

/// The row that a store needs at its newest revision, if the file has none there. It has no key, so
/// no request finds it.
fn last_row(cut: &mut Cut, last: i64, bump: u64) -> Option<Row> {
    if bump > 0 {
        cut.revision = cut.revision.saturating_add_unsigned(bump);
        cut.compacted = cut.revision;
    }
    (last < cut.revision && cut.revision > 1).then(|| Row {
        revision: Revision::new(cut.revision, 0),
        previous: None,
        // etcdutl writes no tombstone after a bump, and hashes include the row.
        tombstone: bump == 0,
        payload: Bytes::new(),
        stamp: Stamp::default(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bump_passes_every_revision_that_is_known_to_be_used() {
        let (last, highest) = (10, 50);
        for (bump, count) in [
            (Bump::None, Some(0)),
            (Bump::By(40), None),
            (Bump::By(41), Some(41)),
            (Bump::By(u64::MAX), None),
            (Bump::To(50), None),
            (Bump::To(51), Some(41)),
            (Bump::AtLeastTo(50), Some(40 + LOST_REVISIONS)),
            (Bump::AtLeastTo(60), Some(50)),
        ] {
            assert_eq!(bump.count(last, highest).ok(), count, "{bump:?}");
        }
    }
}
