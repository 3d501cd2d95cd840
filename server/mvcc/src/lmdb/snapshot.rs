//! Read transactions: the rows, the small tables and the durable state of one commit.
//!
//! Whatever a read returns was compared with its checksum, and whatever it leaves out with the
//! [manifest](super::manifest).

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use heed::{RoTxn, WithoutTls};

use super::audit::Audit;
use super::durable_state::{DurableError, DurableState};
use super::env::Environment;
use super::manifest::Tally;
use super::page_tree::PageTree;
use super::read_ahead::ScanAhead;
use super::records::Records;
use super::roots::HISTORY;
use super::sections::Section;
use super::table_entry;
use crate::row::{self, Header, StoredRow};
use crate::{DamagedRow, ReadError, Revision, Row, StorageError, Table};

/// A read transaction. It keeps its environment open. It must be short, or a
/// [long read](crate::lmdb::long_read): LMDB cannot reuse pages that the transaction may still
/// read.
pub(crate) struct Snapshot {
    txn: RoTxn<'static, WithoutTls>,
    env: Arc<Environment>,
    compares: bool,
}

impl Environment {
    /// Begins a read transaction on the last commit.
    pub(crate) fn snapshot(self: &Arc<Self>) -> Result<Snapshot, StorageError> {
        let txn = self.watch(|| self.env.clone().static_read_txn());
        Ok(Snapshot {
            txn: txn.map_err(|error| self.error(error))?,
            env: self.clone(),
            compares: true,
        })
    }
}

impl Snapshot {
    /// Lets walks return what they find, without a comparison with the manifest.
    pub(crate) fn without_comparison(mut self) -> Self {
        self.compares = false;
        self
    }

    /// LMDB's number of the commit that this transaction has begun at.
    pub(super) fn id(&self) -> u64 {
        self.txn.id() as u64
    }

    /// Reads the row of `revision` and checks its checksum. `admit` gets the row's stored size
    /// before its bytes are touched.
    pub(crate) fn row(
        &self,
        revision: Revision,
        admit: impl FnOnce(usize) -> Result<(), ReadError>,
    ) -> Result<Option<Row>, ReadError> {
        self.env.watch(|| {
            let value = self.stored(revision)?;
            admit(value.map_or(0, <[u8]>::len))?;
            let Some(value) = value else {
                return self.confirm_absence(revision).map(|()| None);
            };
            let row = Row::decode(revision, value).map_err(|_| self.damaged(revision))?;
            Ok(Some(row))
        })
    }

    /// A damaged page can hide a row from a search, and a damaged branch from a search alone.
    fn confirm_absence(&self, revision: Revision) -> Result<(), ReadError> {
        self.walk(revision, revision.main, |found, _, _| {
            match found == revision {
                true => Err(self.damaged(revision)),
                false => Ok(false),
            }
        })
    }

    /// The stored size of a row, 0 if there is none. A large row's own pages are not touched.
    pub(crate) fn row_bytes(&self, revision: Revision) -> Result<usize, ReadError> {
        self.env
            .watch(|| Ok(self.stored(revision)?.map_or(0, <[u8]>::len)))
    }

    fn stored(&self, revision: Revision) -> Result<Option<&[u8]>, ReadError> {
        let (env, key) = (&self.env, row::revision_key(revision));
        let found = env.history.get(&self.txn, &key);
        let found = found.map_err(|error| env.error(error));
        let value = found.and_then(|it| it.map(|value| env.in_file(value)).transpose());
        value.map_err(|error| error.of_row(revision))
    }

