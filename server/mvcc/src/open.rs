//! Opens a store: finds its LMDB environment, reads its durable state and builds the key index.
//!
//! The index is built from the index checkpoint and the rows after it, or from the whole history. A
//! damaged store is refused with an error that says what to do; opening never repairs or discards
//! data.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::RwLock;

use crate::counters::AtomicCounters;
use crate::hashing::compaction_hash::{HashedRows, KeptHashes};
use crate::index::Index;
use crate::lmdb::durable_state::{DurableError, DurableState, FORMAT};
use crate::lmdb::env::{DATA_FILE, EnvNumber, Environment, sync_dir};
use crate::lmdb::long_read::LongReads;
use crate::lmdb::page_cache::PageCache;
use crate::lmdb::snapshot::Snapshot;
use crate::lmdb::store_dir::{self, Pointer};
use crate::lmdb::truncation;
use crate::recent_rows::RecentRows;
use crate::remedy::REMEDY;
use crate::shared::{Shared, StoreState};
use crate::writing::checkpoint;
use crate::writing::checkpoint_state::Checkpoints;
use crate::writing::flush::Flusher;
use crate::{
    DamagedRow, KeyValueRef, Meta, Options, ReadError, Revision, StorageError, Store, Writer,
};

/// An open store, in one part for each role.
pub struct Opened {
    /// For readers.
    pub store: Store,
    /// For the applier.
    pub writer: Writer,
    /// For the thread that makes rows durable.
    pub flusher: Flusher,
    /// What the caller stored with the last flushed entry. `None` in a new store.
    pub applied: Option<Bytes>,
    /// The log position of the last flushed entry; 0 in a new store. The applier must continue
    /// after it.
    pub position: u64,
}

/// Why a store could not be opened. Nothing was changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory contains other files, or a store without its `CURRENT` file.
    #[error(
        "{0} is not a Keystead store, or a damaged one: it has no file CURRENT. Specify an empty directory, or restore \
         the file: it contains the name of the store's active env- directory"
    )]
    NotAStore(PathBuf),
    /// `CURRENT` names a directory that does not exist.
    #[error("{0} is damaged: it does not refer to an existing directory. {REMEDY}")]
    BrokenPointer(PathBuf),
    /// A newer version of Keystead wrote the store.
    #[error(
        "the store in {dir} has format {found}, this version reads up to {FORMAT}: start a newer version"
    )]
    NewerFormat {
        /// The store.
        dir: PathBuf,
        /// Its format.
        found: u32,
    },
    /// The record of the durable state is damaged.
    #[error("the record of the durable state in {0} is damaged. {REMEDY}")]
    CorruptMeta(PathBuf),
    /// A row of the history is damaged.
    #[error("the store in {dir} is damaged: {damage}")]
    CorruptRow {
        /// The store.
        dir: PathBuf,
        /// Which row.
        damage: DamagedRow,
    },
    /// The files can't be opened or read.
    #[error("the store in {dir} can't be opened: {error}")]
    Storage {
        /// The store.
        dir: PathBuf,
        /// Why.
        error: StorageError,
    },
}

impl Store {
    /// Opens the store in `dir`, or creates an empty one at revision 1.
    ///
    /// The caller must hold the lock of the data directory: a store may be open only once, in one
    /// process.
    ///
    /// # Errors
    /// Every kind of [`OpenError`]. Nothing was changed.
    pub fn open(dir: &Path, options: &Options) -> Result<Opened, OpenError> {
        let failed = |error: StorageError| OpenError::Storage {
            dir: dir.to_owned(),
            error,
        };
        fs::create_dir_all(dir).map_err(|error| failed(error.into()))?;
        let number = match store_dir::read(dir).map_err(failed)? {
            Pointer::At(number) => number,
            Pointer::New => create(dir, options).map_err(failed)?,
            Pointer::Missing => return Err(OpenError::NotAStore(dir.to_owned())),
            Pointer::Broken => return Err(OpenError::BrokenPointer(dir.join("CURRENT"))),
        };
        truncation::check(&dir.join(number.name()).join(DATA_FILE)).map_err(failed)?;
        // The last process may have renamed `CURRENT` and ended before its sync. A power cut must
        // not undo that any more.
        sync_dir(dir).map_err(failed)?;
        store_dir::remove_leftovers(dir, number).map_err(failed)?;
        let env = Arc::new(Environment::open(dir, number, options).map_err(failed)?);
        let snapshot = env.snapshot().map_err(failed)?;
        let durable = read_durable_state(dir, &snapshot)?;
        let built = build_index(Some(dir), &snapshot, &durable).map_err(|error| match error {
            ReadError::Corrupt(damage) => OpenError::CorruptRow {
                dir: dir.to_owned(),
                damage,
            },
            ReadError::Storage(error) => failed(error),
            ReadError::Compacted | ReadError::Future => OpenError::CorruptMeta(dir.to_owned()),
        })?;
        drop(snapshot);
        let opened = assemble(dir, options, env, built, durable);
        opened
            .flusher
            .update_sizes(&opened.flusher.env())
            .map_err(failed)?;
        Ok(opened)
    }

