//! The file operations that the log needs, as two object-safe traits.
//!
//! The log's two threads and its readers call them. `disk` implements them for the file system, and
//! tests implement them in memory with faults. Names are file names in the log's directory, never
//! paths.

use std::io::{self, IoSlice};
use std::path::PathBuf;

/// The directory that contains the log.
pub trait Files: Send + Sync + 'static {
    /// The path of the file `name`, for messages.
    fn path(&self, name: &str) -> PathBuf;
    /// The names of all files in the directory, in any order.
    fn list(&self) -> io::Result<Vec<String>>;
    /// Opens a file that exists, for reading and writing.
    fn open(&self, name: &str) -> io::Result<Box<dyn File>>;
    /// Creates an empty file. Replaces an existing one.
    fn create(&self, name: &str) -> io::Result<Box<dyn File>>;
    /// Renames a file within the directory. Open handles stay valid.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Removes a file.
    fn unlink(&self, name: &str) -> io::Result<()>;
    /// Makes every create, rename and unlink so far durable.
    fn sync_dir(&self) -> io::Result<()>;
}

/// An open file. All operations take an offset, so threads can share it.
pub trait File: Send + Sync + 'static {
    /// The file's length in bytes.
    fn size_bytes(&self) -> io::Result<u64>;
    /// Fills `buffer` from `offset`. Returns `UnexpectedEof` if the file ends earlier.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    /// Writes all slices consecutively from `offset`.
    fn write_all_at(&self, slices: &mut [IoSlice<'_>], offset: u64) -> io::Result<()>;
    /// Reserves space for the first `len` bytes, so that a full disk is detected before anything is
    /// written. Does nothing if the file system cannot reserve space.
    fn reserve(&self, len: u64) -> io::Result<()>;
    /// Makes the file's contents and length durable.
    fn sync_data(&self) -> io::Result<()>;
    /// The simulated duration of a sync.
    #[cfg(feature = "simulation")]
    fn sync_takes(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
    /// Makes later reads return what is on the device: syncs the file, then drops its cached pages.
    /// After a failed sync, the kernel may keep pages in the cache that never reached the device.
    fn settle(&self) -> io::Result<()>;
}

/// Writes zeros to `from..to`. It syncs after every few megabytes, so that the log's own syncs are
/// not delayed.
///
/// The writes are small because the page cache keeps the file in chunks of the size of these
/// writes, and every later write and sync of a batch processes each chunk that it touches as a
/// whole.
pub(super) fn fill_with_zeros(file: &dyn File, from: u64, to: u64) -> io::Result<()> {
    const WRITE_BYTES: u64 = 64 << 10;
    const SYNC_BYTES: u64 = 2 << 20;
    let zeros = [0; WRITE_BYTES as usize];
    file.reserve(to)?;
    let mut at = from;
    while at < to {
        let synced = to.min(at + SYNC_BYTES);
        while at < synced {
            let step = WRITE_BYTES.min(synced - at);
            file.write_all_at(&mut [IoSlice::new(&zeros[..step as usize])], at)?;
            at += step;
        }
        file.sync_data()?;
    }
    Ok(())
}
