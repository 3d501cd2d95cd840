//! The history that a hub reads: revisions that a watcher missed, and previous versions of keys.
//!
//! [`History`] is a trait so that the hub's tests can use a model. In a member it is the store.

use std::collections::HashMap;

use bytes::Bytes;
use keystead_mvcc::{Read, ReadError, Revision, Row, Store, without_waiting};

use crate::threads::readers::Readers;
use crate::threads::task::spawn_local;

/// The memory for the rows of one part of a large revision.
const PART_BYTES: usize = 256 << 10;
/// How many previous versions are asked of the disk together.
pub(super) const PREVIOUS_AHEAD: usize = 64;

/// Read access to past revisions.
pub trait History {
    /// The newest published revision.
    fn revision(&self) -> i64;

    /// The revision of the last compaction, or a number below 1 if there was none.
    fn compacted(&self) -> i64;

    /// Returns the rows of the revisions `from..=upto` in order. It returns whole revisions, at
    /// least one, and stops when they have `max_bytes`. They never take more than `memory_bytes`:
    /// None if the first revision does.
    ///
    /// # Errors
    /// [`ReadError::Compacted`] when compaction may have removed rows of `from` or later.
    fn events(
        &self,
        from: i64,
        upto: i64,
        max_bytes: usize,
        memory_bytes: usize,
    ) -> Result<Option<Vec<Row>>, ReadError>;

    /// Returns the next rows of the revision of `from`, as many as fit into `memory_bytes`. Empty
    /// only at the end of the revision.
    ///
    /// # Errors
    /// As [`events`](Self::events).
    fn part_of_revision(&self, from: Revision, memory_bytes: usize) -> Result<Vec<Row>, ReadError>;

    /// Returns one row, or None if it has been compacted.
    ///
    /// # Errors
    /// The storage's read errors.
    fn row(&self, revision: Revision) -> Result<Option<Row>, ReadError>;

    /// Announces calls of [`row`](Self::row), so that a disk can serve them together.
    fn read_ahead(&self, revisions: &[Revision]);

    /// Runs `read` at once. None if that would wait for the disk. The hub reads rows only through
    /// this method and [`later`](Self::later).
    fn now<T>(&self, read: impl FnOnce(&dyn History) -> T) -> Option<T>
    where
        Self: Sized;

    /// Runs `read` where it may wait for the disk, and returns at once. If the member stops, `read`
    /// is dropped instead.
    fn later(&self, read: LaterRead);
}

/// A read that sends its result back by itself.
pub type LaterRead = Box<dyn FnOnce(&dyn History) + Send>;

/// The history in a member's store.
#[derive(Clone)]
pub(crate) struct StoredHistory {
    store: Store,
    readers: Readers,
}

impl StoredHistory {
    pub(crate) fn new(store: Store, readers: Readers) -> Self {
        Self { store, readers }
    }
}

impl History for StoredHistory {
    fn revision(&self) -> i64 {
        self.store.current()
    }

    fn compacted(&self) -> i64 {
        self.store.compacted()
    }

    fn events(
        &self,
        from: i64,
        upto: i64,
        max_bytes: usize,
        memory_bytes: usize,
    ) -> Result<Option<Vec<Row>>, ReadError> {
        self.store
            .events_within(from, upto, max_bytes, memory_bytes)
    }

    fn part_of_revision(&self, from: Revision, memory_bytes: usize) -> Result<Vec<Row>, ReadError> {
        self.store.rows(from, from.main, memory_bytes)
    }

    fn row(&self, revision: Revision) -> Result<Option<Row>, ReadError> {
        self.store.row(revision)
    }

    fn read_ahead(&self, revisions: &[Revision]) {
        self.store.read_ahead(revisions);
    }

    fn now<T>(&self, read: impl FnOnce(&dyn History) -> T) -> Option<T> {
        without_waiting(|| read(self))
    }

    fn later(&self, read: LaterRead) {
        let history = self.clone();
        spawn_local(async move {
            let permit = history.readers.acquire().await;
            permit.run(move || read(&history)).await.ok();
        });
    }
}

/// The rows of a revision of any size, in parts.
pub(super) fn parts_of(
    history: &dyn History,
    revision: i64,
) -> impl Iterator<Item = Result<Vec<Row>, ReadError>> {
    let mut next = Some(Revision::new(revision, 0));
    std::iter::from_fn(
        move || match history.part_of_revision(next.take()?, PART_BYTES) {
            Ok(rows) => {
                next = Some(rows.last()?.revision.next());
                Some(Ok(rows))
            }
            Err(error) => Some(Err(error)),
        },
    )
}

/// Results of [`previous`], by the revision of the newer row.
pub(super) type PreviousVersions = HashMap<Revision, Option<Bytes>>;

/// Returns the version of the key that `row` replaced, for watchers with `prev_kv`: the key's value
/// one revision earlier. None when `row` created the key or when that revision is compacted.
pub(super) fn previous(history: &dyn History, row: &Row) -> Result<Option<Bytes>, ReadError> {
    let before = row.revision.main - 1;
    let mut next = row.previous.filter(|_| before >= history.compacted());
    while let Some(revision) = next
        && let Some(earlier) = history.row(revision)?
    {
        if revision.main <= before {
            return Ok(Some(earlier.payload));
        }
        next = earlier.previous;
    }
    Ok(None)
}
