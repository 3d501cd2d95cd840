//! What may be wrong with a snapshot file or the database of an etcd member.

use std::io;
use std::path::{Path, PathBuf};

use super::bolt::Damage;

/// A file that cannot be used, and why.
#[derive(Debug, thiserror::Error)]
#[error("{} {problem}", path.display())]
pub struct FileError {
    /// The file.
    pub path: PathBuf,
    /// What is wrong with it.
    pub problem: FileProblem,
}

/// Why a file cannot be used. The texts continue a sentence that begins with the file's name.
#[derive(Debug, thiserror::Error)]
pub enum FileProblem {
    /// The file is empty.
    #[error("is empty")]
    Empty,
    /// The file is damaged, or another program's.
    #[error(transparent)]
    Damage(#[from] Damage),
    /// A bbolt file of another program.
    #[error("is a bbolt file of another application: it has no bucket `key`")]
    NotEtcd,
    /// A record cannot be decoded.
    #[error("is damaged: the record {key} of the bucket `{bucket}` cannot be decoded")]
    Record {
        /// The record's bucket.
        bucket: &'static str,
        /// The record's key.
        key: String,
    },
    /// The file does not end with its digest.
    #[error(
        "has no SHA-256 at its end, as a saved snapshot has: it was cut off, or it is a copy of a member's database, which \
         --skip-hash-check accepts"
    )]
    NoDigest,
    /// The file's digest is wrong.
    #[error(
        "is damaged: its SHA-256 is {found}, and was {expected} when it was saved. No page is malformed, so a value or a \
         name has changed"
    )]
    WrongDigest {
        /// The digest of the data.
        found: String,
        /// The digest at the end of the file.
        expected: String,
    },
    /// An etcd member is running on the database.
    #[error(
        "is in use: stop the etcd member, or save a snapshot of it with `etcdctl snapshot save`"
    )]
    InUse,
    /// The member's log has writes that its database lacks.
    #[error(
        "lacks the last {0} log entries of its member, which was killed or is older than etcd 3.5: start etcd on the directory \
         and save a snapshot with `etcdctl snapshot save`. To restore without these entries, copy member/snap/db elsewhere and \
         add --skip-hash-check"
    )]
    Behind(usize),
    /// The member's log is not in its data directory.
    #[error(
        "has no log in member/wal, which may have further writes: start etcd on the directory and save a snapshot with \
         `etcdctl snapshot save`. To restore without the log, copy member/snap/db elsewhere and add --skip-hash-check"
    )]
    NoLog,
    /// The temporary files for counting the keys cannot be written. The file itself may be intact.
    #[error(
        "was not checked, because the temporary directory cannot be used; set TMPDIR to use another directory: {0}"
    )]
    Temporary(io::Error),
}

impl From<io::Error> for FileProblem {
    fn from(error: io::Error) -> Self {
        Damage::from(error).into()
    }
}

impl FileProblem {
    pub(super) fn record(bucket: &'static str, key: &[u8]) -> Self {
        let key = key.escape_ascii().to_string();
        Self::Record { bucket, key }
    }

    /// Adds the file's name.
    pub(super) fn of(self, path: &Path) -> FileError {
        FileError {
            path: path.to_owned(),
            problem: self,
        }
    }
}
