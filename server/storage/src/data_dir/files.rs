//! Operations on files and directories that are durable, or that may be repeated.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use keystead_atomic_file::{Draft, PRIVATE};
use keystead_platform::{overwrite_in_place, sync_dir};
use rustix::fs::{FlockOperation, flock};

use super::error::DataDirError;
use super::names::LOCK;
use crate::private;

/// Creates a directory and its missing parents, and syncs their parents, so that the directory
/// survives a power cut.
pub fn make(path: &Path) -> io::Result<()> {
    if make_level_by_level(path)? {
        overwrite_in_place(path);
    }
    Ok(())
}

/// Returns whether `path` was missing. Each level is synced before the next one is created. So an
/// interrupted call leaves only the deepest directory without its sync, and the next call makes up
/// for that.
fn make_level_by_level(path: &Path) -> io::Result<bool> {
    let parent = match path.parent() {
        None => return Ok(false),
        Some(_) if path == Path::new(".") => return Ok(false),
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
    };
    if path.is_dir() {
        use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
        return match sync_dir(parent) {
            // No earlier call can have created a directory there.
            Err(error)
                if matches!(
                    error.kind(),
                    PermissionDenied | ReadOnlyFilesystem | InvalidInput
                ) =>
            {
                Ok(false)
            }
            synced => synced.map(|()| false),
        };
    }
    make_level_by_level(parent)?;
    // Another process may create it at the same time, which a recursive builder accepts.
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync_dir(parent).map(|()| true)
}

/// Writes the file `name` in `subdir` atomically and durably: the synced file `draft` is renamed.
pub(super) fn replace(
    subdir: &Path,
    draft: &str,
    name: &str,
    content: impl AsRef<[u8]>,
) -> io::Result<()> {
    let draft = Draft::kept_at(&subdir.join(draft), &subdir.join(name), PRIVATE)?;
    draft.file().write_all(content.as_ref())?;
    draft.sync()?.commit()
}

/// Whether there is a file, a directory or a link of this name. An error is not taken for absence.
pub(super) fn exists(path: &Path) -> io::Result<bool> {
    match path.symlink_metadata() {
        Ok(_) => Ok(true),
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) =>
        {
            Ok(false)
        }
        Err(error) => Err(error),
    }
}

/// The names in a directory; none if it is missing.
pub(super) fn list(dir: &Path) -> io::Result<Vec<String>> {
    if !exists(dir)? {
        return Ok(Vec::new());
    }
    let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
    fs::read_dir(dir)?.map(|entry| entry.map(name)).collect()
}

/// Removes a file or a whole directory, if it exists.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

/// Locks the file `LOCK` in `subdir` of the data directory `dir`, until the result is dropped.
pub(super) fn lock(dir: &Path, subdir: &Path) -> Result<File, DataDirError> {
    let fail = DataDirError::io(dir, "lock the directory");
    let file = private::options().open(subdir.join(LOCK)).map_err(&fail)?;
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(DataDirError::InUse(dir.to_owned())),
        Err(error) => Err(fail(error.into())),
    }
}
