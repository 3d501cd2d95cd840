//! The LMDB environment: one directory with the history, the small tables and the durable state.
//!
//! The flusher writes it; readers open short transactions on it. Every commit is synced, except
//! while a new store is filled. LMDB's flag WRITEMAP must not be set, nor NOSYNC for a store in
//! use: with them a crash can corrupt the data without notice.

#![allow(unsafe_code, reason = "LMDB's memory map")]

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::ops::Bound;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use bytes::Bytes;
use heed::{
    CommitOrAbort, EnvFlags, EnvOpenOptions, FlagSetMode, PutFlags, ReservedSpace, RoTxn, RwTxn,
    WithoutTls,
};
use keystead_atomic_file::PRIVATE;
use keystead_checksum::{crc32c, crc32c_append};
use keystead_platform as platform;

use super::durable_state::{DurableError, DurableState};
use super::page_tree::PageTree;
use super::read_ahead::ScanAhead;
use crate::pacing;
use crate::row::{self, Header};
use crate::storage_error::is_full;
use crate::{DamagedRow, Options, ReadError, Revision, Row, StorageError, Table};

type Database = heed::Database<'static, heed::types::Bytes, heed::types::Bytes>;

const ENV_PREFIX: &str = "env-";
/// LMDB's name for the data file.
pub(crate) const DATA_FILE: &str = "data.mdb";
/// A temporary file that tests whether there is free space.
const PROBE_FILE: &str = "room";
/// What a commit writes beside its rows: branch pages and the list of free pages.
const COMMIT_OVERHEAD_PAGES: u64 = 256;
/// LMDB's table of readers. Each reader has a slot of one cache line, after a header with the
/// locks.
const READER_TABLE_FILE: &str = "lock.mdb";
const READER_SLOT_BYTES: u64 = 64;
const READER_TABLE_HEADER_BYTES: u64 = 1024;
const HISTORY: &str = "history";
const DURABLE_KEY: &[u8] = b"durable";

/// Whether an I/O error is really a full disk. LMDB reports a partly completed write as EIO,
/// whatever the cause. Nothing was committed, and the next transaction writes the pages again.
fn is_short_write(error: &io::Error, env: &Environment, bytes: u64) -> bool {
    let eio = rustix::io::Errno::IO.raw_os_error();
    let needed_bytes = 2 * bytes + COMMIT_OVERHEAD_PAGES * env.page_bytes;
    error.raw_os_error() == Some(eio) && !has_space(&env.dir, needed_bytes)
}

