//! Stand-ins in plain POSIX for calls that only Linux has. macOS uses them, and the tests run them
//! on Linux too.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::ptr;
use std::time::Duration;

/// The unit of `st_blocks`, whatever the file system's block size is.
const BLOCK_BYTES: u64 = 512;

/// Adds a number of bytes to the disk space of a file, without changing its length.
type Preallocate = fn(&File, u64) -> io::Result<()>;

/// Reads a clock that the system is known to have.
pub fn read_clock(clock: libc::clockid_t) -> Duration {
    let mut now = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: `now` is valid for writing.
    let status = unsafe { libc::clock_gettime(clock, &raw mut now) };
    assert_eq!(status, 0, "the system has clock {clock}");
    Duration::new(now.tv_sec.unsigned_abs(), now.tv_nsec as u32)
}

/// Asks only for the space that the file lacks, so that repeating the call takes no more.
pub fn reserve(file: &File, size_bytes: u64, preallocate: Preallocate) -> io::Result<()> {
    match size_bytes.saturating_sub(file.metadata()?.blocks() * BLOCK_BYTES) {
        0 => Ok(()),
        missing_bytes => preallocate(file, missing_bytes),
    }
}

/// Reserves the space and then extends the file over it.
pub fn allocate(file: &File, size_bytes: u64, preallocate: Preallocate) -> io::Result<()> {
    reserve(file, size_bytes, preallocate)?;
    if file.metadata()?.len() < size_bytes {
        file.set_len(size_bytes)?;
    }
    Ok(())
}

/// msync(2): `MS_INVALIDATE` discards the cached pages of a mapped file.
pub fn drop_cached_pages(file: &File) -> io::Result<()> {
    let size_bytes = usize::try_from(file.metadata()?.len()).map_err(io::Error::other)?;
    if size_bytes == 0 {
        return Ok(());
    }
    let (access, sharing, descriptor) = (libc::PROT_READ, libc::MAP_SHARED, file.as_raw_fd());
    // SAFETY: the system chooses the address, no reference to the mapping is made, and only this
    // mapping is removed.
    unsafe {
        let map = libc::mmap(ptr::null_mut(), size_bytes, access, sharing, descriptor, 0);
        if map == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let dropped = match libc::msync(map, size_bytes, libc::MS_SYNC | libc::MS_INVALIDATE) {
            0 => Ok(()),
            _ => Err(io::Error::last_os_error()),
        };
        libc::munmap(map, size_bytes);
        dropped
    }
}

/// The number of open file descriptors.
pub fn open_files() -> io::Result<usize> {
    // The directory that is being read is open, too.
    Ok(fs::read_dir("/dev/fd")?.count().saturating_sub(1))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::os::unix::fs::FileExt as _;

    use super::*;

    const MIB: u64 = 1 << 20;

    fn space_bytes(file: &File) -> u64 {
        file.metadata().expect("a file").blocks() * BLOCK_BYTES
    }

    fn length(file: &File) -> u64 {
        file.metadata().expect("a file").len()
    }

    /// Behaves like `F_PREALLOCATE`: every call adds space.
    fn add_space(file: &File, more_bytes: u64) -> io::Result<()> {
        crate::reserve(file, space_bytes(file) + more_bytes)
    }

    fn disk_full(_: &File, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::StorageFull.into())
    }

    #[test]
    fn reserving_again_takes_only_the_missing_space() {
        let file = tempfile::tempfile().expect("a file");
        for size_bytes in [2 * MIB, 2 * MIB, 3 * MIB] {
            reserve(&file, size_bytes, add_space).expect("reserves");
            assert_eq!((space_bytes(&file) + MIB / 2) / MIB, size_bytes / MIB);
        }
        reserve(&file, MIB, disk_full).expect("needs no more");
        assert_eq!(length(&file), 0);
    }

    #[test]
    fn allocating_keeps_the_contents_and_never_shortens_a_file() {
        let mut file = tempfile::tempfile().expect("a file");
        file.write_all(b"kept").expect("writes");
        for size_bytes in [MIB, 2] {
            allocate(&file, size_bytes, add_space).expect("allocates");
            assert_eq!(length(&file), MIB);
        }
        let mut read = [1; 5];
        file.read_exact_at(&mut read, 0).expect("reads");
        assert_eq!(&read, b"kept\0");
    }

    #[test]
    fn a_file_does_not_grow_over_space_that_it_did_not_get() {
        let file = tempfile::tempfile().expect("a file");
        let error = allocate(&file, MIB, disk_full).expect_err("is full");
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert_eq!(length(&file), 0);
    }

    #[test]
    fn pages_are_dropped_from_a_readable_file_of_any_length() {
        let mut file = tempfile::NamedTempFile::new().expect("a file");
        drop_cached_pages(file.as_file()).expect("has no pages");
        file.write_all(&[7; 70_001]).expect("writes");
        drop_cached_pages(file.as_file()).expect("drops");
        assert!(fs::read(file.path()).expect("reads") == [7; 70_001]);
        let unreadable = File::options().write(true).open(file.path());
        assert!(drop_cached_pages(&unreadable.expect("opens")).is_err());
    }

    #[test]
    fn open_files_are_counted() {
        let open = |_| File::open("/dev/null").expect("opens");
        let files: Vec<_> = (0..50).map(open).collect();
        assert!(open_files().expect("counts") > files.len());
    }

    #[test]
    fn a_clock_is_read_as_a_duration() {
        let read = read_clock(libc::CLOCK_REALTIME);
        let now = std::time::UNIX_EPOCH.elapsed().expect("later");
        assert!(now.abs_diff(read) < Duration::from_secs(3600));
    }
}
