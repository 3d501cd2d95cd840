//! Errors of LMDB and the file system. A full disk has its own kind, because the member can recover
//! from it.

use std::io;
use std::path::PathBuf;

use heed::MdbError;

use crate::remedy::REMEDY;

/// An error of LMDB or the file system.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The disk, the user's disk quota or the map is full. Earlier commits are kept.
    #[error("no space is left for the store")]
    Full,
    /// Reading or writing a file failed. After a failed sync only a restart can tell what is on the
    /// disk.
    #[error("the store's files: {0}")]
    Io(io::Error),
    /// The disk has failed a read of a scrub. That is damage only if it lasts.
    #[error("the disk cannot read the store: {0}")]
    Unreadable(io::Error),
    /// The process may not map the store's file. The field is the size of the map in bytes.
    #[error(
        "no address space is left to map {0} bytes for the store; a copy needs as much again. Raise the limit \
         (ulimit -v, LimitAS)"
    )]
    AddressSpace(u64),
    /// LMDB reported an error.
    #[error("LMDB: {0}")]
    Lmdb(String),
    /// A page is malformed or outdated, or does not fit into its tree.
    #[error("a page of the store is damaged ({0}). {REMEDY}")]
    DamagedPage(String),
    /// The data file lacks pages that are in use.
    #[error("{file} is truncated: it ends after {size_bytes} bytes. {REMEDY}")]
    Truncated {
        /// The data file.
        file: PathBuf,
        /// Its size.
        size_bytes: u64,
    },
    /// The data file does not exist.
    #[error("the store is damaged: {0} is missing. {REMEDY}")]
    Missing(PathBuf),
    /// Only the manifest shows that rows or table entries are missing or outdated. The field says
    /// which. See [`Store::has_mismatch`](crate::Store::has_mismatch).
    #[error("the store is damaged: {0} differ from the store's manifest. {REMEDY}")]
    Mismatch(String),
    /// An entry of a small table is damaged.
    #[error("an entry of table {table} in {dir} is damaged. {REMEDY}")]
    DamagedTable {
        /// The environment's directory.
        dir: PathBuf,
        /// The table's number.
        table: u8,
    },
}

impl StorageError {
    /// Whether the stored data are at fault, so that a restart would meet the error again.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::DamagedPage(_)
            | Self::Truncated { .. }
            | Self::Missing(_)
            | Self::Mismatch(_)
            | Self::DamagedTable { .. } => true,
            Self::Full
            | Self::Io(_)
            | Self::Unreadable(_)
            | Self::AddressSpace(_)
            | Self::Lmdb(_) => false,
        }
    }
}

impl From<heed::Error> for StorageError {
    fn from(error: heed::Error) -> Self {
        match error {
            heed::Error::Mdb(MdbError::MapFull) => Self::Full,
            // `BadTxn` follows a missing page whose error LMDB has not passed on.
            heed::Error::Mdb(
                cause @ (MdbError::Corrupted
                | MdbError::PageNotFound
                | MdbError::Invalid
                | MdbError::Incompatible
                | MdbError::VersionMismatch
                | MdbError::MapResized
                | MdbError::BadDbi
                | MdbError::BadTxn
                | MdbError::CursorFull),
            ) => Self::DamagedPage(cause.to_string()),
            heed::Error::Io(error) => error.into(),
            other => Self::Lmdb(other.to_string()),
        }
    }
}

impl From<io::Error> for StorageError {
    fn from(error: io::Error) -> Self {
        if is_full(&error) {
            Self::Full
        } else {
            Self::Io(error)
        }
    }
}

/// Whether the disk or the user's disk quota is full.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}
