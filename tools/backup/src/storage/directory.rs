//! Storage in a local directory: the file system operations that the object store library does not
//! provide.

use std::fs::{self, DirBuilder, DirEntry};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{self, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStore;
use object_store::local::LocalFileSystem;
use percent_encoding::percent_decode_str;
use tokio::task::spawn_blocking;

use super::bucket::SCHEMES;
use crate::error::Error;

/// A draft that has not changed for this long is abandoned. If its writer still runs, it fails and
/// writes again.
const DRAFT_GRACE: Duration = Duration::from_secs(60);

#[derive(Clone)]
pub(super) struct Directory(PathBuf);

impl Directory {
    /// `None` if the URL names a bucket.
    pub(super) fn named_by(url: &str) -> Result<Option<Directory>, Error> {
        let invalid = || Error::Url(format!("{url:?}"));
        let scheme = url.split_once(':').map_or("", |(scheme, _)| scheme);
        let dir = match url.split_once("://") {
            // A URL that has lost a slash would put the backup on the local disk unnoticed.
            None if scheme == "file" || SCHEMES.contains(&scheme) => return Err(invalid()),
            None => url.to_owned(),
            Some(("file", rest)) => {
                let path = rest.strip_prefix("localhost").unwrap_or(rest);
                let path = percent_decode_str(path).decode_utf8().ok();
                let path = path.filter(|path| path.starts_with('/'));
                path.ok_or_else(invalid)?.into_owned()
            }
            Some(_) => return Ok(None),
        };
        let dir = path::absolute(dir).map_err(|_| invalid())?;
        Ok(Some(Directory(dir)))
    }

    pub(super) fn create(&self) -> Result<(), Error> {
        create_private(&self.0).map_err(|error| self.unusable(error))
    }

    pub(super) fn open(&self) -> Result<Arc<dyn ObjectStore>, Error> {
        self.0.read_dir().map_err(|error| self.unusable(error))?;
        let files = LocalFileSystem::new_with_prefix(&self.0)?;
        Ok(Arc::new(
            files.with_fsync(true).with_automatic_cleanup(true),
        ))
    }

    /// Creates the top directory of an object. The directory itself may be an unmounted disk, so it
    /// is not created again.
    pub(super) async fn prepare(&self, name: &str) -> Result<(), Error> {
        let top = self.0.join(name.split('/').next().unwrap_or_default());
        self.work(move |dir| dir.metadata().and_then(|_| create_private(&top)))
            .await
    }

    /// The object store's listing fails on other people's files, if they have unusual names or are
    /// links that form a loop.
    pub(super) async fn dirs(&self, dir: &str) -> Result<Vec<String>, Error> {
        let dir = self.0.join(dir);
        self.work(move |root| {
            root.metadata()?;
            let mut found = entries(&dir)?;
            found.retain(|entry| !entry.file_type().is_ok_and(|it| it.is_file()));
            let names = found.iter().map(DirEntry::file_name);
            let mut names = Vec::from_iter(names.filter_map(|name| name.into_string().ok()));
            names.sort();
            Ok(names)
        })
        .await
    }

    /// The object store writes `NAME#1` and then renames it. Its listings hide such drafts.
    pub(super) async fn remove_drafts(&self, dir: &str) -> Result<(), Error> {
        let dir = self.0.join(dir);
        self.work(move |_| remove_drafts(&dir)).await
    }

    /// Works in another thread, so that a disk that hangs does not stop the metrics.
    async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T, Error> {
        let dir = self.0.clone();
        let done = spawn_blocking(move || work(&dir)).await;
        let done = done.map_err(io::Error::other).and_then(|done| done);
        done.map_err(|error| self.unusable(error))
    }

    fn unusable(&self, error: io::Error) -> Error {
        Error::Directory(self.0.clone(), error)
    }
}

/// Empty if the directory does not exist.
fn entries(dir: &Path) -> io::Result<Vec<DirEntry>> {
    match dir.read_dir() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.collect(),
    }
}

/// Also removes the directories that had nothing else.
fn remove_drafts(dir: &Path) -> io::Result<()> {
    let was_idle = is_abandoned(dir);
    for entry in entries(dir)? {
        let path = entry.path();
        if entry.file_type().is_ok_and(|it| it.is_dir()) {
            remove_drafts(&path)?;
        } else if is_draft(&entry) && is_abandoned(&path) {
            match fs::remove_file(path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
    }
    if was_idle {
        // This fails unless it is empty.
        fs::remove_dir(dir).ok();
    }
    Ok(())
}

fn is_draft(entry: &DirEntry) -> bool {
    let name = entry.file_name();
    let suffix = name.to_str().and_then(|name| name.rsplit_once('#'));
    suffix.is_some_and(|(_, number)| number.parse::<u32>().is_ok())
}

fn is_abandoned(path: &Path) -> bool {
    let age = || path.metadata().ok()?.modified().ok()?.elapsed().ok();
    age().is_some_and(|age| age > DRAFT_GRACE)
}

/// Creates a directory and its missing parents, durably and with mode 0700. An existing one keeps
/// its mode.
fn create_private(dir: &Path) -> io::Result<()> {
    let Some(parent) = dir.parent().filter(|_| !dir.exists()) else {
        return Ok(());
    };
    create_private(parent)?;
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    keystead_platform::sync_dir(parent)
}
