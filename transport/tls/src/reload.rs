//! A value that is read from files, and read again when one of them changes.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use arc_swap::ArcSwap;

use crate::file_version::FileVersion;

/// Every access checks the files' metadata, which costs one system call per file.
///
/// If changed files cannot be used, the last value stays in use. This happens while the new
/// certificate is there but its key is not.
pub(crate) struct Reload<T> {
    files: Vec<PathBuf>,
    read: Box<dyn Fn() -> io::Result<T> + Send + Sync>,
    /// It has no lock, because a forked child uses its parent's value and could find it locked.
    last: ArcSwap<Last<T>>,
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
            last: ArcSwap::from_pointee(Last {
                seen,
                is_current: true,
                value,
            }),
        })
    }

    /// Returns the value of the current files.
    pub(crate) fn get(&self) -> Arc<T> {
        self.refresh().value.clone()
    }

    /// The first file, and whether the value is outdated because the current files cannot be used.
    pub(crate) fn status(&self) -> Option<ReloadStatus> {
        Some(ReloadStatus {
            file: self.files.first()?.clone(),
            has_failed: !self.refresh().is_current,
        })
    }

    /// Threads that race may each read the files. The first result is kept, and the next access
    /// notices if it is outdated.
    fn refresh(&self) -> Arc<Last<T>> {
        let (seen, last) = (versions(&self.files), self.last.load_full());
        if last.seen == seen && last.is_current {
            return last;
        }

        let read = (self.read)();
        match &read {
            Ok(_) => tracing::info!("loaded changed certificate files"),
            Err(_) if last.seen == seen => {}
            Err(error) => tracing::warn!(
                %error,
                "could not use changed certificate files; keeping the previous certificates"
            ),
        }
        let next = Arc::new(Last {
            seen,
            is_current: read.is_ok(),
            value: read.map_or_else(|_| last.value.clone(), Arc::new),
        });
        self.last.compare_and_swap(&last, next.clone());
        next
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
