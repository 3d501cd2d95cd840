//! The queries of the store, their results and their errors.

use crate::{DamagedRow, Meta, Revision, Row, StorageError};

/// A read of a key or a range at one revision.
#[derive(Clone, Copy, Debug, Default)]
pub struct Query<'a> {
    /// The first key.
    pub key: &'a [u8],
    /// etcd's `range_end`: empty for `key` alone, `"\0"` for all keys from `key` on, otherwise the
    /// first key after the range.
    pub end: &'a [u8],
    /// The revision to read at. Zero or less means the latest.
    pub revision: i64,
    /// The most rows to return; 0 for all.
    pub limit: usize,
    /// Return only the count.
    pub count_only: bool,
}

/// The result of a [`Query`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The rows, in key order.
    pub rows: Vec<Row>,
    /// The number of keys in the range at that revision, regardless of the limit.
    pub count: u64,
    /// Whether the limit left out rows.
    pub more: bool,
    /// The revision of the rows.
    pub revision: i64,
    /// The store's revision when it was read.
    pub current: i64,
}

/// The hash of [`Store::hash_kv`](crate::Store::hash_kv).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// The CRC-32C, over the same bytes as in etcd.
    pub hash: u32,
    /// The compaction revision when the hash was computed, -1 for none.
    pub compact_revision: i64,
    /// The last revision in the hash.
    pub hash_revision: i64,
}

/// The sizes of the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sizes {
    /// The size of the data file at the last flush, with its free pages.
    pub total_bytes: u64,
    /// The size of the used pages at the last flush.
    pub in_use_bytes: u64,
    /// The used pages plus the data that is not flushed yet.
    pub logical_bytes: u64,
    /// The rows and table changes that are not flushed yet.
    pub unflushed_bytes: u64,
    /// The number of live keys.
    pub keys: u64,
}

/// Why a read failed.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The revision was compacted. Read at a newer one.
    #[error("the revision has been compacted")]
    Compacted,
    /// The revision is above the store's current revision.
    #[error("the revision is in the future")]
    Future,
    /// A stored row is damaged. The member's data must be replaced.
    #[error(transparent)]
    Corrupt(#[from] DamagedRow),
    /// LMDB or the file system failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl ReadError {
    /// Whether the stored data are at fault, so that a restart would meet the error again.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Corrupt(_) => true,
            Self::Storage(error) => error.is_damage(),
            Self::Compacted | Self::Future => false,
        }
    }

    /// Drops a mismatch, which the store has noted. For work that must go on even if the manifest
    /// is wrong on all members: the start, and compaction.
    pub(crate) fn unless_mismatch(self) -> Result<(), Self> {
        match self {
            Self::Storage(StorageError::Mismatch(_)) => Ok(()),
            other => Err(other),
        }
    }
}

impl StorageError {
    /// The error of an access to a row. A damaged page is then the same as a wrong checksum.
    pub(crate) fn of_row(self, revision: Revision) -> ReadError {
        match self {
            Self::DamagedPage(_) => DamagedRow { revision }.into(),
            other => other.into(),
        }
    }
}

/// The metadata of the version that a row wrote. The row must not be a tombstone.
pub(crate) fn meta_of(row: &Row) -> Result<Meta, DamagedRow> {
    let damaged = DamagedRow {
        revision: row.revision,
    };
    let kv = crate::KeyValueRef::decode(&row.payload).map_err(|_| damaged)?;
    Ok(Meta {
        create_revision: kv.create_revision,
        mod_revision: row.revision,
        version: kv.version,
        lease: kv.lease,
    })
}
