//! Detects from its metadata whether a file has changed. The available metadata differs between
//! operating systems.

use std::fs::{self, Metadata};
use std::path::Path;
use std::time::SystemTime;

/// Differs after a file was written or replaced.
#[derive(PartialEq, Eq)]
pub struct FileVersion {
    size: u64,
    modified: Option<SystemTime>,
    identity: Identity,
}

impl FileVersion {
    /// Returns None if the file is missing.
    pub fn of(file: &Path) -> Option<FileVersion> {
        let found = fs::metadata(file).ok()?;
        Some(FileVersion {
            size: found.len(),
            modified: found.modified().ok(),
            identity: identity(&found),
        })
    }
}

/// Device, inode and the time of the inode's last change.
#[cfg(unix)]
type Identity = (u64, u64, i64, i64);

#[cfg(unix)]
fn identity(file: &Metadata) -> Identity {
    use std::os::unix::fs::MetadataExt as _;
    (file.dev(), file.ino(), file.ctime(), file.ctime_nsec())
}

/// The time of the file's creation.
#[cfg(windows)]
type Identity = Option<SystemTime>;

#[cfg(windows)]
fn identity(file: &Metadata) -> Identity {
    file.created().ok()
}
