//! The write transaction, which changes rows and tables and commits them with the durable state.
//!
//! Every change passes through here, and updates the [manifest](super::manifest) in the same
//! transaction.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use heed::{PutFlags, ReservedSpace, RwTxn};
use keystead_checksum::crc32c;
use keystead_platform as platform;

use super::durable_state::DurableState;
use super::env::Environment;
use super::manifest::{Manifest, TableTallies, Tally};
use super::page::Tree;
use super::page_check::PageCheck;
use super::records::{DURABLE_KEY, MANIFEST_KEY, Records};
use super::roots::MetaPage;
use super::sections::Section;
use super::table_entry;
use crate::row::{self, REVISION_BYTES};
use crate::storage_error::is_full;
use crate::{ReadError, Revision, Row, StorageError};

/// A temporary file that tests whether there is free space.
const PROBE_FILE: &str = "room";
/// What a commit writes beside its rows: branch pages and the list of free pages.
const COMMIT_OVERHEAD_PAGES: u64 = 256;

/// The write transaction. Dropping it without a commit changes nothing.
pub(crate) struct WriteTxn<'e> {
    txn: RwTxn<'e>,
    env: &'e Environment,
    pages: PageCheck<'e>,
    manifest: Manifest,
    /// The section that was changed last. It is stored when the changes leave it.
    section: Option<Section>,
    scratch: Vec<u8>,
    /// About how many bytes the commit will write.
    touched_bytes: u64,
    /// The last row that this transaction appended.
    appended: Option<Revision>,
}

impl Environment {
    /// Begins the write transaction. There is only one at a time.
    pub(crate) fn write_txn(&self) -> Result<WriteTxn<'_>, StorageError> {
        self.watch(|| WriteTxn::begin(self))
    }
}

impl<'e> WriteTxn<'e> {
    fn begin(env: &'e Environment) -> Result<Self, StorageError> {
        let txn = env.env.write_txn().map_err(|error| env.error(error))?;
        let last_txn_id = txn.id() as u64 - 1;
        let pages = MetaPage::of(env.pages(), last_txn_id)
            .and_then(|meta_page| PageCheck::new(env.pages(), meta_page))
            .and_then(|check| check.free_list().map(|()| check))
            .map_err(|error| env.error(error))?;
        let stored = Records::read(env, &txn, last_txn_id)?.manifest;

        let is_inherited = stored.is_none();
        let mut txn = Self {
            txn,
            env,
            pages,
            manifest: stored.unwrap_or_default(),
            section: None,
            scratch: Vec::new(),
            touched_bytes: 0,
            appended: None,
        };
        if is_inherited {
            txn.begin_manifest()?;
        }
        Ok(txn)
    }

    /// Replaces a missing or outdated manifest. Reading the history would take too long, so all its
    /// rows become one uncounted section.
    fn begin_manifest(&mut self) -> Result<(), StorageError> {
        let env = self.env;
        self.manifest.tables = table_entry::walk(env, &self.txn, |_, _| Ok(()))?;
        let cleared = env.meta.clear(&mut self.txn);
        cleared.map_err(|error| env.error(error))?;
        self.pages.roots.meta.depth = 0;

        let count = env.history.len(&self.txn)?;
        if count > 0 {
            self.manifest.uncounted = Some(Section::UNCOUNTED.first);
            self.put_section(Section {
                tally: Tally { count, sum: 0 },
                ..Section::UNCOUNTED
            })?;
        }
        Ok(())
    }

    /// The revision of the newest stored row.
    pub(crate) fn newest(&mut self) -> Result<Option<Revision>, StorageError> {
        let env = self.env;
        self.check_pages(self.pages.roots.history, &[u8::MAX; REVISION_BYTES + 1])?;
        env.watch(|| {
            let last = env.history.last(&self.txn);
            let key = last
                .map_err(|error| env.error(error))?
                .map(|(key, _)| key.try_into());
            let key = key
                .transpose()
                .map_err(|_| env.damaged_page("a key is no revision"))?;
            Ok(key.map(row::revision_of))
        })
    }