/// Whether the file system, and the user's disk quota, allow `bytes` more in `dir`.
fn has_space(dir: &Path, bytes: u64) -> bool {
    let path = dir.join(PROBE_FILE);
    let allocated = File::create(&path).and_then(|file| platform::allocate(&file, bytes));
    // If the file can't be removed, it is removed with the environment.
    let _ = fs::remove_file(&path);
    !allocated.is_err_and(|error| is_full(&error))
}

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
    env: heed::Env<WithoutTls>,
    history: Database,
    tables: Database,
    meta: Database,
    /// LMDB's unnamed database, which describes the others.
    catalog: Database,
    /// The data file, only for reading ahead.
    file: File,
    /// Every transaction begins by reading LMDB's two meta pages, while its thread holds the
    /// store's lock. If one came from the disk, the writer would wait too, and all readers behind
    /// it. `None` if the process may not lock memory.
    _meta_pages: Option<platform::LockedPages>,
    dir: PathBuf,
    number: EnvNumber,
    /// The size of the file's pages, which depends on the machine that created it. A change of one
    /// entry may write a whole page.
    page_bytes: u64,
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
    fn sync_commit(&self) -> Result<(), StorageError> {
        if platform::SYNCHRONOUS_WRITES_ARE_DURABLE
            || self.env.get_flags()? & EnvFlags::NO_SYNC.bits() != 0
        {
            return Ok(());
        }
        self.sync()
    }

    /// Checks the checksum of a table entry and returns its value.
    fn checked_value<'v>(&self, key: &[u8], stored: &'v [u8]) -> Result<&'v [u8], StorageError> {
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
    fn error(&self, error: heed::Error) -> StorageError {
        match error.into() {
            damage @ StorageError::DamagedPage(_) => self.count_damage(damage),
            other => other,
        }
    }

    /// Like [`error`](Self::error), for an access to a row. A damaged page is then the same as a
    /// wrong checksum.
    fn row_error(&self, error: heed::Error, revision: Revision) -> ReadError {
        match self.error(error) {
            StorageError::DamagedPage(_) => DamagedRow { revision }.into(),
            other => other.into(),
        }
    }

    /// The member raises the alarm CORRUPT when the count rises. Repeated damage is logged less and
    /// less often.
    fn count_damage<E: Display>(&self, error: E) -> E {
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

    /// Begins a read transaction on the last commit.
    pub(crate) fn snapshot(self: &Arc<Self>) -> Result<Snapshot, StorageError> {
        let txn = self.env.clone().static_read_txn()?;
        Ok(Snapshot {
            txn,
            env: self.clone(),
        })
    }

    /// Begins the write transaction. There is only one at a time.
    pub(crate) fn write_txn(&self) -> Result<WriteTxn<'_>, StorageError> {
        Ok(WriteTxn {
            txn: self.env.write_txn()?,
            env: self,
            scratch: Vec::new(),
            touched_bytes: 0,
            appended: None,
        })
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
fn table_checksum(key: &[u8], value: &[u8]) -> u32 {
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

/// A read transaction. It keeps its environment open. It must be short, or a
/// [long read](crate::lmdb::long_read): LMDB cannot reuse pages that the transaction may still
/// read.
pub(crate) struct Snapshot {
    txn: RoTxn<'static, WithoutTls>,
    env: Arc<Environment>,
}

impl Snapshot {
    /// Reads the row of `revision` and checks its checksum. `admit` gets the row's stored size
    /// before its bytes are touched.
    pub(crate) fn row(
        &self,
        revision: Revision,
        admit: impl FnOnce(usize) -> Result<(), ReadError>,
    ) -> Result<Option<Row>, ReadError> {
        let value = self.stored(revision)?;
        admit(value.map_or(0, <[u8]>::len))?;
        let row = value.map(|value| Row::decode(revision, value)).transpose();
        row.map_err(|_| self.damaged(revision))
    }

    /// The stored size of a row, 0 if there is none. A large row's own pages are not touched.
    pub(crate) fn row_bytes(&self, revision: Revision) -> Result<usize, ReadError> {
        Ok(self.stored(revision)?.map_or(0, <[u8]>::len))
    }

    fn stored(&self, revision: Revision) -> Result<Option<&[u8]>, ReadError> {
        let found = self
            .env
            .history
            .get(&self.txn, &row::revision_key(revision));
        found.map_err(|error| self.env.row_error(error, revision))
    }

    /// The pages of the history. `None` if there are none or they cannot be found.
    pub(crate) fn page_tree(&self) -> Option<PageTree<'_>> {
        let env = &self.env;
        let record = env.catalog.get(&self.txn, HISTORY.as_bytes()).ok()??;
        PageTree::new(&env.file, env.page_bytes, record)
    }

    /// Counts a damaged or missing row and returns the error for it.
    pub(crate) fn damaged(&self, revision: Revision) -> ReadError {
        self.env.count_damage(DamagedRow { revision }).into()
    }

    /// Calls `each` for the rows from `from` to main revision `upto`, in order, until it returns
    /// false.
    pub(crate) fn walk(
        &self,
        from: Revision,
        upto: i64,
        mut each: impl FnMut(Revision, Header, &[u8]) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        if from.main > upto {
            return Ok(());
        }
        let first = row::revision_key(from);
        // With an upper bound, an invalid key from a damaged page could pass for the end of the
        // range.
        let range = (Bound::Included(&first[..]), Bound::Unbounded);
        let mut before = None;
        let mut ahead = ScanAhead::new(upto);
        for found in self
            .env
            .history
            .range(&self.txn, &range)
            .map_err(StorageError::from)?
        {
            let next = before.map_or(from, Revision::next);
            let (key, value) = found.map_err(|error| self.env.row_error(error, next))?;
            let key = key.try_into().map_err(|_| self.damaged(next))?;
            let revision = row::revision_of(key);
            if revision.main > upto {
                break;
            }
            // A damaged branch page may lead to an intact row of another revision.
            if before.replace(revision).is_some_and(|it| it >= revision) {
                return Err(self.damaged(revision));
            }
            ahead.reach(|| self.page_tree(), revision, value.len());
            let (header, payload) =
                Header::decode(revision, value).map_err(|_| self.damaged(revision))?;
            if !each(revision, header, payload)? {
                break;
            }
        }
        Ok(())
    }

    /// The durable state. `None` in a new environment.
    pub(crate) fn durable(&self) -> Result<Option<DurableState>, DurableError> {
        let bytes = self
            .env
            .meta
            .get(&self.txn, DURABLE_KEY)
            .map_err(|error| self.env.error(error))?;
        bytes.map(DurableState::decode).transpose()
    }

    /// The entries of one small table, in key order.
    pub(crate) fn table(&self, table: Table) -> Result<Vec<(Bytes, Bytes)>, StorageError> {
        // A damaged key that sorts too low makes the search skip it, and the entries before it.
        let prefix = [table.0];
        let before = self.env.tables.get_lower_than(&self.txn, &prefix);
        if let Some((key, stored)) = before.map_err(|error| self.env.error(error))? {
            self.env.checked_value(key, stored)?;
        }

        let mut entries = Vec::new();
        let range = (Bound::Included(&prefix[..]), Bound::Unbounded);
        for found in self.env.tables.range(&self.txn, &range)? {
            let (key, stored) = found.map_err(|error| self.env.error(error))?;
            // The checksum comes first: a key from a damaged page must not pass for that of the
            // next table.
            let value = self.env.checked_value(key, stored)?;
            if !key.starts_with(&prefix) {
                break;
            }
            entries.push((
                Bytes::copy_from_slice(&key[1..]),
                Bytes::copy_from_slice(value),
            ));
        }
        Ok(entries)
    }

    /// Calls `each` for every entry of every table, with its stored key (the table's number, then
    /// the key) and its value.
    pub(crate) fn walk_tables(
        &self,
        mut each: impl FnMut(&[u8], &[u8]) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let (mut in_order, mut previous) = (0, None);
        for found in self.env.tables.iter(&self.txn)? {
            let (key, stored) = found.map_err(|error| self.env.error(error))?;
            each(key, self.env.checked_value(key, stored)?)?;
            in_order += u64::from(previous.replace(key) < Some(key));
        }

        // No checksum shows that a page has lost an entry, or lists another one in its place.
        if in_order != self.env.tables.len(&self.txn)? {
            let missing = StorageError::DamagedPage("a table lacks entries".to_owned());
            return Err(self.env.count_damage(missing));
        }
        Ok(())
    }

    /// The number of rows in the history.
    pub(crate) fn rows(&self) -> Result<u64, StorageError> {
        Ok(self.env.history.len(&self.txn)?)
    }
}

/// The write transaction. Dropping it without a commit changes nothing.
pub(crate) struct WriteTxn<'e> {
    txn: RwTxn<'e>,
    env: &'e Environment,
    scratch: Vec<u8>,
    /// About how many bytes the commit will write.
    touched_bytes: u64,
    /// The key of the last row that this transaction appended.
    appended: Option<[u8; row::REVISION_BYTES]>,
}

