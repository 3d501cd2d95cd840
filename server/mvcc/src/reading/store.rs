//! The read interface of the store, for services, watchers and snapshots.
//!
//! [`Store`] reads at the newest published revision, [`View`] at a fixed one. Neither changes
//! anything.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::read_view::ReadView;
use crate::lmdb::page_cache::may_wait;
use crate::row::ROW_OVERHEAD_BYTES;
use crate::shared::Shared;
use crate::{Counters, Meta, Options, Page, Query, Read, ReadError, Revision, Row, Sizes, Table};

/// Reads the store at its published revision. Cheap to clone; any thread may read.
#[derive(Clone)]
pub struct Store(pub(crate) Arc<Shared>);

/// The store at one revision. Reads fail once a compaction has passed that revision.
#[derive(Clone)]
pub struct View {
    store: Store,
    revision: i64,
}

impl Store {
    /// A view at the published revision, for several reads that must agree with each other.
    pub fn view(&self) -> View {
        self.view_at(self.current())
    }

    /// A view in which `revision` is the newest one. It must be published.
    pub fn view_at(&self, revision: i64) -> View {
        View {
            store: self.clone(),
            revision,
        }
    }

    /// The changes of the revisions `from..=upto`, in order. Revisions above the published one are
    /// left out.
    ///
    /// Returns whole revisions until `max_bytes` is reached, and at least one if there is any. If
    /// the last returned revision is below `upto`, call again from the revision after it.
    ///
    /// # Errors
    /// [`ReadError::Compacted`] when `from` is below the compaction revision, so that changes may
    /// be missing.
    pub fn events(&self, from: i64, upto: i64, max_bytes: usize) -> Result<Vec<Row>, ReadError> {
        let rows = self.events_within(from, upto, max_bytes, usize::MAX)?;
        Ok(rows.unwrap_or_default())
    }

    /// Like [`events`](Self::events), but the rows never take more than `memory_bytes`. `None` if
    /// the first revision alone takes more.
    ///
    /// # Errors
    /// As [`events`](Self::events).
    pub fn events_within(
        &self,
        from: i64,
        upto: i64,
        max_bytes: usize,
        memory_bytes: usize,
    ) -> Result<Option<Vec<Row>>, ReadError> {
        let mut batch = Batch::new(max_bytes, memory_bytes, false);
        self.fill(&mut batch, Revision::new(from, 0), upto)?;
        Ok((!batch.full || !batch.rows.is_empty()).then_some(batch.rows))
    }

    /// The rows from `from` up to the revision `upto` that fit into `memory_bytes`, and at least one
    /// if there is any. Unlike [`events`](Self::events), they may end within a revision.
    ///
    /// # Errors
    /// As [`events`](Self::events).
    pub fn rows(
        &self,
        from: Revision,
        upto: i64,
        memory_bytes: usize,
    ) -> Result<Vec<Row>, ReadError> {
        let mut batch = Batch::new(usize::MAX, memory_bytes, true);
        self.fill(&mut batch, from, upto)?;
        Ok(batch.rows)
    }

    fn fill(&self, batch: &mut Batch, mut next: Revision, upto: i64) -> Result<(), ReadError> {
        while !batch.full {
            let state = self.0.state.read();
            if next.main < state.compacted {
                return Err(ReadError::Compacted);
            }
            let upto = upto.min(state.published);
            if next.main >= state.recent_rows.first() {
                let recent = state.recent_rows.from(next).take(self.0.keys_per_lock());
                let mut recent = recent
                    .take_while(|row| row.revision.main <= upto)
                    .peekable();
                if recent.peek().is_none() {
                    break;
                }
                recent.for_each(|row| {
                    batch.push(row.revision, row.payload.len(), || row.into_owned())
                });
            } else {
                may_wait()?;
                let border = state.recent_rows.first();
                let snapshot = state.env.snapshot()?;
                drop(state);
                snapshot.walk(next, upto.min(border - 1), |revision, header, payload| {
                    batch.push(revision, payload.len(), || {
                        Row::new(revision, header, payload)
                    });
                    Ok(!batch.full)
                })?;
                if upto < border {
                    break;
                }
                // Whole revisions are kept in memory, so none is split between LMDB and memory.
                next = Revision::new(border, 0);
                continue;
            }
            next = batch.next();
        }
        Ok(())
    }

    /// The row written at `revision`, for example a change's previous version. `None` if the
    /// revision is not published or compaction has removed the row.
    ///
    /// # Errors
    /// [`ReadError::Corrupt`] and [`ReadError::Storage`].
    pub fn row(&self, revision: Revision) -> Result<Option<Row>, ReadError> {
        let state = self.0.state.read();
        if revision.main > state.published {
            return Ok(None);
        }
        if revision.main >= state.recent_rows.first() {
            return Ok(state.recent_rows.get(revision).map(Cow::into_owned));
        }
        let mut reader = self.0.page_cache.begin(1)?;
        let snapshot = state.env.snapshot()?;
        drop(state);
        reader.row(&snapshot, revision, &[])
    }

    /// The entries of a small table at the published revision, in key order. Reads the whole table,
    /// so call it only at start. Afterwards, check for [a mismatch](Self::has_mismatch).
    ///
    /// # Errors
    /// [`ReadError::Storage`].
    pub fn table(&self, table: Table) -> Result<Vec<(Bytes, Bytes)>, ReadError> {
        let state = self.0.state.read();
        let queued: Vec<_> = state
            .queue
            .iter()
            .filter(|entry| !entry.tables.is_empty())
            .cloned()
            .collect();
        let snapshot = state.env.snapshot()?;
        drop(state);
        let mut entries: std::collections::BTreeMap<_, _> =
            snapshot.table(table)?.into_iter().collect();
        let changes = queued.iter().flat_map(|entry| &entry.tables);
        for change in changes.filter(|change| change.key.first() == Some(&table.0)) {
            let key = change.key.slice(1..);
            match &change.value {
                Some(value) => drop(entries.insert(key, value.clone())),
                None => drop(entries.remove(&key)),
            }
        }
        Ok(entries.into_iter().collect())
    }

