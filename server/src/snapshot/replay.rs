//! Applies a source's records to a snapshot file without a member, and saves the result as another
//! snapshot file. The restore of a continuous backup does this, and then restores that file as any
//! other.
//!
//! The store cannot undo a record. A record that turns out to pass the wanted revision is therefore
//! applied, but never flushed, and only what was flushed is saved.

use std::io;
use std::path::Path;

use bytes::Bytes;
use keystead_bootstrap as bootstrap;
use keystead_mvcc::{FlushError, Flusher, HashKv, Options, Query, Read, ReadError, Store};
use keystead_proto::internal::{Copy as Copied, Record, RecordKind};
use keystead_proto::mvccpb::KeyValue;
use keystead_state::{Fatal, Format, Limits, Refusal, Requests, SnapshotTables, State};
use prost::Message;
use tempfile::TempDir;

use super::buckets::Origin;
use super::progress::Progress;
use super::restore::{POSITION, Restore, RestoreError, Restored, build};
use super::save::{Snapshot, Stamps, file_tables};
use super::source::SourceFile;
use crate::config::{Config, REPORTED_VERSION};

/// How many bytes of changes wait in memory for a flush.
const UNFLUSHED_BYTES: u64 = 16 << 20;
/// Compacted rows are removed when the store has doubled and grown by this much, because each
/// removal reads all rows.
const GROWTH_BYTES: u64 = 64 << 20;
/// How many bytes to write to the file at a time.
const WRITE_BYTES: usize = 1 << 20;

/// A temporary store with the data of a snapshot file and of the records that were applied since.
pub struct Replay {
    state: State,
    store: Store,
    flusher: Flusher,
    /// The position of the last entry that counts, and the revision after it.
    position: u64,
    revision: i64,
    keys: u64,
    /// Whether a record has passed the wanted revision.
    is_closed: bool,
    /// The size of the store after the last removal of compacted rows.
    compacted_bytes: u64,
    _dir: TempDir,
}

/// Everything that clients can read, for comparing two stores.
#[derive(Clone, Debug, PartialEq)]
pub struct Contents {
    /// The result of HashKV for the newest revision.
    pub hash: HashKv,
    /// Leases, alarms, users and roles. The members are those of a default cluster.
    pub tables: SnapshotTables,
}

