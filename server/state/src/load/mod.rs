//! Finds the copies that bring a standby's store to the state of a snapshot of its source.
//!
//! ```text
//! first pass over the snapshot's rows    Comparison: has the store the same history, and which of its keys are gone?
//! second pass                            Copies: users and leases, the rows above the store's revision, compaction
//! ```
//! The first copy and the catching up after a gap are the same operation. An interrupted load may continue with
//! another snapshot. The store must not change between the start of the comparison and the first copy.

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