    /// Checks that the small tables have all their entries. A mismatch is only noted: see
    /// [`has_mismatch`](Self::has_mismatch).
    ///
    /// # Errors
    /// [`OpenError::Storage`].
    pub fn check_tables(&self) -> Result<(), OpenError> {
        let snapshot = self.0.state.read().env.snapshot();
        match snapshot.and_then(|it| it.walk_tables(|_, _| Ok(()))) {
            Ok(()) | Err(StorageError::Mismatch(_)) => Ok(()),
            Err(error) => Err(OpenError::Storage {
                dir: self.dir().to_owned(),
                error,
            }),
        }
    }

    /// The directory in which the store was opened.
    pub fn dir(&self) -> &Path {
        &self.0.dir
    }
}

/// Creates the first environment and the `CURRENT` file. `CURRENT` is written under a temporary
/// name first and renamed last. So the next start can tell an interrupted first start from a store
/// that has lost its `CURRENT`.
fn create(dir: &Path, options: &Options) -> Result<EnvNumber, StorageError> {
    let pointer = store_dir::write_temporary(dir, EnvNumber::FIRST)?;
    let first = dir.join(EnvNumber::FIRST.name());
    if first.is_dir() {
        fs::remove_dir_all(&first)?;
    }
    drop(Environment::open(dir, EnvNumber::FIRST, options)?);
    sync_dir(dir)?;
    pointer.commit()?;
    Ok(EnvNumber::FIRST)
}

fn read_durable_state(dir: &Path, snapshot: &Snapshot) -> Result<DurableState, OpenError> {
    let failed = |error: StorageError| OpenError::Storage {
        dir: dir.to_owned(),
        error,
    };
    match snapshot.durable() {
        Ok(Some(durable)) => Ok(durable),
        Ok(None) if snapshot.is_empty().map_err(failed)? => Ok(DurableState::empty()),
        Ok(None) | Err(DurableError::Damaged) => Err(OpenError::CorruptMeta(dir.to_owned())),
        Err(DurableError::Newer(found)) => Err(OpenError::NewerFormat {
            dir: dir.to_owned(),
            found,
        }),
        Err(DurableError::Storage(error)) => Err(failed(error)),
    }
}

/// The index, and how it was built.
pub(crate) struct Built {
    index: Index,
    /// The revision of the checkpoint; 0 if none was used.
    cut: i64,
    /// How many rows of the history were read.
    rows: u64,
}

/// Builds the index from the checkpoint in `dir`, if there is a usable one, and the rows after it.
pub(crate) fn build_index(
    dir: Option<&Path>,
    snapshot: &Snapshot,
    durable: &DurableState,
) -> Result<Built, ReadError> {
    let (mut index, cut) = dir
        .and_then(|dir| checkpoint::read(dir, durable))
        .unwrap_or_else(|| (Index::new(), 0));
    let (mut last, mut rows) = (None, 0);
    let walked = snapshot.walk(
        Revision::new(cut + 1, 0),
        durable.revision,
        |revision, header, payload| {
            let kv = KeyValueRef::decode(payload).map_err(|_| DamagedRow { revision })?;
            let meta = Meta {
                create_revision: kv.create_revision,
                mod_revision: revision,
                version: kv.version,
                lease: kv.lease,
            };
            // The row of a revision bump has no key, and must not count as one.
            let is_live = !header.tombstone && !kv.key.is_empty();
            index.restore(kv.key, revision, is_live.then_some(&meta));
            last = Some(revision.main);
            rows += 1;
            Ok(true)
        },
    );
    walked.or_else(ReadError::unless_mismatch)?;
    // Compaction always keeps a row of the newest revision. A history that ends earlier has lost
    // rows.
    let newest = last.unwrap_or(cut).max(DurableState::empty().revision);
    let lacks_rows = cut == 0 && rows != snapshot.rows()?;
    if newest < durable.revision || lacks_rows {
        return Err(DamagedRow {
            revision: Revision::new(durable.revision, 0),
        }
        .into());
    }
    Ok(Built { index, cut, rows })
}

/// Creates the parts of a store from an open environment and its index.
pub(crate) fn assemble(
    dir: &Path,
    options: &Options,
    env: Arc<Environment>,
    built: Built,
    durable: DurableState,
) -> Opened {
    let Built { index, cut, rows } = built;
    let last_env = env.number();
    let state = StoreState {
        index,
        recent_rows: RecentRows::new(durable.revision + 1, options.recent_rows_bytes),
        queue: Default::default(),
        queued_bytes: 0,
        env,
        published: durable.revision,
        durable: durable.revision,
        compacted: durable.compacted,
    };
    let shared = Arc::new(Shared {
        state: RwLock::new(state),
        dir: dir.to_owned(),
        options: options.clone(),
        counters: AtomicCounters::after_start(rows),
        long_reads: LongReads::default(),
        kept_hashes: KeptHashes::default(),
        page_cache: PageCache::default(),
        total_bytes: 0.into(),
        in_use_bytes: 0.into(),
        stranded_bytes: 0.into(),
    });
    let (applied, position) = (durable.applied.clone(), durable.position);
    let checkpoints = Checkpoints::with(cut, rows);
    Opened {
        store: Store(shared.clone()),
        writer: Writer::new(shared.clone()),
        flusher: Flusher {
            shared,
            durable,
            hashing: None,
            within_target: None,
            hashed_rows: HashedRows::default(),
            checkpoints,
            copying: Weak::new(),
            retired: Vec::new(),
            last_env,
            reserve_is_open: false,
        },
        applied,
        position,
    }
}
