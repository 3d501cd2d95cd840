//! The LMDB environment: one directory with the history, the small tables and the durable state.
//!
//! The flusher writes it; readers open short transactions on it. Every commit is synced, except
//! while a new store is filled. LMDB's flag WRITEMAP must not be set, nor NOSYNC for a store in
//! use: with them a crash can corrupt the data without notice.

#![allow(unsafe_code, reason = "LMDB's memory map")]

use std::fmt::Display;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use heed::{CommitOrAbort, EnvFlags, EnvOpenOptions, FlagSetMode, WithoutTls};
use keystead_atomic_file::PRIVATE;
use keystead_checksum::{crc32c, crc32c_append};
use keystead_platform as platform;

use crate::pacing;
use crate::{DamagedRow, Options, ReadError, Revision, StorageError};

type Database = heed::Database<'static, heed::types::Bytes, heed::types::Bytes>;

const ENV_PREFIX: &str = "env-";
/// LMDB's name for the data file.
pub(crate) const DATA_FILE: &str = "data.mdb";
/// LMDB's table of readers. Each reader has a slot of one cache line, after a header with the
/// locks.
const READER_TABLE_FILE: &str = "lock.mdb";
const READER_SLOT_BYTES: u64 = 64;
const READER_TABLE_HEADER_BYTES: u64 = 1024;
pub(super) const HISTORY: &str = "history";
pub(super) const DURABLE_KEY: &[u8] = b"durable";

/// Allocates disk space for LMDB's table of readers. LMDB writes it through a memory map, where a
/// full disk would kill the process with SIGBUS.
fn preallocate_reader_table(dir: &Path, max_readers: u32) -> Result<(), StorageError> {
    let table = fs::File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(PRIVATE)
        .open(dir.join(READER_TABLE_FILE))?;
    let bytes = READER_SLOT_BYTES * u64::from(max_readers) + READER_TABLE_HEADER_BYTES;
    match platform::allocate(&table, bytes) {
        Err(error) if error.kind() != io::ErrorKind::Unsupported => Err(error.into()),
        _ => Ok(()),
    }
}

/// The number of an LMDB environment. It gives the name of its directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EnvNumber(pub u64);

impl EnvNumber {
    /// The first environment of a store.
    pub(crate) const FIRST: EnvNumber = EnvNumber(1);

    /// The name of the environment's directory.
    pub(crate) fn name(self) -> String {
        format!("{ENV_PREFIX}{:08}", self.0)
    }

    /// The number that a directory's name contains, if it is the name of an environment.
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let number = Self(name.strip_prefix(ENV_PREFIX)?.parse().ok()?);
        (number.name() == name).then_some(number)
    }

    pub(crate) fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// An open environment. A retired environment removes its directory when its last user drops it.
pub(crate) struct Environment {
    pub(super) env: heed::Env<WithoutTls>,
    pub(super) history: Database,
    pub(super) tables: Database,
    pub(super) meta: Database,
    /// LMDB's unnamed database, which describes the others.
    pub(super) catalog: Database,
    /// The data file, only for reading ahead.
    pub(super) file: File,
    /// Every transaction begins by reading LMDB's two meta pages, while its thread holds the
    /// store's lock. If one came from the disk, the writer would wait too, and all readers behind
    /// it. `None` if the process may not lock memory.
    _meta_pages: Option<platform::LockedPages>,
    dir: PathBuf,
    number: EnvNumber,
    /// The size of the file's pages, which depends on the machine that created it. A change of one
    /// entry may write a whole page.
    pub(super) page_bytes: u64,
    retired: AtomicBool,
    /// How many reads have found damage.
    damaged_reads: AtomicU64,
}

