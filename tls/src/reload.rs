//! A value that is read from files, and read again when one of them changes.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

/// Every access checks the files' metadata, which costs one system call per file.
///
/// If changed files cannot be used, the last value stays in use. This happens while the new
/// certificate is there but its key is not.
pub(crate) struct Reload<T> {
    files: Vec<PathBuf>,
    read: Box<dyn Fn() -> io::Result<T> + Send + Sync>,
    last: Mutex<Last<T>>,
}

struct Last<T> {
    seen: Vec<Option<Identity>>,
    /// Whether `value` is from the files that were seen. If not, every access tries again: the cause, such as too many
    /// open files, may pass without a change of the files.
    is_current: bool,
    value: Arc<T>,
}

/// The metadata that shows whether a file has changed.
#[derive(PartialEq, Eq)]
struct Identity {
    device: u64,
    inode: u64,
    size: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl<T> Reload<T> {
    /// Reads the files for the first time.
    ///
    /// # Errors
    /// Those of `read`.
    pub(crate) fn new(
        files: Vec<PathBuf>,
        read: impl Fn() -> io::Result<T> + Send + Sync + 'static,
    ) -> io::Result<Self> {
        // Read the metadata first, so that a change during `read` is noticed later.
        let seen = identities(&files);
        let value = Arc::new(read()?);
        Ok(Self {
            files,
            read: Box::new(read),
            last: Mutex::new(Last {
                seen,
                is_current: true,
                value,
            }),
        })
    }

    /// Returns the value of the current files.
    pub(crate) fn get(&self) -> Arc<T> {
        let seen = identities(&self.files);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if last.seen != seen || !last.is_current {
            let read = (self.read)();
            last.is_current = read.is_ok();
            match read {
                Ok(value) => {
                    tracing::info!("loaded changed certificate files");
                    last.value = Arc::new(value);
                }
                Err(_) if last.seen == seen => {}
                Err(error) => tracing::warn!(
                    %error,
                    "could not use changed certificate files; keeping the previous certificates"
                ),
            }
            last.seen = seen;
        }
        last.value.clone()
    }
}

fn identities(files: &[PathBuf]) -> Vec<Option<Identity>> {
    files.iter().map(|file| identity(file)).collect()
}

/// Returns None if the file is missing.
fn identity(file: &Path) -> Option<Identity> {
    let found = fs::metadata(file).ok()?;
    Some(Identity {
        device: found.dev(),
        inode: found.ino(),
        size: found.size(),
        modified: (found.mtime(), found.mtime_nsec()),
        changed: (found.ctime(), found.ctime_nsec()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_files_are_read_again_and_unusable_ones_change_nothing() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("number");
        fs::write(&path, "1").expect("written");
        let file = path.clone();
        let number = Reload::new(vec![path.clone()], move || {
            let text = fs::read_to_string(&file)?;
            text.parse::<u32>().map_err(io::Error::other)
        });
        let number = number.expect("a number");
        let first = number.get();
        assert!(Arc::ptr_eq(&first, &number.get()), "read once");
        fs::write(&path, "not a number").expect("written");
        assert_eq!(*number.get(), 1);
        fs::remove_file(&path).expect("removed");
        assert_eq!(*number.get(), 1);
        fs::write(&path, "22").expect("written");
        assert_eq!(*number.get(), 22);
    }
}