/// Why a replay failed. It cannot continue.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    /// The snapshot file cannot be loaded.
    #[error(transparent)]
    Load(#[from] RestoreError),
    /// A newer release has written the records.
    #[error("it has format {0}, and this release understands formats up to {newest}", newest = Format::NEWEST)]
    Newer(u32),
    /// A record cannot be applied.
    #[error(transparent)]
    Record(#[from] Fatal),
    /// Copied changes cannot be decoded.
    #[error("a record of kind COPY can't be decoded: {0}")]
    Undecodable(#[from] prost::DecodeError),
    /// Copied changes do not fit the store.
    #[error("its changes do not fit the earlier ones: {0}")]
    Refused(Refusal),
    /// The temporary store or a file cannot be written or read.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<FlushError> for ReplayError {
    fn from(error: FlushError) -> Self {
        io::Error::other(error).into()
    }
}

impl From<ReadError> for ReplayError {
    fn from(error: ReadError) -> Self {
        io::Error::other(error).into()
    }
}

impl Replay {
    /// Checks a snapshot file, and loads it into a new directory in `scratch`. Dropping the replay
    /// removes that.
    ///
    /// # Errors
    /// [`ReplayError::Load`] and [`ReplayError::Io`].
    pub fn open(file: &Path, scratch: &Path) -> Result<Self, ReplayError> {
        let dir = tempfile::tempdir_in(scratch)?;
        let loaded = load(file, dir.path())?;
        let options = Options {
            map_bytes: Options::map_for_quota(None),
            recent_rows_bytes: 0,
            // The store is never opened again.
            checkpoint_min_rows: u64::MAX,
            ..Options::default()
        };
        let opened = Store::open(dir.path(), &options).map_err(io::Error::other)?;
        let state = State::open(opened.store.clone(), opened.writer, Limits::default());
        Ok(Self {
            state: state.map_err(io::Error::other)?.0,
            compacted_bytes: opened.store.sizes().in_use_bytes,
            store: opened.store,
            flusher: opened.flusher,
            position: POSITION,
            revision: loaded.revision,
            keys: loaded.keys,
            is_closed: false,
            _dir: dir,
        })
    }

    /// The revision after the records that were applied.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Applies records of the given format, up to the first change that would pass the revision
    /// `last`. Returns false if there is such a change; if it was a request, later calls apply
    /// nothing. Copied revisions that the store has already are left out.
    ///
    /// # Errors
    /// Every [`ReplayError`] but `Load`.
    pub fn apply(
        &mut self,
        records: &[Record],
        format: u32,
        last: i64,
    ) -> Result<bool, ReplayError> {
        if Format::numbered(format) > Format::NEWEST {
            return Err(ReplayError::Newer(format));
        }
        let format = Format::numbered(format);
        for record in records {
            let is_whole = match record.kind() {
                _ if self.is_closed => false,
                RecordKind::Copy => self.apply_copy(record, format, last)?,
                _ => {
                    // If it is refused, so it was by the source.
                    self.apply_record(record, format, last)?;
                    !self.is_closed
                }
            };
            if !is_whole {
                return Ok(false);
            }
        }
        let sizes = self.store.sizes();
        if sizes.unflushed_bytes > UNFLUSHED_BYTES {
            self.flusher.flush(self.position)?;
        }
        if sizes.in_use_bytes > 2 * self.compacted_bytes + GROWTH_BYTES {
            self.settle()?;
        }
        Ok(true)
    }

    /// One copy may contain several revisions. What it says about ended leases and compaction holds
    /// after the last one. Returns false if it has revisions after `last`.
    fn apply_copy(
        &mut self,
        record: &Record,
        format: Format,
        last: i64,
    ) -> Result<bool, ReplayError> {
        let mut copy = Copied::decode(record.payload.clone())?;
        let passes = copy.rows.last().is_some_and(|row| row.main > last);
        copy.rows
            .retain(|row| row.main > self.revision && row.main <= last);
        if passes {
            copy = Copied {
                leases: copy.leases,
                rows: copy.rows,
                ..Copied::default()
            };
        }
        let record = Record {
            payload: copy.encode_to_vec().into(),
            ..record.clone()
        };
        let refusal = self.apply_record(&record, format, last)?;
        refusal.map_or(Ok(!passes), |refusal| Err(ReplayError::Refused(refusal)))
    }

    /// Applies a record as an entry of its own. Returns its refusal, if any.
    fn apply_record(
        &mut self,
        record: &Record,
        format: Format,
        last: i64,
    ) -> Result<Option<Refusal>, ReplayError> {
        let requests = Requests::read(std::slice::from_ref(record))?.in_format(format);
        let position = self.position + 1;
        let mut applied = self.state.apply(position, Bytes::new(), requests)?;
        if applied.sealed.last > last {
            self.is_closed = true;
        } else {
            self.position = position;
            self.revision = applied.sealed.last;
            self.keys = self.store.sizes().keys;
        }
        Ok(applied.outcomes.pop().and_then(Result::err))
    }

    /// Flushes, and removes the compacted rows. Equal records then leave equal rows.
    fn settle(&mut self) -> Result<(), ReplayError> {
        self.flusher.flush(self.position)?;
        while !self.flusher.compact_step()?.done {}
        self.compacted_bytes = self.store.sizes().in_use_bytes;
        Ok(())
    }

    /// The first `limit` keys of a range, in etcd's convention.
    ///
    /// # Errors
    /// [`ReplayError::Io`].
    pub fn keys(&self, key: &[u8], end: &[u8], limit: usize) -> Result<Vec<KeyValue>, ReplayError> {
        let page = self.store.read(&Query {
            key,
            end,
            revision: self.revision,
            limit,
            count_only: false,
        })?;
        let keys = page.rows.into_iter().map(|it| KeyValue::decode(it.payload));
        Ok(keys.collect::<Result<_, _>>().map_err(io::Error::other)?)
    }

    /// Reads the whole store.
    ///
    /// # Errors
    /// [`ReplayError::Io`].
    pub fn contents(&mut self) -> Result<Contents, ReplayError> {
        self.flusher.flush(self.position)?;
        let mut tables = file_tables(&self.store.export()?)?;
        // Snapshots of releases before 0.6.0 lack these marks, and one chain may have both kinds.
        tables.ending_leases.clear();
        // For the revision of a compaction, a store may respond with the hash from before it.
        let is_newest = self.store.current() == self.revision;
        let revision = if is_newest { 0 } else { self.revision };
        Ok(Contents {
            hash: self.store.hash_kv(revision)?,
            tables,
        })
    }

    /// Writes a snapshot file with its digest to `out`.
    ///
    /// # Errors
    /// [`ReplayError::Io`].
    pub fn save(
        mut self,
        origin: Origin,
        out: &mut impl io::Write,
    ) -> Result<Restored, ReplayError> {
        self.settle()?;
        let snapshot = Snapshot::take(
            || self.store.export(),
            1,
            i64::MAX,
            REPORTED_VERSION,
            Stamps::With,
            Some(origin),
            || true,
        )?;
        snapshot.write(io::BufWriter::with_capacity(WRITE_BYTES, out))?;
        let (revision, keys) = (self.revision, self.keys);
        Ok(Restored { revision, keys })
    }
}

/// Builds the store of a default member in `dir`.
fn load(file: &Path, dir: &Path) -> Result<Restored, RestoreError> {
    let (_never, interrupted) = tokio::sync::watch::channel(false);
    let founding = bootstrap::plan(&Config::default().bootstrap(), &interrupted)?;
    let checked = SourceFile::open(file, &Progress::default()).and_then(|source| {
        let digest = source.digest()?;
        digest.map_or(Ok(()), |digest| source.verify(digest))?;
        Ok(source)
    });
    let what = Restore {
        file: file.to_owned(),
        keep_leases: true,
        ..Restore::default()
    };
    let source = checked.map_err(|problem| problem.of(file))?;
    Ok(build(&source, &what, founding, dir)?.0)
}