    /// Appends a row, which must be newer than all stored rows.
    pub(crate) fn append(&mut self, row: &Row) -> Result<(), StorageError> {
        let (env, revision) = (self.env, row.revision);
        let newest = match self.appended {
            Some(newest) => Some(newest),
            None => self.newest()?,
        };
        // LMDB refuses such a row too, but heed would then read a value that does not exist.
        if newest >= Some(revision) {
            let refusal =
                format!("the row of revision {revision} is not newer than all stored rows");
            return Err(StorageError::Lmdb(refusal));
        }

        let checksum = row.encode_header(&mut self.scratch);
        let (key, bytes) = (
            row::revision_key(revision),
            self.scratch.len() + row.payload.len(),
        );
        self.touched_bytes += (key.len() + bytes) as u64;
        let fill = |page: &mut ReservedSpace<'_>| {
            page.write_all(&self.scratch)?;
            page.write_all(&row.payload)
        };
        let put = env.watch(|| {
            let (txn, flags) = (&mut self.txn, PutFlags::APPEND);
            let put = env
                .history
                .get_or_put_reserved_with_flags(txn, flags, &key, bytes, fill);
            put.map(drop)
        });
        put.map_err(|error| env.error(error))?;
        self.appended = Some(revision);
        self.add_to_last_section(revision, checksum, bytes as u64)
    }

    fn add_to_last_section(
        &mut self,
        revision: Revision,
        checksum: u32,
        size_bytes: u64,
    ) -> Result<(), StorageError> {
        let mut section = self.take_section(revision)?;
        self.manifest.last_section_bytes += size_bytes;
        if !section.has_room(self.manifest.last_section_bytes) {
            self.put_section(section)?;
            section = Section::empty(revision);
            self.manifest.last_section_bytes = size_bytes;
        }
        section.tally.add_row(revision, checksum);
        self.section = Some(section);
        Ok(())
    }

    /// Removes the row of `revision`. Returns its stored size if it existed.
    pub(crate) fn remove(&mut self, revision: Revision) -> Result<Option<usize>, ReadError> {
        self.try_remove(revision)
            .map_err(|error| error.of_row(revision))
    }

    fn try_remove(&mut self, revision: Revision) -> Result<Option<usize>, StorageError> {
        let (env, key) = (self.env, row::revision_key(revision));
        self.touched_bytes += env.page_bytes;
        self.check_pages(self.pages.roots.history, &key)?;
        let removed = env.watch(|| {
            let stored = env.history.get(&self.txn, &key)?;
            let facts = stored.map(|value| (row::stored_checksum(value), value.len()));
            env.history.delete(&mut self.txn, &key).map(|_| facts)
        });
        let Some((checksum, stored_bytes)) = removed.map_err(|error| env.error(error))? else {
            return Ok(None);
        };

        let mut section = self.take_section(revision)?;
        if !failpoint!(ForgetRemovedRow) {
            section.tally.remove_row(revision, checksum);
        }
        self.section = Some(section);
        Ok(Some(stored_bytes))
    }

    /// Writes or removes a table entry, given its stored key.
    pub(crate) fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), StorageError> {
        let env = self.env;
        self.touched_bytes += env.page_bytes + value.map_or(0, <[u8]>::len) as u64;
        self.check_pages(self.pages.roots.tables, key)?;
        let written = env.watch(|| {
            let tallies = &mut self.manifest.tables;
            if let Some(old) = env.tables.get(&self.txn, key)? {
                tallies.change(key, |tally| tally.remove(table_entry::stored_checksum(old)));
            }
            let Some(value) = value else {
                return env.tables.delete(&mut self.txn, key).map(drop);
            };
            let checksum = table_entry::encode(key, value, &mut self.scratch);
            tallies.change(key, |tally| tally.add(checksum));
            env.tables.put(&mut self.txn, key, &self.scratch)
        });
        written.map_err(|error| env.error(error))
    }

    /// Removes every entry of every table.
    pub(crate) fn clear_tables(&mut self) -> Result<(), StorageError> {
        self.manifest.tables = TableTallies::default();
        Ok(self.env.watch(|| self.env.tables.clear(&mut self.txn))?)
    }

    /// Replaces the start of the uncounted section by the `counted` ones. The uncounted rows continue
    /// at `next`, if any are left.
    pub(crate) fn count(
        &mut self,
        counted: &[Section],
        next: Option<Revision>,
    ) -> Result<(), StorageError> {
        let Some(first) = self.manifest.uncounted else {
            return Ok(());
        };
        let uncounted = self.take_section(first)?;
        self.put_section(Section::empty(first))?;
        for section in counted {
            self.put_section(*section)?;
        }

        let found: u64 = counted.iter().map(|it| it.tally.count).sum();
        let count = uncounted.tally.count.wrapping_sub(found);
        self.manifest.uncounted = next;
        match next {
            Some(first) => self.put_section(Section {
                first,
                tally: Tally { count, sum: 0 },
                ..uncounted
            })?,
            None if count == 0 => {}
            None => drop(
                self.env
                    .note_mismatch("the rows of an earlier release".to_owned()),
            ),
        }
        Ok(())
    }

    /// Writes the durable state and the manifest, and commits. Everything is on the disk when this
    /// returns.
    pub(crate) fn commit(mut self, durable: &DurableState) -> Result<(), StorageError> {
        if let Some(section) = self.section.take() {
            self.put_section(section)?;
        }
        let durable = durable.encode();
        self.manifest.txn_id = self.txn.id() as u64;
        self.manifest.durable_checksum = crc32c(&durable);
        self.put_meta(DURABLE_KEY, Some(&durable))?;
        self.put_meta(MANIFEST_KEY, Some(&self.manifest.encode()))?;

        let (env, touched_bytes) = (self.env, self.touched_bytes);
        let committed = env.watch(|| self.txn.commit());
        committed.map_err(|error| match env.error(error) {
            StorageError::Io(error) if is_short_write(&error, env, touched_bytes) => {
                StorageError::Full
            }
            other => other,
        })?;
        env.sync_commit()
    }

    /// The section that contains `revision`, with the changes of this transaction.
    fn take_section(&mut self, revision: Revision) -> Result<Section, StorageError> {
        match self.section.take() {
            Some(section) if section.contains(revision) => return Ok(section),
            Some(other) => self.put_section(other)?,
            None => {}
        }
        let env = self.env;
        env.watch(|| Section::at(env, &self.txn, &self.manifest, revision))
    }

    /// Stores a section, or removes it if it is empty.
    fn put_section(&mut self, section: Section) -> Result<(), StorageError> {
        let is_needed = section.tally != Tally::default() || !section.is_counted;
        let tally = section.tally.encode();
        self.put_meta(&Section::key(section.first), is_needed.then_some(&tally))
    }

    fn put_meta(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), StorageError> {
        let env = self.env;
        self.check_pages(self.pages.roots.meta, key)?;
        let written = env.watch(|| match value {
            Some(value) => env.meta.put(&mut self.txn, key, value),
            None => env.meta.delete(&mut self.txn, key).map(drop),
        });
        written.map_err(|error| env.error(error))
    }

    fn check_pages(&mut self, tree: Tree, key: &[u8]) -> Result<(), StorageError> {
        let checked = self.pages.before_change(tree, key);
        checked.map_err(|error| self.env.error(error))
    }
}

/// Whether an I/O error is really a full disk. LMDB reports a partly completed write as EIO,
/// whatever the cause. Nothing was committed, and the next transaction writes the pages again.
fn is_short_write(error: &io::Error, env: &Environment, bytes: u64) -> bool {
    let eio = rustix::io::Errno::IO.raw_os_error();
    let needed_bytes = 2 * bytes + COMMIT_OVERHEAD_PAGES * env.page_bytes;
    error.raw_os_error() == Some(eio) && !has_space(env.dir(), needed_bytes)
}

/// Whether the file system, and the user's disk quota, allow `bytes` more in `dir`.
fn has_space(dir: &Path, bytes: u64) -> bool {
    let path = dir.join(PROBE_FILE);
    let allocated = File::create(&path).and_then(|file| platform::allocate(&file, bytes));
    // If the file can't be removed, it is removed with the environment.
    let _ = fs::remove_file(&path);
    !allocated.is_err_and(|error| is_full(&error))
}