    /// The options with which the store was opened.
    pub fn options(&self) -> &Options {
        &self.0.options
    }

    /// The store's sizes, for quotas and metrics.
    pub fn sizes(&self) -> Sizes {
        let state = self.0.state.read();
        let in_use_bytes = self.0.in_use_bytes.load(Ordering::Relaxed);
        Sizes {
            total_bytes: self.0.total_bytes.load(Ordering::Relaxed),
            in_use_bytes,
            logical_bytes: in_use_bytes + state.queued_bytes,
            unflushed_bytes: state.queued_bytes,
            keys: state.index.live_keys(),
        }
    }

    /// About how much compactions have removed since the start without freeing its pages, because
    /// these contain other rows too. It counts as in use until a defragmentation.
    pub fn stranded_bytes(&self) -> u64 {
        self.0.stranded_bytes.load(Ordering::Relaxed)
    }

    /// The memory that the key index uses, for metrics. It visits every node: some tens of
    /// microseconds per million keys.
    pub fn index_bytes(&self) -> usize {
        self.0.state.read().index.heap_bytes()
    }

    /// The number of open read transactions.
    pub fn open_reads(&self) -> usize {
        // Each transaction has a reference to the environment, and so has the store.
        Arc::strong_count(&self.0.state.read().env) - 1
    }

    /// Counts of what the store has done since it was opened.
    pub fn counters(&self) -> Counters {
        let before = self.0.counters.read();
        Counters {
            damaged_reads: before.damaged_reads + self.0.state.read().env.damaged_reads(),
            ..before
        }
    }

    /// Whether rows or table entries were ever found to differ from the manifest, without other proof
    /// of damage. This outlasts a restart, and ends when an import replaces the store.
    ///
    /// A mistake in the manifest would have the same effect, and on all members. So such a store
    /// still opens, writes and compacts, and its reads of keys may be wrong. It refuses exports and
    /// defragmentation.
    pub fn has_mismatch(&self) -> bool {
        self.0.state.read().env.has_mismatch()
    }

    /// How many reads of keys have waited for the disk since the store was opened.
    pub fn cold_reads(&self) -> u64 {
        self.0.page_cache.waits()
    }

    /// The newest durable revision: after a crash the store opens at this revision or a later one.
    pub fn durable(&self) -> i64 {
        self.0.state.read().durable
    }

    fn read_view(&self) -> ReadView<'_> {
        ReadView {
            shared: &self.0,
            latest: None,
            unpublished: &[],
            compacted: -1,
        }
    }
}

/// Collects rows until a size limit is reached.
struct Batch {
    rows: Vec<Row>,
    bytes: usize,
    max_bytes: usize,
    /// A revision that would take the rows beyond this is left out, even the first.
    memory_bytes: usize,
    /// Whether only the rest of that revision is left out, and never the first row.
    splits_revision: bool,
    full: bool,
}

impl Batch {
    fn new(max_bytes: usize, memory_bytes: usize, splits_revision: bool) -> Self {
        Self {
            rows: Vec::new(),
            bytes: 0,
            max_bytes,
            memory_bytes,
            splits_revision,
            full: false,
        }
    }

    /// Adds a row. Once the limit is reached, the next revision is refused, with all rows after it.
    fn push(&mut self, revision: Revision, bytes: usize, row: impl FnOnce() -> Row) {
        let begins = self
            .rows
            .last()
            .is_some_and(|last| last.revision.main != revision.main);
        self.full |= begins && self.bytes >= self.max_bytes;
        if self.full {
            return;
        }
        self.bytes += bytes;
        if self.bytes + (self.rows.len() + 1) * ROW_OVERHEAD_BYTES <= self.memory_bytes {
            return self.rows.push(row());
        }
        if !self.splits_revision {
            self.rows.retain(|row| row.revision.main < revision.main);
        } else if self.rows.is_empty() {
            self.rows.push(row());
        }
        self.full = true;
    }

    /// The position after the last row.
    fn next(&self) -> Revision {
        self.rows
            .last()
            .map_or(Revision::new(i64::MAX, 0), |last| last.revision.next())
    }
}

impl View {
    /// The revision that this view reads at.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    fn read_view(&self) -> ReadView<'_> {
        ReadView {
            latest: Some(self.revision),
            ..self.store.read_view()
        }
    }
}

macro_rules! impl_read {
    ($type:ty) => {
        impl Read for $type {
            fn read(&self, query: &Query<'_>) -> Result<Page, ReadError> {
                self.read_view().read(query)
            }

            fn meta(&self, key: &[u8]) -> Result<Option<Meta>, ReadError> {
                self.read_view().meta(key)
            }

            fn scan<'a>(&'a self, key: &'a [u8], end: &'a [u8], revision: i64) -> $crate::Scan<'a> {
                $crate::Scan {
                    view: self.read_view(),
                    range: $crate::index::KeyRange::new(key, end),
                    revision,
                }
            }

            fn current(&self) -> i64 {
                self.read_view().current()
            }

            fn compacted(&self) -> i64 {
                self.read_view().compacted()
            }
        }
    };
}
pub(crate) use impl_read;

impl_read!(Store);
impl_read!(View);
