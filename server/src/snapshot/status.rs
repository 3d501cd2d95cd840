//! What a snapshot file contains: `keystead snapshot status`. The values are those of
//! `etcdutl snapshot status`.

use std::env;
use std::path::Path;

use keystead_checksum::crc32c_append;

use super::buckets::{FileRow, bucket};
use super::file_error::{FileError, FileProblem};
use super::progress::Progress;
use super::replaced::Changes;
use super::source::SourceFile;

/// The contents of a snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileStatus {
    /// The CRC-32C of the names, keys and values of all buckets.
    pub hash: u32,
    /// The revision of the last row.
    pub revision: i64,
    /// The number of keys that exist at that revision.
    pub keys: u64,
    /// The length of the data in bytes, without the digest at the end.
    pub size_bytes: u64,
    /// The etcd version of the format, such as `3.6.0`. Empty before 3.6.
    pub version: String,
}

/// Reads a snapshot file, or the database in the data directory of an etcd member. Blocks. As in
/// etcdutl, the digest is not checked.
///
/// # Errors
/// Every [`FileProblem`] except those of the digest.
pub fn status(path: &Path, progress: &Progress) -> Result<FileStatus, FileError> {
    read(path, progress).map_err(|problem| problem.of(path))
}

fn read(path: &Path, progress: &Progress) -> Result<FileStatus, FileProblem> {
    let buckets = SourceFile::open(path, progress)?.buckets;
    let size_bytes = buckets.size_bytes();
    progress.expect(size_bytes);
    let dir = env::temp_dir();
    let mut changes = Changes::new(&dir, size_bytes).map_err(FileProblem::Temporary)?;
    let (mut hash, mut revision) = (0, 0);
    for name in buckets.names() {
        hash = crc32c_append(hash, name.as_bytes());
        buckets.walk(name, |key, value| {
            hash = crc32c_append(crc32c_append(hash, key), value);
            if name == bucket::KEY {
                let row = FileRow::read(key, value)?;
                revision = row.revision.main;
                changes.add(&row).map_err(FileProblem::Temporary)?;
            }
            Ok::<_, FileProblem>(())
        })?;
    }
    let replaced = changes.resolve(&dir).map_err(FileProblem::Temporary)?;
    Ok(FileStatus {
        hash,
        revision,
        keys: replaced.live_keys(),
        size_bytes,
        version: buckets.facts()?.version,
    })
}
