//! The write transaction, which changes rows and tables and commits them with the durable state.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use heed::{PutFlags, ReservedSpace, RwTxn};
use keystead_platform as platform;

use super::durable_state::DurableState;
use super::env::{DURABLE_KEY, Environment, table_checksum};
use crate::row;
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
    scratch: Vec<u8>,
    /// About how many bytes the commit will write.
    touched_bytes: u64,
    /// The key of the last row that this transaction appended.
    appended: Option<[u8; row::REVISION_BYTES]>,
}

impl Environment {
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
