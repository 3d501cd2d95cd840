//! The write interface of the store, for the applier: log entries in order, each with any number of
//! records.
//!
//! ```text
//! begin .. put/delete_range .. finish    one record, at most one new revision
//! copy                                   a row of another store, at its revision there
//! set_stamp                              what the following rows are stored with
//! set, compact                           small tables, compaction
//! seal                                   ends the entry: readers see it, the flusher may write it
//! ```
//!
//! Each write changes the index at once, under the lock. Readers skip its revision until `seal`
//! publishes it. There is no rollback, so a record must be checked before it writes.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};

use crate::index::{Cursor, KeyRange};
use crate::reading::read_view::ReadView;
use crate::reading::store::impl_read;
use crate::row_run::Run;
use crate::shared::{SealedEntry, Shared, TableChange};
use crate::{KeyValueRef, Meta, Page, Query, Read, ReadError, Revision, Row, Rows, Stamp, Table};

/// Rows are encoded into memory blocks of this size. Rows leave memory in the same order, so a
/// block is freed as a whole. A payload longer than half a block gets its own allocation.
const BLOCK_BYTES: usize = 32 << 10;

/// So many tombstones in a row are packed together. Smaller deletions stay as they are.
const PACKED_ROWS: usize = 1024;

/// The one writer of a store.
pub struct Writer {
    shared: Arc<Shared>,
    /// The free part of the current block.
    block: BytesMut,
    /// The store's revision, with the current entry.
    revision: i64,
    published: i64,
    compacted: i64,
    /// The first compaction of the current entry.
    first_compaction: Option<i64>,
    runs: Vec<Run>,
    /// How many of the last runs are single rows that can be packed together.
    packable: usize,
    tables: Vec<TableChange>,
    stamp: Stamp,
}

/// What a log entry changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// The entry's first revision. Greater than `last` if the entry made no revision.
    pub first: i64,
    /// The store's revision after the entry.
    pub last: i64,
    /// The entry's changes in order.
    pub rows: Rows,
    /// The total size of the rows' payloads.
    pub payload_bytes: usize,
}

impl Writer {
    pub(crate) fn new(shared: Arc<Shared>) -> Self {
        let state = shared.state.read();
        let (revision, compacted) = (state.published, state.compacted);
        drop(state);
        Self {
            shared,
            block: BytesMut::new(),
            revision,
            published: revision,
            compacted,
            first_compaction: None,
            runs: Vec::new(),
            packable: 0,
            tables: Vec::new(),
            stamp: Stamp::default(),
        }
    }

    /// Continues from the store that [`Flusher::install`](crate::Flusher::install) has put in place
    /// of the old one.
    pub fn reload(&mut self) {
        *self = Self::new(self.shared.clone());
    }

