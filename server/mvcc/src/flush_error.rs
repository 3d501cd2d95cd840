//! The errors of writes to the data file: flushes, compaction, defragmentation and imports.

use crate::{DamagedRow, ReadError, StorageError};

/// Why the flusher failed. Everything that was durable before still is.
#[derive(Debug, thiserror::Error)]
pub enum FlushError {
    /// No space is left. Nothing changed. Free some space and try again.
    #[error("no space is left for the store")]
    Full,
    /// An import replaced the store while it was copied. Try again.
    #[error("the store was replaced while it was copied")]
    Overtaken,
    /// The caller stopped the copy of the store.
    #[error("the copy of the store was cancelled")]
    Cancelled,
    /// A stored row is damaged.
    #[error(transparent)]
    Corrupt(#[from] DamagedRow),
    /// A copy or an import failed and was removed. The store in use is unharmed.
    #[error(transparent)]
    Abandoned(StorageError),
    /// Writing or syncing failed. Only a restart can tell what is on the disk, so the process must
    /// end.
    #[error(transparent)]
    Storage(StorageError),
}

impl FlushError {
    /// The error of a step that wrote only to an environment which is not in use.
    pub(crate) fn in_copy(error: impl Into<Self>) -> Self {
        match error.into() {
            Self::Storage(error) => Self::Abandoned(error),
            other => other,
        }
    }
}

impl From<StorageError> for FlushError {
    fn from(error: StorageError) -> Self {
        match error {
            StorageError::Full => Self::Full,
            other => Self::Storage(other),
        }
    }
}

impl From<ReadError> for FlushError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Corrupt(damaged) => Self::Corrupt(damaged),
            ReadError::Storage(error) => error.into(),
            // The flusher reads only revisions that exist.
            ReadError::Compacted | ReadError::Future => {
                Self::Storage(StorageError::Lmdb(error.to_string()))
            }
        }
    }
}
