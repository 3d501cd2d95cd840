//! A *load* brings a standby's store to the state of a snapshot of its source, with `Copy` records.
//! It is the same operation for the initial copy, after a gap and for failback.
//!
//! 1. [`Comparison`] reads the file, and rejects a conflict with the store where their histories
//!    overlap. It also finds the keys whose tombstones the source has compacted.
//! 2. [`Copies`] reads it again, and yields users and leases, the rows above the store's revision,
//!    and the compaction.
//!
//! The store must not change between the two. Until the last record, the cursor belongs to no
//! source, so after a crash the next load can continue with any file.
//!
//! While revisions are missing, the role is `LOADING`. Watch streams are closed in that role, and
//! also when a load changes users or roles. Only the last record compacts, so the last consistent
//! revision (`Lineage::whole_revision`) stays readable, and a forced promotion can return to it
//! (`standby/rollback.rs`).

mod comparison;
mod copies;

use keystead_mvcc::{ReadError, Revision};

pub use comparison::Comparison;
pub use copies::Copies;

/// A row of a snapshot.
#[derive(Clone, Copy, Debug)]
pub struct SourceRow<'a> {
    /// The revision of the change.
    pub revision: Revision,
    /// Whether the key was deleted.
    pub tombstone: bool,
    /// The encoded `KeyValue`.
    pub payload: &'a [u8],
    /// The time and the author. Empty if the snapshot has none.
    pub stamp: &'a [u8],
}

/// Why a store cannot be brought to the state of a snapshot. The store is unchanged.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The snapshot ends before the store does. It may come from a member that lags.
    #[error("the source is at revision {snapshot}, behind this cluster's revision {store}")]
    Behind {
        /// The snapshot's revision.
        snapshot: i64,
        /// The store's revision.
        store: i64,
    },
    /// The two histories differ at this revision.
    #[error("the source's history differs from this cluster's at revision {0}")]
    Contradicts(i64),
    /// The store cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}
