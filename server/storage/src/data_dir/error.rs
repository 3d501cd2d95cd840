//! Why a data directory is refused. Each text says what to do.

use std::io;
use std::path::{Path, PathBuf};

use keystead_mvcc::REMEDY;

use super::identity::Identity;

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process has locked the directory.
    #[error(
        "data directory {0} is in use by another process: stop that process, or choose another directory with --data-dir"
    )]
    InUse(PathBuf),
    /// The directory is not empty and does not belong to Keystead.
    #[error(
        "data directory {dir} holds {found}, which keystead did not write: choose an empty directory with --data-dir"
    )]
    Foreign {
        /// The directory.
        dir: PathBuf,
        /// One foreign file in it.
        found: String,
    },
    /// The directory has the data of an etcd member.
    #[error(
        "data directory {dir} holds the data of an etcd member: stop etcd, copy the data with `keystead snapshot restore \
         {dir} --data-dir NEW`, and start with --data-dir NEW"
    )]
    Etcd {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory has two sets of data, and only the operator knows which one counts.
    #[error(
        "data directory {dir} holds two sets of data, {first} and {second}: move the one that the member must not serve out \
         of the directory"
    )]
    Mixed {
        /// The directory.
        dir: PathBuf,
        /// The files of one set.
        first: &'static str,
        /// The files of the other.
        second: &'static str,
    },
    /// A restored member would apply the log of the member that it replaces.
    #[error(
        "data directory {dir} was just restored, and {log} holds a log from before: move that log away, or choose another --wal-dir"
    )]
    OldLog {
        /// The directory.
        dir: PathBuf,
        /// The directory of the log.
        log: PathBuf,
    },
    /// The files of an early build of 0.1.0 cannot be moved by renaming them.
    #[error(
        "the files of data directory {0} must move to its subdirectory member, which is on another file system: \
         remove that subdirectory, or move FORMAT, store and wal there yourself"
    )]
    OtherFileSystem(PathBuf),
    /// A start was interrupted while it moved the files of an early build of 0.1.0.
    #[error(
        "the files of data directory {0} are being moved to member/: start the member to complete that"
    )]
    Migrating(PathBuf),
    /// A restore was interrupted.
    #[error(
        "data directory {0} holds an unfinished restore: run `keystead snapshot restore` again with the same --data-dir"
    )]
    Unfinished(PathBuf),
    /// A snapshot can only be restored into an empty directory.
    #[error(
        "data directory {dir} is not empty (it holds {found:?}): choose another with --data-dir"
    )]
    NotEmpty {
        /// The directory.
        dir: PathBuf,
        /// One file in it.
        found: String,
    },
    /// A later release wrote the directory.
    #[error(
        "data directory {dir} has format {found} and this release reads format {read}: run a newer release"
    )]
    Newer {
        /// The directory.
        dir: PathBuf,
        /// Its version.
        found: u32,
        /// The newest version that this release reads.
        read: u32,
    },
    /// The `FORMAT` file is damaged.
    #[error("the FORMAT file of data directory {0} is damaged. {REMEDY}")]
    Damaged(PathBuf),
    /// The directory belongs to another member or cluster.
    #[error(
        "data directory {dir} belongs to member {:016x} of cluster {:016x}, not to member {:016x} of cluster {:016x}: \
         start that member, or choose another directory with --data-dir",
        found.member_id, found.cluster_id, expected.member_id, expected.cluster_id
    )]
    OtherMember {
        /// The directory.
        dir: PathBuf,
        /// The owner.
        found: Identity,
        /// The member that tried to open it.
        expected: Identity,
    },
    /// The file system returned an error.
    #[error("data directory {dir}: {verb}: {source}")]
    Io {
        /// The directory.
        dir: PathBuf,
        /// The operation that failed.
        verb: &'static str,
        /// The error.
        source: io::Error,
    },
}

impl DataDirError {
    /// Wraps an error of the file system in `dir`.
    pub fn io(dir: &Path, verb: &'static str) -> impl Fn(io::Error) -> Self {
        move |source| Self::Io {
            dir: dir.to_owned(),
            verb,
            source,
        }
    }
}
