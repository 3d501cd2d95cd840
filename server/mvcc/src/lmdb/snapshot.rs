//! Read transactions: the rows, the small tables and the durable state of one commit.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use heed::{RoTxn, WithoutTls};

use super::durable_state::{DurableError, DurableState};
use super::env::{DURABLE_KEY, Environment, HISTORY};
use super::page_tree::PageTree;
use super::read_ahead::ScanAhead;
use crate::row::{self, Header};
use crate::{DamagedRow, ReadError, Revision, Row, StorageError, Table};

/// A read transaction. It keeps its environment open. It must be short, or a
/// [long read](crate::lmdb::long_read): LMDB cannot reuse pages that the transaction may still
/// read.
pub(crate) struct Snapshot {
    txn: RoTxn<'static, WithoutTls>,
    env: Arc<Environment>,
}

impl Environment {
    /// Begins a read transaction on the last commit.
    pub(crate) fn snapshot(self: &Arc<Self>) -> Result<Snapshot, StorageError> {
        let txn = self.env.clone().static_read_txn()?;
        Ok(Snapshot {
            txn,
            env: self.clone(),
        })
    }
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
