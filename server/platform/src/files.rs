//! Durability and disk space. "Durable" means that the data survives a power cut, so the drive's
//! own cache is flushed too.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use crate::os;

/// Whether a write to a file that was opened with `O_DSYNC` is durable. If not, a sync must follow
/// it.
pub const SYNCHRONOUS_WRITES_ARE_DURABLE: bool = os::SYNCHRONOUS_WRITES_ARE_DURABLE;

/// Linux cuts a request to read ahead to the device's limit, which by default is this much.
const READ_AHEAD_BYTES: u64 = 128 << 10;

/// Makes the contents and the length of a file durable.
///
/// # Errors
/// Writes since the last sync may be lost, even if a later sync succeeds.
pub fn sync_data(file: &File) -> io::Result<()> {
    os::sync_data(file)
}

/// Makes a file durable with all its attributes, or the names in an open directory.
///
/// # Errors
/// As for [`sync_data`].
pub fn sync_all(file: &File) -> io::Result<()> {
    os::sync_all(file)
}

/// Makes the names in a directory durable.
///
/// # Errors
/// The directory could not be opened or synced.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    sync_all(&File::open(dir)?)
}

/// Reserves disk space for the first `size_bytes` of a file that is about to be written. Its length
/// stays the same.
///
/// # Errors
/// [`io::ErrorKind::Unsupported`] if the file system cannot reserve space. After another error, a
/// part may be reserved.
pub fn reserve(file: &File, size_bytes: u64) -> io::Result<()> {
    os::reserve(file, size_bytes)
}

/// Like [`reserve`], but a shorter file also grows to `size_bytes`, and keeps the space after it is
/// closed.
///
/// # Errors
/// As for [`reserve`]. The file may have grown.
pub fn allocate(file: &File, size_bytes: u64) -> io::Result<()> {
    os::allocate(file, size_bytes)
}

/// Drops the cached pages of a synced file, so that later reads come from the device. The file must
/// be open for reading.
///
/// # Errors
/// The system refused.
pub fn drop_cached_pages(file: &File) -> io::Result<()> {
    os::drop_cached_pages(file)
}

/// Opens a file for reads that come from the disk and not from the system's cache. Their offsets, sizes
/// and buffers must be aligned to the disk's blocks. macOS and some file systems cannot do that, and
/// use the cache.
///
/// # Errors
/// The file cannot be opened.
pub fn open_uncached(path: &Path) -> io::Result<File> {
    match File::options()
        .read(true)
        .custom_flags(os::UNCACHED)
        .open(path)
    {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => File::open(path),
        opened => opened,
    }
}

/// Starts reading a part of a file into the system's cache, and does not wait for it. This is only
/// advice, so it has no error.
pub fn read_ahead(file: &File, offset: u64, size_bytes: u64) {
    for from in (offset..offset.saturating_add(size_bytes)).step_by(READ_AHEAD_BYTES as usize) {
        let left_bytes = size_bytes - (from - offset);
        if os::read_ahead(file, from, left_bytes.min(READ_AHEAD_BYTES)).is_err() {
            return;
        }
    }
}

/// Turns copy-on-write off for new files in a directory, so that reserved space stays reserved when
/// it is overwritten. Does nothing where the file system has no such switch.
pub fn overwrite_in_place(dir: &Path) {
    os::overwrite_in_place(dir);
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::unix::fs::{FileExt as _, MetadataExt as _};

    use super::*;

    const MIB: u64 = 1 << 20;

    /// The length of the file, and whether it has a MiB of disk space.
    fn sizes(file: &File) -> (u64, bool) {
        let about = file.metadata().expect("a file");
        (about.len(), about.blocks() * 512 >= MIB)
    }

    #[test]
    fn reserving_keeps_the_length_and_allocating_extends_it() {
        let file = tempfile::tempfile().expect("a file");
        reserve(&file, MIB).expect("reserves");
        assert_eq!(sizes(&file), (0, true));

        let file = tempfile::tempfile().expect("a file");
        allocate(&file, MIB).expect("allocates");
        allocate(&file, MIB / 2).expect("has that much");
        assert_eq!(sizes(&file), (MIB, true));
    }

    #[test]
    fn a_synced_file_is_read_again_after_its_pages_were_dropped() {
        let mut file = tempfile::tempfile().expect("a file");
        file.write_all(b"entry").expect("writes");
        sync_data(&file).expect("syncs");
        drop_cached_pages(&file).expect("drops");
        let mut read = [0; 5];
        file.read_exact_at(&mut read, 0).expect("reads");
        assert_eq!(&read, b"entry");
    }

    #[test]
    fn only_a_directory_that_exists_is_synced() {
        let dir = tempfile::tempdir().expect("a directory");
        sync_dir(dir.path()).expect("syncs");
        let error = sync_dir(&dir.path().join("missing")).expect_err("is missing");
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }
}