    /// Begins a record. All changes of the record share the next revision.
    pub fn begin(&mut self) -> Txn<'_> {
        Txn {
            main: self.revision + 1,
            sub: 0,
            writer: self,
        }
    }

    /// The store's revision, with the current entry.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Stores all rows from now on with this stamp.
    pub fn set_stamp(&mut self, stamp: Stamp) {
        self.stamp = stamp;
    }

    /// The stamp of the next row.
    pub fn stamp(&self) -> &Stamp {
        &self.stamp
    }

    /// Appends a row of another store with its revisions and version, and returns the version that
    /// it replaces.
    ///
    /// Rows must come in order, and all rows of a revision in one entry. Revisions may be left out;
    /// the caller must then compact past them before readers may use the store. A row without a key
    /// only moves the revision.
    pub fn copy(
        &mut self,
        revision: Revision,
        tombstone: bool,
        kv: &KeyValueRef<'_>,
    ) -> Option<Meta> {
        let head = Meta {
            create_revision: kv.create_revision,
            mod_revision: revision,
            version: kv.version,
            lease: kv.lease,
        };

        let mut state = self.shared.state.write();
        let previous = match (kv.key, tombstone) {
            ([], _) => None,
            (key, true) => state.index.delete(key, revision),
            (key, false) => state.index.put_with(key, revision, |_| head),
        };
        drop(state);

        self.push(revision, previous.as_ref(), tombstone, kv);
        self.revision = revision.main;
        previous
    }

    /// The number of keys in a range. `end` follows etcd's convention, as in [`Query`]. The count
    /// comes from the index's inner nodes, without visiting the keys.
    pub fn count(&self, key: &[u8], end: &[u8]) -> u64 {
        let state = self.shared.state.read();
        let newest = state.index.newest();
        let count = state.index.count(KeyRange::new(key, end), newest);
        count.expect("the newest keys are counted in the tree's nodes")
    }

    /// Writes `key` of a small table, or removes it. The change becomes durable together with the
    /// entry's rows.
    ///
    /// # Panics
    /// When `key` is longer than [`Table::MAX_KEY_BYTES`].
    pub fn set(&mut self, table: Table, key: &[u8], value: Option<&[u8]>) {
        assert!(
            key.len() <= Table::MAX_KEY_BYTES,
            "a table's key must be refused before it is proposed"
        );
        self.tables.push(TableChange::new(table, key, value));
    }

    /// Makes all revisions below `revision` unreadable: at once for this entry's records, for other
    /// readers when the entry is sealed.
    ///
    /// # Errors
    /// [`ReadError::Compacted`] when `revision` is compacted already, [`ReadError::Future`] when it
    /// is above the store's revision. Nothing has changed then.
    pub fn compact(&mut self, revision: i64) -> Result<(), ReadError> {
        if revision <= self.compacted {
            return Err(ReadError::Compacted);
        }
        if revision > self.revision {
            return Err(ReadError::Future);
        }

        self.compacted = revision;
        self.first_compaction.get_or_insert(revision);
        Ok(())
    }

    /// Completes the entry at `position` of the log: publishes its revisions to readers and queues
    /// it for the flusher.
    ///
    /// `applied` is stored with the entry. [`Store::open`](crate::Store::open) returns it if this
    /// was the last flushed entry.
    pub fn seal(&mut self, position: u64, applied: Bytes) -> Sealed {
        let runs = std::mem::take(&mut self.runs);
        self.packable = 0;
        let entry = Arc::new(SealedEntry {
            position,
            applied,
            revision: self.revision,
            compacted: self.compacted,
            first_compaction: self.first_compaction.take(),
            tables: std::mem::take(&mut self.tables),
            row_bytes: runs.iter().map(Run::cost).sum(),
        });
        assert!(self.published <= self.revision, "the revision goes back");
        assert!(
            runs.last()
                .is_none_or(|run| run.last().main <= self.revision),
            "a row is newer than its entry"
        );
        let first = self.published + 1;
        self.published = self.revision;

        // Readers ignore rows above the published revision, so most rows can be added before the
        // last lock.
        let (ahead, last) = runs.split_at(runs.len().saturating_sub(self.shared.keys_per_lock()));
        for some in ahead.chunks(self.shared.keys_per_lock()) {
            self.shared.state.write().recent_rows.append(some);
        }

        // One lock covers the rest, so that readers and the flusher see all of the entry or none of
        // it.
        let mut state = self.shared.state.write();
        state.recent_rows.append(last);
        state.published = self.revision;
        state.compacted = self.compacted;
        state.queued_bytes += entry.cost() as u64;
        state.queue.push_back(entry);
        state.index.trim();
        drop(state);

        Sealed {
            first,
            last: self.revision,
            payload_bytes: runs.iter().map(Run::payload_bytes).sum(),
            rows: Rows::of(runs),
        }
    }

    fn push(
        &mut self,
        revision: Revision,
        previous: Option<&Meta>,
        tombstone: bool,
        kv: &KeyValueRef<'_>,
    ) {
        let payload = self.encode(kv);
        let previous = previous.map(|meta| meta.mod_revision);
        let row = Row {
            revision,
            previous,
            tombstone,
            payload,
            stamp: self.stamp.clone(),
        };
        let precedes = |last: &Row| last.revision.next() == revision && last.stamp == row.stamp;
        self.packable = match self.runs.last() {
            _ if !Run::can_pack(&row) => 0,
            Some(Run::One(last)) if precedes(last) => self.packable + 1,
            _ => 1,
        };
        self.runs.push(Run::One(row));
        if self.packable == self.shared.options.chunk_size(PACKED_ROWS) {
            self.pack();
        }
    }

    fn pack(&mut self) {
        let first = self.runs.len() - std::mem::take(&mut self.packable);
        let packed = Run::pack(&self.runs[first..]);
        self.runs.truncate(first);
        self.runs.push(packed);
        // The log of created and deleted keys must not grow with the deletion either. Readers count
        // by a scan if it lacks a change.
        self.shared.state.write().index.trim();
    }

    fn encode(&mut self, kv: &KeyValueRef<'_>) -> Bytes {
        let len = kv.encoded_len();
        if len > BLOCK_BYTES / 2 {
            return kv.encode();
        }
        if self.block.capacity() < len {
            self.block = BytesMut::with_capacity(BLOCK_BYTES);
        }
        kv.encode_into(&mut self.block);
        self.block.split().freeze()
    }
}

