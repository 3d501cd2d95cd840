//! Compares a snapshot's history with the store's, as far as both still have it.
//!
//! ```text
//!            compacted in either              the store's revision
//! ───────────────────┼───────────────────────────────┼──────────────────► revisions
//!   the same keys    │        the same rows          │   rows to copy
//! ```
//! If the snapshot is compacted beyond the store's revision, it lacks revisions that the store
//! needs. The store's keys that the snapshot no longer mentions were deleted in those revisions,
//! unless the source was restored there.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use keystead_mvcc::{KeyValueRef, Query, Read, ReadError, Revision, Row};
use keystead_proto::internal::Role;

use super::copies::Copies;
use super::{LoadError, SourceRow};
use crate::{Reader, SnapshotTables};

/// How many bytes of the store's rows to read at a time.
const READ_BYTES: usize = 1 << 20;

/// Both ends of the range of all keys.
const EVERY_KEY: &[u8] = b"\0";

/// Checks, row by row and before any is copied, that a snapshot continues the store's history.
pub struct Comparison {
    reader: Reader,
    /// The store's revision.
    revision: i64,
    /// The revision at which the snapshot is compacted.
    compacted: i64,
    /// The later of the two compaction revisions. Only above it do both sides have every row.
    horizon: i64,
    /// The revision of the snapshot's last row so far.
    last: i64,
    /// The snapshot's rows that are the store's versions at the horizon, in order.
    shared: Vec<Revision>,
    /// The keys whose last row so far is not the store's version. A later row below the horizon
    /// must replace it.
    differing: BTreeMap<Vec<u8>, i64>,
    /// The store's next rows above the horizon, and the revision that follows them.
    unread: VecDeque<Row>,
    next: i64,
    /// The store's keys that the snapshot does not have. `None` until all rows up to the store's
    /// revision were seen.
    deleted_keys: Option<BTreeSet<Vec<u8>>>,
    /// Whether a restore has bumped the source's revision beyond the store's. Its row is empty.
    is_restored: bool,
}

impl Comparison {
    /// Begins to compare the store with a snapshot that is compacted at `compacted`, or -1.
    pub fn new(reader: Reader, compacted: i64) -> Self {
        let store = reader.store();
        let horizon = compacted.max(store.compacted()).max(1);
        Self {
            revision: store.current(),
            reader,
            compacted,
            horizon,
            last: 1,
            shared: Vec::new(),
            differing: BTreeMap::new(),
            unread: VecDeque::new(),
            next: horizon + 1,
            deleted_keys: None,
            is_restored: false,
        }
    }

    /// Compares the snapshot's next row.
    ///
    /// # Errors
    /// [`LoadError::Contradicts`] and [`LoadError::Read`].
    pub fn row(&mut self, row: SourceRow<'_>) -> Result<(), LoadError> {
        let main = row.revision.main;
        let kv = KeyValueRef::decode(row.payload).map_err(|_| LoadError::Contradicts(main))?;
        self.last = main;
        if kv.key.is_empty() {
            self.compare_bump(row, &kv)?;
            self.is_restored |= main > self.revision && !row.tombstone && kv.mod_revision == 0;
        }
        match (main <= self.horizon, main <= self.revision) {
            (true, _) if kv.key.is_empty() => {}
            (true, true) => self.compare_version(row, kv.key)?,
            (true, false) => {
                self.differing.remove(kv.key);
                self.deleted_keys()?.remove(kv.key);
            }
            (false, true) if self.next_row()?.is_some_and(|own| is_same(&own, row)) => {}
            (false, true) => return Err(LoadError::Contradicts(main)),
            (false, false) => {}
        }
        Ok(())
    }

    /// Completes the comparison. Returns the second pass, which also copies `tables`.
    ///
    /// # Errors
    /// Every kind of [`LoadError`].
    pub fn finish(mut self, tables: &SnapshotTables) -> Result<Copies, LoadError> {
        let snapshot = self.last.max(self.compacted);
        if snapshot < self.revision {
            let store = self.revision;
            return Err(LoadError::Behind { snapshot, store });
        }
        if let Some(revision) = self.differing.values().min() {
            return Err(LoadError::Contradicts(*revision));
        }
        if let Some(own) = self.next_row()? {
            return Err(LoadError::Contradicts(own.revision.main));
        }
        let deleted_keys = if self.horizon > self.revision {
            std::mem::take(self.deleted_keys()?)
        } else if self.keys_at_horizon()? == self.shared.len() as u64 {
            BTreeSet::new()
        } else {
            return Err(LoadError::Contradicts(self.horizon));
        };
        // The store may have the only copy of these keys. An interrupted first load ends before any
        // earlier restore.
        if self.is_restored && !deleted_keys.is_empty() && self.reader.role() != Role::Loading {
            return Err(LoadError::Contradicts(self.revision));
        }
        Ok(Copies::new(
            &self.reader,
            tables,
            self.compacted,
            deleted_keys,
        ))
    }

    /// The row of a forced promotion records the revision before its bump. If the store has later
    /// revisions but not that row, it has writes that the source never had.
    fn compare_bump(&self, row: SourceRow<'_>, kv: &KeyValueRef<'_>) -> Result<(), LoadError> {
        if !(1..self.revision).contains(&kv.mod_revision) {
            return Ok(());
        }
        match self.reader.store().row(row.revision)? {
            Some(own) if is_same(&own, row) => Ok(()),
            _ => Err(LoadError::Contradicts(kv.mod_revision + 1)),
        }
    }

    fn compare_version(&mut self, row: SourceRow<'_>, key: &[u8]) -> Result<(), ReadError> {
        let query = Query {
            key,
            revision: self.horizon.min(self.revision),
            ..Query::default()
        };
        match self.reader.store().read(&query)?.rows.first() {
            Some(own) if is_same(own, row) => self.shared.push(row.revision),
            None if row.tombstone => {}
            _ => {
                self.differing.insert(key.to_vec(), row.revision.main);
                return Ok(());
            }
        }
        self.differing.remove(key);
        Ok(())
    }

    fn next_row(&mut self) -> Result<Option<Row>, ReadError> {
        if self.unread.is_empty() && self.next <= self.revision {
            let store = self.reader.store();
            let read_bytes = store.options().chunk_size(READ_BYTES);
            let rows = store.events(self.next, self.revision, read_bytes)?;
            self.next = rows.last().map_or(self.revision, |last| last.revision.main) + 1;
            self.unread = rows.into();
        }
        Ok(self.unread.pop_front())
    }

    fn keys_at_horizon(&self) -> Result<u64, ReadError> {
        let all = Query {
            key: EVERY_KEY,
            end: EVERY_KEY,
            revision: self.horizon,
            count_only: true,
            ..Query::default()
        };
        Ok(self.reader.store().read(&all)?.count)
    }

    fn deleted_keys(&mut self) -> Result<&mut BTreeSet<Vec<u8>>, ReadError> {
        if self.deleted_keys.is_none() {
            let mut deleted_keys = BTreeSet::new();
            self.reader
                .store()
                .metas_in(EVERY_KEY, EVERY_KEY, &mut |key, meta| {
                    if self.shared.binary_search(&meta.mod_revision).is_err() {
                        deleted_keys.insert(key.to_vec());
                    }
                    true
                })?;
            self.deleted_keys = Some(deleted_keys);
        }
        Ok(self.deleted_keys.get_or_insert_default())
    }
}

fn is_same(own: &Row, row: SourceRow<'_>) -> bool {
    (own.revision, own.tombstone, &own.payload[..]) == (row.revision, row.tombstone, row.payload)
}