impl WriteTxn<'_> {
    /// Appends a row, which must be newer than all stored rows.
    pub(crate) fn append(&mut self, row: &Row) -> Result<(), StorageError> {
        let (history, key) = (self.env.history, row::revision_key(row.revision));
        // LMDB refuses such a row too, but heed would then read a value that does not exist.
        let is_newest = match self.appended {
            Some(newest) => newest < key,
            None => history
                .last(&self.txn)?
                .is_none_or(|(newest, _)| newest < &key[..]),
        };
        if !is_newest {
            let revision = row.revision;
            let refusal =
                format!("the row of revision {revision} is not newer than all stored rows");
            return Err(StorageError::Lmdb(refusal));
        }
        row.encode_header(&mut self.scratch);
        let bytes = self.scratch.len() + row.payload.len();
        self.touched_bytes += (key.len() + bytes) as u64;
        let fill = |page: &mut ReservedSpace<'_>| {
            page.write_all(&self.scratch)?;
            page.write_all(&row.payload)
        };
        history.get_or_put_reserved_with_flags(
            &mut self.txn,
            PutFlags::APPEND,
            &key,
            bytes,
            fill,
        )?;
        self.appended = Some(key);
        Ok(())
    }

    /// Removes the row of `revision`. Returns whether it existed.
    pub(crate) fn remove(&mut self, revision: Revision) -> Result<bool, ReadError> {
        self.touched_bytes += self.env.page_bytes;
        let key = row::revision_key(revision);
        let removed = self.env.history.delete(&mut self.txn, &key);
        removed.map_err(|error| self.env.row_error(error, revision))
    }

    /// Writes or removes a table entry, given its stored key.
    pub(crate) fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), StorageError> {
        self.touched_bytes += self.env.page_bytes + value.map_or(0, <[u8]>::len) as u64;
        match value {
            Some(value) => {
                let crc = table_checksum(key, value).to_be_bytes();
                self.scratch.clear();
                self.scratch.extend_from_slice(&crc);
                self.scratch.extend_from_slice(value);
                self.env.tables.put(&mut self.txn, key, &self.scratch)?;
            }
            None => drop(self.env.tables.delete(&mut self.txn, key)?),
        }
        Ok(())
    }

    /// Removes every entry of every table.
    pub(crate) fn clear_tables(&mut self) -> Result<(), StorageError> {
        Ok(self.env.tables.clear(&mut self.txn)?)
    }

    /// Writes the durable state and commits. Everything is on the disk when this returns.
    pub(crate) fn commit(mut self, durable: &DurableState) -> Result<(), StorageError> {
        self.env
            .meta
            .put(&mut self.txn, DURABLE_KEY, &durable.encode())?;
        let (env, touched_bytes) = (self.env, self.touched_bytes);
        self.txn.commit().map_err(|error| match error.into() {
            StorageError::Io(error) if is_short_write(&error, env, touched_bytes) => {
                StorageError::Full
            }
            other => other,
        })?;
        env.sync_commit()
    }
}