impl Environment {
    /// Opens environment `number` of the store in `store_dir`. Creates what is missing.
    pub(crate) fn open(
        store_dir: &Path,
        number: EnvNumber,
        options: &Options,
    ) -> Result<Self, StorageError> {
        let dir = store_dir.join(number.name());
        fs::create_dir_all(&dir)?;
        preallocate_reader_table(&dir, options.max_readers)?;
        let mut open = EnvOpenOptions::new().read_txn_without_tls();
        open.map_size(options.map_size())
            .max_readers(options.max_readers)
            .max_dbs(3);
        // NO_MEM_INIT must not be set: with it, freed memory, passwords included, could reach the
        // unused parts of pages on the disk.
        //
        // SAFETY: NO_READ_AHEAD weakens none of LMDB's guarantees. Only this process opens the
        // file, because the caller holds the lock of the data directory, and heed refuses a second
        // handle.
        let env = unsafe { open.flags(EnvFlags::NO_READ_AHEAD).open(&dir) };
        let env = env.map_err(|error| match error {
            heed::Error::Io(error) if error.kind() == io::ErrorKind::OutOfMemory => {
                StorageError::AddressSpace(options.map_bytes)
            }
            other => other.into(),
        })?;
        let txn = env.write_txn()?;
        let (history, tables, meta, catalog) = env
            .create_databases_and_commit(txn, |opener, txn| {
                let history = opener.create_database(txn, Some(HISTORY))?;
                let tables = opener.create_database(txn, Some("tables"))?;
                let meta = opener.create_database(txn, Some("meta"))?;
                let catalog = opener.create_database(txn, None)?;
                let databases = (history, tables, meta, catalog);
                Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(databases))
            })?
            .commit()
            .expect("the closure always commits");
        // LMDB syncs the file's content, but not its name in the directory.
        sync_dir(&dir)?;
        let page_bytes: u64 = meta.stat(&*env.read_txn()?)?.page_size.into();
        let file = env.try_clone_inner_file()?;
        Ok(Self {
            _meta_pages: platform::LockedPages::new(&file, 2 * page_bytes as usize).ok(),
            file,
            catalog,
            env,
            history,
            tables,
            meta,
            dir,
            number,
            page_bytes,
            retired: AtomicBool::new(false),
            damaged_reads: AtomicU64::new(0),
        })
    }

    /// Stops syncing commits, until [`sync`](Self::sync). Only for an environment that `CURRENT`
    /// does not name yet, because a crash may corrupt it.
    pub(crate) fn defer_syncs(&self) -> Result<(), StorageError> {
        // SAFETY: no other thread uses this new environment yet. The flag may change while it is
        // open.
        let deferred = unsafe { self.env.set_flags(EnvFlags::NO_SYNC, FlagSetMode::Enable) };
        deferred.map_err(StorageError::from)
    }

    /// Syncs all commits.
    pub(crate) fn sync(&self) -> Result<(), StorageError> {
        Ok(self.env.force_sync()?)
    }

    /// LMDB syncs the pages of a commit, and then writes the page that points to them with
    /// `O_DSYNC`. Where that write is not durable, this syncs it, because the log may be purged
    /// next. It does nothing while syncs are deferred.
    pub(super) fn sync_commit(&self) -> Result<(), StorageError> {
        if platform::SYNCHRONOUS_WRITES_ARE_DURABLE
            || self.env.get_flags()? & EnvFlags::NO_SYNC.bits() != 0
        {
            return Ok(());
        }
        self.sync()
    }

    /// Checks the checksum of a table entry and returns its value.
    pub(super) fn checked_value<'v>(
        &self,
        key: &[u8],
        stored: &'v [u8],
    ) -> Result<&'v [u8], StorageError> {
        match stored.split_first_chunk() {
            Some((crc, value)) if u32::from_be_bytes(*crc) == table_checksum(key, value) => {
                Ok(value)
            }
            _ => Err(self.count_damage(StorageError::DamagedTable {
                dir: self.dir.clone(),
                table: key.first().copied().unwrap_or(0),
            })),
        }
    }

    /// Converts an error of LMDB, and counts it if it means damage.
    pub(super) fn error(&self, error: heed::Error) -> StorageError {
        match error.into() {
            damage @ StorageError::DamagedPage(_) => self.count_damage(damage),
            other => other,
        }
    }

    /// Like [`error`](Self::error), for an access to a row. A damaged page is then the same as a
    /// wrong checksum.
    pub(super) fn row_error(&self, error: heed::Error, revision: Revision) -> ReadError {
        match self.error(error) {
            StorageError::DamagedPage(_) => DamagedRow { revision }.into(),
            other => other.into(),
        }
    }

    /// The member raises the alarm CORRUPT when the count rises. Repeated damage is logged less and
    /// less often.
    pub(super) fn count_damage<E: Display>(&self, error: E) -> E {
        let count = self.damaged_reads.fetch_add(1, Ordering::Relaxed) + 1;
        if count.is_power_of_two() {
            let file = self.dir.join(DATA_FILE);
            tracing::error!(%error, file = %file.display(), count, "the store is damaged");
        }
        error
    }

    /// The environment's directory.
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// The environment's number.
    pub(crate) fn number(&self) -> EnvNumber {
        self.number
    }

    /// How many reads have found damage.
    pub(crate) fn damaged_reads(&self) -> u64 {
        self.damaged_reads.load(Ordering::Relaxed)
    }

    /// Lets the last user remove the directory.
    pub(crate) fn retire(&self) {
        self.retired.store(true, Ordering::Release);
    }

    /// True unless this is the store's active environment.
    pub(crate) fn is_retired(&self) -> bool {
        self.retired.load(Ordering::Acquire)
    }

    /// Keeps the directory, because `CURRENT` may name it.
    pub(crate) fn keep(&self) {
        self.retired.store(false, Ordering::Release);
    }

    /// Frees part of the disk space of a retired environment without readers. Returns true when the
    /// environment may be dropped, which removes the rest.
    pub(crate) fn free_space(&self) -> bool {
        free_space(&self.dir)
    }

    /// The size of the data file; 0 if the system does not tell it.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.file.metadata().map_or(0, |file| file.len())
    }

    /// The size of the data file and of its used pages, in bytes.
    pub(crate) fn sizes(self: &Arc<Self>) -> Result<(u64, u64), StorageError> {
        let txn = self.env.read_txn()?;
        let mut pages = 0;
        for database in [self.history, self.tables, self.meta] {
            let stat = database.stat(&txn)?;
            pages += stat.branch_pages + stat.leaf_pages + stat.overflow_pages;
        }
        let in_use = pages as u64 * self.page_bytes;
        Ok((self.env.real_disk_size()?, in_use))
    }
}

/// Removes an environment that is not open and that `CURRENT` does not name.
pub(crate) fn remove(store_dir: &Path, number: EnvNumber) {
    let dir = store_dir.join(number.name());
    while !free_space(&dir) {}
    // If this fails, the next start removes the directory.
    let _ = fs::remove_dir_all(&dir);
}

/// Frees part of the data file in `dir`. Returns true when the rest may be removed at once.
fn free_space(dir: &Path) -> bool {
    let file = File::options().write(true).open(dir.join(DATA_FILE));
    // A file that can't be truncated is removed at once.
    file.and_then(|file| pacing::truncate(&file))
        .unwrap_or(true)
}

/// LMDB's pages have no checksum, so each table entry has one.
pub(super) fn table_checksum(key: &[u8], value: &[u8]) -> u32 {
    crc32c_append(crc32c(key), value)
}

impl Drop for Environment {
    fn drop(&mut self) {
        if self.is_retired() {
            // If this fails, the next start removes the directory.
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

/// Syncs a directory, which makes the names in it durable.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), StorageError> {
    Ok(platform::sync_dir(dir)?)
}
