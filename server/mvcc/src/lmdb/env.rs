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
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use heed::{CommitOrAbort, EnvFlags, EnvOpenOptions, FlagSetMode, WithoutTls};
use keystead_atomic_file::PRIVATE;
use keystead_platform::{self as platform, MapFaults};

use super::page::{NODE_HEADER_BYTES, PAGE_HEADER_BYTES, Pages};
use super::roots::{HISTORY, META, MetaPage, Roots, TABLES};
use crate::remedy::REMEDY;
use crate::row::REVISION_BYTES;
use crate::{Options, StorageError, pacing};

type Database<'e> = heed::Database<'e, heed::types::Bytes, heed::types::Bytes>;

const ENV_PREFIX: &str = "env-";
/// LMDB's name for the data file.
pub(crate) const DATA_FILE: &str = "data.mdb";
/// LMDB's table of readers. Each reader has a slot of one cache line, after a header with the
/// locks.
const READER_TABLE_FILE: &str = "lock.mdb";
const READER_SLOT_BYTES: u64 = 64;
const READER_TABLE_HEADER_BYTES: u64 = 1024;
/// An empty file, which says that the environment was found to differ from its manifest.
const MISMATCH_FILE: &str = "MISMATCH";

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
    pub(super) history: Database<'static>,
    pub(super) tables: Database<'static>,
    pub(super) meta: Database<'static>,
    /// LMDB's unnamed database, which describes the others.
    pub(super) catalog: Database<'static>,
    /// The data file, for reading ahead and for checks of pages.
    file: File,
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
    has_mismatch: AtomicBool,
    /// The address at which LMDB has mapped the file.
    map_start: usize,
    /// A size that the file has reached.
    known_file_bytes: AtomicU64,
    faults: MapFaults,
    damage_marker: Option<PathBuf>,
    /// The last commit before the file was opened.
    inherited_txn_id: u64,
    /// Whether that commit is known to have a manifest.
    inherited_manifest: AtomicBool,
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
                let tables = opener.create_database(txn, Some(TABLES))?;
                let meta = opener.create_database(txn, Some(META))?;
                let catalog: Database<'_> = opener.create_database(txn, None)?;
                let databases = (history, tables, meta, catalog);
                Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(databases))
            })?
            .commit()
            .expect("the closure always commits");
        // LMDB syncs the file's content, but not its name in the directory.
        sync_dir(&dir)?;
        let file = env.try_clone_inner_file()?;
        let txn = env.read_txn()?;
        let page_bytes: u64 = meta.stat(&txn)?.page_size.into();
        let inherited_txn_id = txn.id() as u64;

        // LMDB does not report the address of its map, but returns keys that lie in it.
        let pages = Pages::new(&file, page_bytes);
        let roots = Roots::read(pages, MetaPage::of(pages, inherited_txn_id)?)?;
        let (name, _) = catalog.first(&txn)?.expect("the catalog has three trees");
        let map_start = name.as_ptr().addr() - roots.first_name_offset as usize;
        drop(txn);

        let fault = format!(
            "the store may be damaged: reading {} has crashed the process. The next start verifies \
             the store. If that start crashes too, the damage is real. {REMEDY}",
            dir.join(DATA_FILE).display()
        );
        let map = map_start..map_start + env.info().map_size;
        Ok(Self {
            _meta_pages: platform::LockedPages::new(&file, 2 * page_bytes as usize).ok(),
            faults: MapFaults::new(map, &fault, options.crash_marker.as_deref()),
            damage_marker: options.damage_marker.clone(),
            has_mismatch: dir.join(MISMATCH_FILE).try_exists()?.into(),
            map_start,
            known_file_bytes: AtomicU64::new(0),
            inherited_txn_id,
            inherited_manifest: AtomicBool::new(false),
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
        // The transaction is committed, so it must not be repeated as after other failed syncs.
        let failed = |error| StorageError::Lmdb(format!("a commit could not be synced: {error}"));
        self.sync().map_err(failed)
    }

    /// Runs code that calls LMDB or reads what it has returned, so that a crash in it makes the
    /// store suspect.
    pub(super) fn watch<T>(&self, access: impl FnOnce() -> T) -> T {
        self.faults.watch(access)
    }

    /// Within [`watch`](Self::watch), runs a caller's code on verified bytes. Its own crashes are
    /// not damage.
    pub(super) fn watch_caller<T>(&self, caller: impl FnOnce() -> T) -> T {
        self.faults.watch_reads(caller)
    }

    pub(super) fn pages(&self) -> Pages<'_> {
        Pages::new(&self.file, self.page_bytes)
    }

    /// Refuses a committed key or value whose damaged length reaches beyond the file. Reading it
    /// would end the process.
    pub(super) fn in_file<'v>(&self, bytes: &'v [u8]) -> Result<&'v [u8], StorageError> {
        let offset = bytes.as_ptr().addr().wrapping_sub(self.map_start);
        let end = offset.saturating_add(bytes.len()) as u64;
        if end > self.known_file_bytes.load(Ordering::Relaxed) {
            let file_bytes = self.file.metadata()?.len();
            self.known_file_bytes.store(file_bytes, Ordering::Relaxed);
            if end > file_bytes {
                return Err(self.damaged_page("a value lies outside the file"));
            }
        }
        Ok(bytes)
    }

    /// Whether a release without a manifest may have made this commit.
    pub(super) fn may_lack_manifest(&self, txn_id: u64) -> bool {
        txn_id == self.inherited_txn_id && !self.inherited_manifest.load(Ordering::Relaxed)
    }

    /// Notes that the inherited commit has a manifest, so that its later absence is damage.
    pub(super) fn expect_manifest(&self) {
        self.inherited_manifest.store(true, Ordering::Relaxed);
    }

    /// Converts an error, and counts it if it means damage.
    pub(super) fn error(&self, error: impl Into<StorageError>) -> StorageError {
        match error.into() {
            damage @ StorageError::DamagedPage(_) => self.count_damage(damage),
            other => other,
        }
    }

    /// Counts a damaged page and returns the error for it.
    pub(crate) fn damaged_page(&self, symptom: &str) -> StorageError {
        self.count_damage(StorageError::DamagedPage(symptom.to_owned()))
    }

    /// The member raises the alarm CORRUPT when the count rises. Repeated damage is logged less and
    /// less often.
    pub(crate) fn count_damage<E: Display>(&self, error: E) -> E {
        let count = self.damaged_reads.fetch_add(1, Ordering::Relaxed) + 1;
        if count.is_power_of_two() {
            let file = self.dir.join(DATA_FILE);
            tracing::error!(%error, file = %file.display(), count, "the store is damaged");
        }
        error
    }

    /// Creates the marker for damage, before the process ends because of it.
    pub(crate) fn mark_damaged(&self) {
        if let Some(marker) = &self.damage_marker {
            create_marker(marker);
        }
    }

    /// Records that `part` differs from the manifest, and returns the error for it. A later start may
    /// not read that part again, so this also leaves a file.
    pub(super) fn note_mismatch(&self, part: String) -> StorageError {
        let error = StorageError::Mismatch(part);
        if !self.has_mismatch.swap(true, Ordering::Relaxed) {
            let file = self.dir.join(DATA_FILE);
            tracing::error!(%error, file = %file.display(), "the store differs from its manifest");
            create_marker(&self.dir.join(MISMATCH_FILE));
        }
        error
    }

    /// Whether a read has ever found a mismatch.
    pub(crate) fn has_mismatch(&self) -> bool {
        self.has_mismatch.load(Ordering::Relaxed)
    }

    /// Fails after any mismatch. An index that was built from incomplete rows leads to wrong later
    /// rows, which agree with the manifest.
    pub(crate) fn check_fit_for_copy(&self) -> Result<(), StorageError> {
        match self.has_mismatch() {
            true => Err(StorageError::Mismatch("some data".to_owned())),
            false => Ok(()),
        }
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

    /// The least space that a row with a value of `stored_bytes` takes in the data file. LMDB gives
    /// a value its own pages unless two such rows fit into one.
    pub(crate) fn space_of_row(&self, stored_bytes: usize) -> u64 {
        let node_bytes = (size_of::<u16>() + NODE_HEADER_BYTES + REVISION_BYTES) as u64;
        let (value_bytes, header_bytes) = (stored_bytes as u64, PAGE_HEADER_BYTES as u64);
        match header_bytes + 2 * (node_bytes + value_bytes) <= self.page_bytes {
            true => node_bytes + value_bytes,
            false => node_bytes + (header_bytes + value_bytes).next_multiple_of(self.page_bytes),
        }
    }

    /// The size of the data file; 0 if the system does not tell it.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.file.metadata().map_or(0, |file| file.len())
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

fn create_marker(path: &Path) {
    let mut options = File::options();
    let created = options.append(true).create(true).mode(PRIVATE).open(path);
    let synced = created.and_then(|_| platform::sync_dir(path.parent().unwrap_or(path)));
    if let Err(error) = synced {
        tracing::warn!(%error, file = %path.display(), "could not record damage for the next start");
    }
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
