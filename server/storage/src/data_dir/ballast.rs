//! The ballast: a file that reserves disk space for the time when the disk is full.
//!
//! On a full disk, the deletions and compactions that would free space fail, and so does the log's
//! next segment. Then the flusher removes the ballast, and creates it again once there is enough
//! space. A start that finds the disk full removes it too. The file grows with the log and is
//! extended in place, so that no space that it reserved is free meanwhile.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use keystead_platform::allocate;
use rustix::fs::statvfs;

use super::names::{BALLAST, MEMBER};
use crate::private;

/// The ballast of one data directory.
#[derive(Debug, Clone)]
pub struct Ballast {
    path: PathBuf,
    /// Whether the file system cannot reserve space.
    impossible: bool,
}

impl Ballast {
    /// The ballast in `data_dir`, whether it exists or not.
    pub fn of(data_dir: &Path) -> Self {
        Self {
            path: data_dir.join(MEMBER).join(BALLAST),
            impossible: false,
        }
    }

    /// Removes the ballast. Returns whether there was one.
    pub fn release(&self) -> bool {
        fs::remove_file(&self.path).is_ok()
    }

    /// Creates or extends the ballast if it is smaller than `size_bytes`, unless less than twice
    /// this would then be free or reserved: the ballast itself must never fill the disk. Returns
    /// whether that much space is reserved, or free if the file system cannot reserve space.
    pub fn reserve(&mut self, size_bytes: u64) -> bool {
        let reserved = self.size_bytes();
        if reserved >= size_bytes {
            return true;
        }
        if self.missing_bytes(size_bytes) > 0 {
            return false;
        }
        self.impossible = self.impossible || !self.extend(reserved, size_bytes);
        true
    }

    /// How much space must be freed before the ballast can grow to `size_bytes`.
    pub fn missing_bytes(&self, size_bytes: u64) -> u64 {
        (2 * size_bytes).saturating_sub(self.room().saturating_add(self.size_bytes()))
    }

    /// The size of the file; 0 if it is missing.
    fn size_bytes(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |file| file.len())
    }

    /// Extends the file. After an error it has its old size. Returns false if the file system
    /// cannot reserve space.
    fn extend(&self, from: u64, to: u64) -> bool {
        let extended = private::options().open(&self.path).and_then(|file| {
            // A part may have been reserved.
            allocate(&file, to).or_else(|error| file.set_len(from).and(Err(error)))
        });
        let Err(error) = extended else {
            match from {
                0 => tracing::info!(bytes = to, "reserved disk space in BALLAST"),
                _ => tracing::debug!(bytes = to, "reserved more disk space in BALLAST"),
            }
            return true;
        };
        tracing::warn!(%error, "could not reserve disk space in BALLAST");
        if from == 0 {
            self.release();
        }
        error.kind() != io::ErrorKind::Unsupported
    }

    /// The free space of the file system.
    pub fn room(&self) -> u64 {
        let dir = self.path.parent().unwrap_or(Path::new("."));
        match statvfs(dir) {
            // A file system without a known size may have any.
            Ok(system) if system.f_blocks == 0 => u64::MAX,
            Ok(system) => system.f_bavail * system.f_frsize,
            Err(_) => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    const KIB: u64 = 1 << 10;

    fn data_dir() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join(MEMBER)).unwrap();
        dir
    }

    #[test]
    fn the_ballast_reserves_space_until_it_is_released() {
        let tmp = data_dir();
        let mut ballast = Ballast::of(tmp.path());
        assert!(ballast.reserve(KIB << 10));
        let file = fs::metadata(tmp.path().join(MEMBER).join(BALLAST)).unwrap();
        assert!(file.blocks() * 512 >= KIB << 10, "its space is reserved");
        assert!(ballast.release());
        assert!(!ballast.release() && ballast.size_bytes() == 0);
    }

    #[test]
    fn a_disk_with_less_than_twice_the_space_gets_no_ballast() {
        let tmp = data_dir();
        let mut ballast = Ballast::of(tmp.path());
        assert!(!ballast.reserve(1 << 60) && !ballast.release());
    }

    #[test]
    fn a_ballast_grows_in_place_and_never_shrinks() {
        let tmp = data_dir();
        let path = tmp.path().join(MEMBER).join(BALLAST);
        // What a crash left of a larger one, or an earlier member with a smaller log.
        fs::write(&path, "short").unwrap();
        let number = fs::metadata(&path).unwrap().ino();
        let mut ballast = Ballast::of(tmp.path());
        for (asked, size) in [(64, 64), (256, 256), (128, 256)] {
            assert!(ballast.reserve(asked * KIB));
            assert_eq!(ballast.size_bytes(), size * KIB);
        }
        assert!(!ballast.reserve(1 << 60), "there is no such disk");
        let file = fs::metadata(&path).unwrap();
        assert_eq!((file.ino(), file.len()), (number, 256 * KIB));
    }
}
