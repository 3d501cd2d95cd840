//! A value that is read from files, and read again when one of them changes.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use crate::file_version::FileVersion;

/// Every access checks the files' metadata, which costs one system call per file.
///
/// If changed files cannot be used, the last value stays in use. This happens while the new
/// certificate is there but its key is not.
pub(crate) struct Reload<T> {
    files: Vec<PathBuf>,
    read: Box<dyn Fn() -> io::Result<T> + Send + Sync>,
    last: Mutex<Last<T>>,
}

/// Whether handshakes use the current contents of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReloadStatus {
    /// A file of CAs, a revocation list, or a certificate, which also stands for its key.
    pub file: PathBuf,
    /// Whether the file has become unusable, so that its earlier contents stay in use.
    pub has_failed: bool,
}

struct Last<T> {
    seen: Vec<Option<FileVersion>>,
    /// Whether `value` is from the files that were seen. If not, every access tries again: the
    /// cause, such as too many open files, may pass without a change of the files.
    is_current: bool,
    value: Arc<T>,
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
        let seen = versions(&files);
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
        let seen = versions(&self.files);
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

    /// The first file, and whether the value is outdated because the current files cannot be used.
    pub(crate) fn status(&self) -> Option<ReloadStatus> {
        self.get();
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        Some(ReloadStatus {
            file: self.files.first()?.clone(),
            has_failed: !last.is_current,
        })
    }
}

fn versions(files: &[PathBuf]) -> Vec<Option<FileVersion>> {
    files.iter().map(|file| FileVersion::of(file)).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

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
        assert!(number.status().is_some_and(|it| it.has_failed));
        assert_eq!(*number.get(), 1);
        fs::remove_file(&path).expect("removed");
        assert_eq!(*number.get(), 1);
        fs::write(&path, "22").expect("written");
        assert!(number.status().is_some_and(|it| !it.has_failed));
        assert_eq!(*number.get(), 22);
    }
}
