//! Keeps the beginning of a file in memory. The calls are plain POSIX.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::ptr;

/// While this lives, the system does not drop the first pages of a file from its cache.
pub struct LockedPages {
    /// The address of a mapping that is never read or written.
    address: usize,
    size_bytes: usize,
}

impl LockedPages {
    /// Locks the first `size_bytes` of a file that is open for reading.
    ///
    /// # Errors
    /// The file is shorter, or the process may not lock that much (`ulimit -l`).
    pub fn new(file: &File, size_bytes: usize) -> io::Result<Self> {
        let (access, sharing, descriptor) = (libc::PROT_READ, libc::MAP_SHARED, file.as_raw_fd());
        // SAFETY: the system chooses the address, and no reference to the mapping is made.
        let map =
            unsafe { libc::mmap(ptr::null_mut(), size_bytes, access, sharing, descriptor, 0) };
        if map == libc::MAP_FAILED {
            return Err(io::Error::last_os_error());
        }
        let pages = Self {
            address: map.expose_provenance(),
            size_bytes,
        };
        // SAFETY: the range is the mapping above.
        match unsafe { libc::mlock(map, size_bytes) } {
            0 => Ok(pages),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

impl Drop for LockedPages {
    fn drop(&mut self) {
        let map = ptr::with_exposed_provenance_mut(self.address);
        // SAFETY: this value owns the mapping. Removing it also unlocks the pages.
        unsafe { libc::munmap(map, self.size_bytes) };
    }
}
