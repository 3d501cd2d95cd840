//! The log's file operations on a real file system: positioned reads and writes, syncs of the data,
//! and of the directory after files were created, renamed or removed.

use std::fs;
use std::io::{self, IoSlice};
use std::os::unix::fs::{DirBuilderExt as _, FileExt};
use std::path::{Path, PathBuf};

use keystead_platform as platform;
use rustix::io::{Errno, pwritev};

use super::files::{File, Files};
use crate::private;

/// The limit for the slices of one write call (`IOV_MAX`), on Linux and on macOS.
const SLICES_PER_CALL: usize = 1024;

/// A directory of the file system.
pub struct Disk {
    path: PathBuf,
    directory: fs::File,
}

impl Disk {
    /// Opens the directory at `path`. If it is missing, creates it durably.
    ///
    /// # Errors
    /// The file system's error. The call can be repeated.
    pub fn open(path: &Path) -> io::Result<Disk> {
        if !path.is_dir() {
            fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(path)?;
        }
        if let Some(parent) = path
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty())
        {
            platform::sync_dir(parent)?;
        }
        Ok(Disk {
            path: path.to_path_buf(),
            directory: fs::File::open(path)?,
        })
    }
}

impl Files for Disk {
    fn path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let names =
            fs::read_dir(&self.path)?.map(|entry| Ok(entry?.file_name().into_string().ok()));
        names.filter_map(io::Result::transpose).collect()
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn File>> {
        let file = fs::File::options()
            .read(true)
            .write(true)
            .open(self.path(name))?;
        private::tighten(&self.path(name));
        Ok(Box::new(file))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn File>> {
        let path = self.path(name);
        let file = private::options().read(true).truncate(true).open(&path)?;
        // A file that was left behind keeps its mode.
        private::tighten(&path);
        Ok(Box::new(file))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path(from), self.path(to))
    }

    fn unlink(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        platform::sync_all(&self.directory)
    }
}

impl File for fs::File {
    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        FileExt::read_exact_at(self, buffer, offset)
    }

    fn write_all_at(&self, slices: &mut [IoSlice<'_>], mut offset: u64) -> io::Result<()> {
        let mut left = slices;
        while !left.is_empty() {
            let call = &left[..left.len().min(SLICES_PER_CALL)];
            match pwritev(self, call, offset) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(written) => {
                    offset += written as u64;
                    IoSlice::advance_slices(&mut left, written);
                }
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    fn reserve(&self, len: u64) -> io::Result<()> {
        match platform::reserve(self, len) {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(()),
            reserved => reserved,
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        platform::sync_data(self)
    }

    fn settle(&self) -> io::Result<()> {
        platform::sync_data(self)?;
        platform::drop_cached_pages(self)
    }
}