    /// The pages of the history. `None` if there are none or they cannot be found.
    pub(crate) fn page_tree(&self) -> Option<PageTree<'_>> {
        let env = &self.env;
        env.watch(|| {
            PageTree::new(
                env.pages(),
                env.catalog.get(&self.txn, HISTORY.as_bytes()).ok()??,
            )
        })
    }

    /// Counts a damaged or missing row and returns the error for it.
    pub(crate) fn damaged(&self, revision: Revision) -> ReadError {
        self.env.count_damage(DamagedRow { revision }).into()
    }

    /// Calls `each` for the rows from `from` to main revision `upto`, in order, until it returns
    /// false.
    ///
    /// Missing rows are reported only at the end. So the caller must discard what it has got after
    /// an error, unless it [tolerates](ReadError::unless_mismatch) a mismatch.
    pub(crate) fn walk(
        &self,
        from: Revision,
        upto: i64,
        mut each: impl FnMut(Revision, Header, &[u8]) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        self.walk_stored(from, upto, |row| {
            each(row.revision, row.header, row.payload)
        })
    }

    /// Like [`walk`](Self::walk), with the checksum and the size of each row.
    pub(crate) fn walk_stored(
        &self,
        from: Revision,
        upto: i64,
        each: impl FnMut(StoredRow<'_>) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        if from.main > upto {
            return Ok(());
        }
        let walked = self.env.watch(|| {
            let mut audit = Audit::begin(&self.env, &self.txn, self.records()?, from)?;
            self.walk_sections(&mut audit, from, upto, each)?;
            audit.verdict()
        });
        walked.map_err(|error| match error {
            ReadError::Storage(error) => error.of_row(from),
            other => other,
        })
    }

    fn walk_sections(
        &self,
        audit: &mut Audit<'_>,
        from: Revision,
        upto: i64,
        mut each: impl FnMut(StoredRow<'_>) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        let mut next = match audit.section.is_counted {
            true => audit.section.first,
            false => from,
        };
        let mut last_wanted = Revision::new(upto, u32::MAX);
        let mut ahead = ScanAhead::new(upto);
        // With an upper bound, an invalid key from a damaged page could pass for the end of the
        // range.
        let first = row::revision_key(next);
        let range = (Bound::Included(&first[..]), Bound::Unbounded);
        let rows = self.env.history.range(&self.txn, &range);
        for found in rows.map_err(|error| self.env.error(error))? {
            let (key, value) = found.map_err(|error| self.env.error(error).of_row(next))?;
            let revision = row::revision_of(key.try_into().map_err(|_| self.damaged(next))?);
            // A damaged branch page may lead to an intact row of another revision.
            if revision < next {
                return Err(self.damaged(revision));
            }

            audit.reach(revision)?;
            let (section, is_wanted) = (audit.section, (from..=last_wanted).contains(&revision));
            let is_compared = section.is_counted && section.first <= last_wanted;
            // The sections before this row are complete, so its key does not matter.
            if section.first > last_wanted && !audit.has_mismatch() {
                return Ok(());
            }

            if is_wanted {
                ahead.reach(|| self.page_tree(), revision, value.len());
            }
            let value = self.env.in_file(value).map_err(|it| it.of_row(revision))?;
            match StoredRow::decode(revision, value) {
                Ok(_) if !is_wanted && !is_compared => return Ok(()),
                Ok(row) => {
                    audit.add(&row);
                    next = revision.next();
                    if is_wanted && !self.env.watch_caller(|| each(row))? {
                        last_wanted = revision;
                    }
                }
                Err(_) if !is_wanted && is_compared => audit.add_damaged(revision, value),
                Err(_) => return Err(self.damaged(revision)),
            }
        }
        Ok(audit.reach_end()?)
    }

    /// The section whose checksums are not summed yet.
    pub(crate) fn uncounted(&self) -> Result<Option<Section>, StorageError> {
        self.env.watch(|| {
            let Some(manifest) = self.records()?.manifest else {
                return Ok(self.durable()?.map(|_| Section::UNCOUNTED));
            };
            let section = |first| Section::at(&self.env, &self.txn, &manifest, first);
            manifest.uncounted.map(section).transpose()
        })
    }

    /// The durable state. `None` in a new environment.
    pub(crate) fn durable(&self) -> Result<Option<DurableState>, DurableError> {
        Ok(self.env.watch(|| self.records())?.durable)
    }

    fn records(&self) -> Result<Records, DurableError> {
        let mut records = Records::read(&self.env, &self.txn, self.id())?;
        records.manifest.take_if(|_| !self.compares);
        Ok(records)
    }

    /// The entries of one small table, in key order. A mismatch is only noted, because no member
    /// could start without them.
    pub(crate) fn table(&self, table: Table) -> Result<Vec<(Bytes, Bytes)>, StorageError> {
        self.env.watch(|| {
            let (env, prefix) = (&self.env, [table.0]);
            // A damaged key that sorts too low makes the search skip it, and the entries before it.
            let before = env.tables.get_lower_than(&self.txn, &prefix);
            if let Some((key, stored)) = before.map_err(|error| env.error(error))? {
                table_entry::decode(env, key, stored)?;
            }

            let (mut entries, mut tally) = (Vec::new(), Tally::default());
            let range = (Bound::Included(&prefix[..]), Bound::Unbounded);
            for found in env.tables.range(&self.txn, &range)? {
                let (key, stored) = found.map_err(|error| env.error(error))?;
                // The checksum comes first: a key from a damaged page must not pass for that of the
                // next table.
                let (checksum, value) = table_entry::decode(env, key, stored)?;
                let Some(key) = key.strip_prefix(&prefix) else {
                    break;
                };
                tally.add(checksum);
                entries.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            }

            let manifest = self.records()?.manifest;
            if manifest.is_some_and(|it| it.tables.of(table.0) != tally) {
                env.note_mismatch(format!("the entries of table {}", table.0));
            }
            Ok(entries)
        })
    }

    /// Calls `each` for every entry of every table, with its stored key (the table's number, then
    /// the key) and its value. Missing entries are reported at the end.
    pub(crate) fn walk_tables(
        &self,
        each: impl FnMut(&[u8], &[u8]) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        self.env.watch(|| {
            let manifest = self.records()?.manifest;
            let found = table_entry::walk(&self.env, &self.txn, each)?;
            match manifest.is_none_or(|it| it.tables == found) {
                true => Ok(()),
                false => Err(self.env.note_mismatch("the tables".to_owned())),
            }
        })
    }

    /// The number of rows in the history.
    pub(crate) fn rows(&self) -> Result<u64, StorageError> {
        let rows = self.env.watch(|| self.env.history.len(&self.txn));
        rows.map_err(|error| self.env.error(error))
    }

    /// Compares LMDB's number of rows with the manifest. A start and a defragmentation rely on it.
    pub(crate) fn check_row_count(&self) -> Result<(), StorageError> {
        self.env.watch(|| {
            let Some(manifest) = self.records()?.manifest else {
                return Ok(());
            };
            let (mut rows, mut next) = (0_u64, Some(Revision::default()));
            while let Some(first) = next {
                let section = Section::at(&self.env, &self.txn, &manifest, first)?;
                rows = rows.wrapping_add(section.tally.count);
                next = section.end;
            }
            match rows == self.rows()? {
                true => Ok(()),
                false => Err(self.env.note_mismatch("the row counts".to_owned())),
            }
        })
    }

    /// Whether there are neither rows nor table entries.
    pub(crate) fn is_empty(&self) -> Result<bool, StorageError> {
        let entries = self.env.watch(|| self.env.tables.len(&self.txn))?;
        Ok(entries == 0 && self.rows()? == 0)
    }

    /// The size of the pages that are in use.
    pub(crate) fn used_bytes(&self) -> Result<u64, StorageError> {
        let env = &self.env;
        let mut pages = 0_u64;
        for database in [env.history, env.tables, env.meta] {
            let stat = env.watch(|| database.stat(&self.txn));
            let stat = stat.map_err(|error| env.error(error))?;
            for count in [stat.branch_pages, stat.leaf_pages, stat.overflow_pages] {
                pages = pages.saturating_add(count as u64);
            }
        }
        Ok(pages.saturating_mul(env.page_bytes))
    }
}
