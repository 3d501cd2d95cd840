//! What every reader of the store can do.
//!
//! [`Store`](crate::Store) and [`View`](crate::View) implement [`Read`] for services;
//! [`Txn`](crate::Txn), which sees its own writes, implements it for the state machine.

use crate::{Meta, Page, Query, ReadError, Scan};

/// Reads at a published revision, or with the own writes of a transaction.
pub trait Read {
    /// Reads a key or a range.
    ///
    /// # Errors
    /// Every kind of [`ReadError`].
    fn read(&self, query: &Query<'_>) -> Result<Page, ReadError>;

    /// Begins to read a range in chunks. `end` is as in [`Query`]. `revision` must be
    /// [`current`](Self::current) or older.
    fn scan<'a>(&'a self, key: &'a [u8], end: &'a [u8], revision: i64) -> Scan<'a>;

    /// The metadata of a live key. `None` if the key does not exist.
    ///
    /// # Errors
    /// [`ReadError::Compacted`] when a compaction has passed the revision. [`ReadError::Corrupt`]
    /// and [`ReadError::Storage`] when the metadata had to be read from disk. A [`Txn`](crate::Txn)
    /// never fails here.
    fn meta(&self, key: &[u8]) -> Result<Option<Meta>, ReadError>;

    /// Calls `each` for the live keys of a range in key order until it returns false.
    ///
    /// # Errors
    /// As [`meta`](Self::meta).
    fn metas_in(
        &self,
        key: &[u8],
        end: &[u8],
        each: &mut dyn FnMut(&[u8], &Meta) -> bool,
    ) -> Result<(), ReadError> {
        let scan = self.scan(key, end, self.current());
        scan.metas(0, |key, meta| Ok(each(key, meta)))
    }

    /// The latest revision that this reader sees.
    fn current(&self) -> i64;

    /// Revisions below this one cannot be read. -1 before the first compaction.
    fn compacted(&self) -> i64;
}