/// The reads and writes of one record. Reads see the record's own writes. Dropping it keeps what
/// was written: there is no rollback.
pub struct Txn<'w> {
    writer: &'w mut Writer,
    main: i64,
    sub: u32,
}

impl Txn<'_> {
    /// Writes `key` and returns the version that was replaced.
    pub fn put(&mut self, key: &[u8], value: &[u8], lease: i64) -> Option<Meta> {
        let revision = self.next();
        let previous = self
            .writer
            .shared
            .state
            .write()
            .index
            .put(key, revision, lease);

        let kv = KeyValueRef {
            key,
            create_revision: previous
                .as_ref()
                .map_or(revision.main, |meta| meta.create_revision),
            mod_revision: revision.main,
            version: previous.as_ref().map_or(1, |meta| meta.version + 1),
            value,
            lease,
        };
        self.writer.push(revision, previous.as_ref(), false, &kv);
        previous
    }

    /// Deletes the keys of a range in key order and returns their number. Calls `each` for each
    /// deleted key. `end` follows etcd's convention, as in [`Query`].
    pub fn delete_range(
        &mut self,
        key: &[u8],
        end: &[u8],
        each: &mut dyn FnMut(&[u8], &Meta),
    ) -> u64 {
        if end.is_empty() {
            return self.delete(key, each).into();
        }

        let range = KeyRange::new(key, end);
        let mut cursor = Cursor::new();
        let mut deleted = 0;
        while !cursor.is_done() {
            let mut keys = Vec::new();
            self.writer.shared.state.read().index.scan_newest(
                range,
                &mut cursor,
                self.writer.shared.keys_per_lock(),
                |key, _| {
                    keys.push(key.to_vec());
                    true
                },
            );
            deleted += keys
                .iter()
                .map(|key| u64::from(self.delete(key, each)))
                .sum::<u64>();
        }
        deleted
    }

    fn delete(&mut self, key: &[u8], each: &mut dyn FnMut(&[u8], &Meta)) -> bool {
        let revision = Revision::new(self.main, self.sub);
        let Some(previous) = self.writer.shared.state.write().index.delete(key, revision) else {
            return false;
        };
        self.sub += 1;
        each(key, &previous);

        let kv = KeyValueRef {
            key,
            ..Default::default()
        };
        self.writer.push(revision, Some(&previous), true, &kv);
        true
    }

    fn next(&mut self) -> Revision {
        let revision = Revision::new(self.main, self.sub);
        self.sub += 1;
        revision
    }

    /// Whether the record has written anything, and so uses a revision.
    pub fn changed(&self) -> bool {
        self.sub > 0
    }

    /// Ends the record, as dropping it does, and returns the store's revision after it.
    pub fn finish(self) -> i64 {
        self.latest()
    }

    fn latest(&self) -> i64 {
        if self.changed() {
            self.main
        } else {
            self.writer.revision
        }
    }

    fn read_view(&self) -> ReadView<'_> {
        ReadView {
            shared: &self.writer.shared,
            latest: Some(self.latest()),
            unpublished: &self.writer.runs,
            compacted: self.writer.compacted,
        }
    }
}

impl Drop for Txn<'_> {
    fn drop(&mut self) {
        self.writer.revision = self.latest();
    }
}

impl_read!(Txn<'_>);
