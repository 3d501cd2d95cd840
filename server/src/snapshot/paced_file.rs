//! Writes the file of a large snapshot without harming the member on the same disk.
//!
//! The system would collect gigabytes before it writes them, and a sync of the log would wait behind them. And if the file
//! filled the disk, the member would raise NOSPACE.

use std::fs::File;
use std::io::{self, Seek, SeekFrom, Write};

use rustix::fs::fstatvfs;

/// The system writes the file of a smaller store in a moment, or not at all before it is deleted.
const LARGE_STORE_BYTES: u64 = 1 << 30;
/// How much is written between two syncs: as much as a step of compaction writes.
const STEP_BYTES: u64 = 8 << 20;
/// The space that the file leaves to the log and the store. By default they need less for everything that may wait.
const SPARE_BYTES: u64 = 512 << 20;

/// A file that is synced in steps, and that fails before the disk is full.
pub(super) struct PacedFile<'a> {
    file: &'a File,
    step_bytes: u64,
    spare_bytes: u64,
    unsynced_bytes: u64,
}

impl<'a> PacedFile<'a> {
    /// Writes the snapshot of a store that has `store_bytes` in use. For a small store it only passes the writes on.
    pub(super) fn new(file: &'a File, store_bytes: u64) -> Self {
        Self {
            file,
            step_bytes: match store_bytes < LARGE_STORE_BYTES {
                true => u64::MAX,
                false => STEP_BYTES,
            },
            spare_bytes: SPARE_BYTES,
            unsynced_bytes: 0,
        }
    }

    fn end_step(&mut self) -> io::Result<()> {
        keystead_platform::sync_data(self.file)?;
        self.unsynced_bytes = 0;
        let disk = fstatvfs(self.file)?;
        // A file system without a known size may have any.
        if disk.f_blocks > 0 && disk.f_bavail * disk.f_frsize < self.spare_bytes {
            return Err(io::Error::new(
                io::ErrorKind::StorageFull,
                "the member's disk has no room for the snapshot, which needs as much as the store",
            ));
        }
        Ok(())
    }
}

impl Write for PacedFile<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced_bytes >= self.step_bytes {
            self.end_step()?;
        }
        let written = self.file.write(bytes)?;
        self.unsynced_bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Seek for PacedFile<'_> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.file.seek(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_snapshot_of_a_large_store_ends_when_the_disk_is_nearly_full() {
        let step = vec![0; STEP_BYTES as usize];
        let write = |store_bytes, spare_bytes| {
            let file = tempfile::tempfile().expect("a file");
            let mut paced = PacedFile {
                spare_bytes,
                ..PacedFile::new(&file, store_bytes)
            };
            paced.write_all(&step).expect("the first step");
            paced.write_all(b"more").map_err(|error| error.kind())
        };
        assert_eq!(write(LARGE_STORE_BYTES, 0), Ok(()));
        assert_eq!(write(LARGE_STORE_BYTES - 1, u64::MAX), Ok(()));
        assert_eq!(
            write(LARGE_STORE_BYTES, u64::MAX),
            Err(io::ErrorKind::StorageFull)
        );
    }
}
