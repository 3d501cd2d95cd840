//! Errors from opening a log, and from calls of an open log.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use keystead_mvcc::REMEDY;

/// Why a log could not be opened. Nothing stored was changed, except that remains of a crash may
/// have been removed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Durable data are damaged or a file is missing. Opening the log would lose acknowledged
    /// entries.
    #[error("the log is corrupt: {} at offset {offset}: {reason}. {REMEDY}", file.display())]
    Corrupt {
        /// The damaged file.
        file: PathBuf,
        /// The offset of the first damaged batch.
        offset: u64,
        /// What is wrong.
        reason: &'static str,
    },
    /// A later release wrote this log. Start that release or a newer one.
    #[error("{} has format version {found}, this release reads up to {known}", file.display())]
    Version {
        /// The file with the unknown version.
        file: PathBuf,
        /// Its version.
        found: u16,
        /// The newest version that this release can read.
        known: u16,
    },
    /// The file system returned an error.
    #[error("{operation} {}: {source}", file.display())]
    Io {
        /// The operation.
        operation: &'static str,
        /// The file.
        file: PathBuf,
        /// The error.
        source: io::Error,
    },
}

/// Why an open log refused a call.
#[derive(Clone, Debug, thiserror::Error)]
pub enum WalError {
    /// A write or sync failed, now or earlier. Unacknowledged operations may or may not be on disk,
    /// so the log accepts nothing more. The process must end, and read the log again at its next
    /// start.
    #[error("the log failed: {operation} {}: {source}", file.display())]
    Failed {
        /// The operation that failed.
        operation: &'static str,
        /// The file.
        file: PathBuf,
        /// The error.
        source: Arc<io::Error>,
    },
    /// The entries do not follow the last one. Nothing was queued.
    #[error("entry {found} does not follow the log, which continues at {expected}")]
    OutOfOrder {
        /// The index that must follow.
        expected: u64,
        /// The index of the given entry.
        found: u64,
    },
    /// The entry or vote is too large for the log's format. Nothing was queued.
    #[error("{what} of {size_bytes} bytes is larger than the log can store")]
    TooLarge {
        /// What is too large.
        what: &'static str,
        /// Its size.
        size_bytes: usize,
    },
    /// Too many bytes wait for the disk. Nothing was queued. Try again later.
    #[error("{queued_bytes} bytes are waiting for the disk already")]
    QueueFull {
        /// The bytes that wait.
        queued_bytes: usize,
    },
    /// The checksum of a stored entry does not match.
    #[error("entry {index} in {} at offset {offset} is damaged. {REMEDY}", file.display())]
    Damaged {
        /// The entry's index.
        index: u64,
        /// The file that contains it.
        file: PathBuf,
        /// The offset of its payload.
        offset: u64,
    },
    /// A stored entry could not be read.
    #[error("reading {}: {source}", file.display())]
    Read {
        /// The file that contains it.
        file: PathBuf,
        /// The error.
        source: Arc<io::Error>,
    },
    /// The log was closed.
    #[error("the log is closed")]
    Closed,
}

impl WalError {
    /// Whether the disk or the user's quota was full.
    pub(super) fn is_disk_full(&self) -> bool {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        match self {
            Self::Failed { source, .. } => matches!(source.kind(), StorageFull | QuotaExceeded),
            _ => false,
        }
    }
}

impl From<WalError> for io::Error {
    fn from(error: WalError) -> io::Error {
        let kind = match &error {
            WalError::Failed { source, .. } | WalError::Read { source, .. } => source.kind(),
            WalError::OutOfOrder { .. } | WalError::TooLarge { .. } => io::ErrorKind::InvalidInput,
            WalError::QueueFull { .. } => io::ErrorKind::WouldBlock,
            WalError::Damaged { .. } => io::ErrorKind::InvalidData,
            WalError::Closed => io::ErrorKind::BrokenPipe,
        };
        io::Error::new(kind, error)
    }
}
