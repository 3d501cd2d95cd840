//! Writes directories and files atomically: neither a reader nor a crash can expose a partial one.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use keystead_atomic_file::{Draft, PRIVATE};
use keystead_platform::{sync_all, sync_dir};
use tempfile::Builder;

use crate::error::{Error, Result};

/// The names and the contents of a directory's files.
pub(crate) type Contents = Vec<(&'static str, String)>;

/// Creates a directory that only its owner may enter.
pub(crate) fn create_private_dir(dir: &Path, contents: &Contents) -> Result<()> {
    refuse_existing(dir)?;
    let create = || {
        let private = Permissions::from_mode(0o700);
        let staged = Builder::new()
            .permissions(private)
            .tempdir_in(parent(dir))?;
        for (name, text) in contents {
            let path = staged.path().join(name);
            let file = File::create_new(&path)?;
            fill(&file, &path, text)?;
            sync_all(&file)?;
        }
        sync_dir(staged.path())?;
        // This fails if a directory with files has appeared meanwhile.
        fs::rename(staged.path(), dir)?;
        sync_dir(parent(dir))
    };
    create().map_err(Error::at(dir))
}

/// Replaces or creates a file in one step.
pub(crate) fn replace(file: &Path, text: &str) -> Result<()> {
    let replace = || {
        let draft = Draft::new(file, PRIVATE)?;
        fill(draft.file(), file, text)?;
        keep_access(file, draft.file())?;
        draft.sync()?.commit()
    };
    replace().map_err(Error::at(file))
}

/// Gives `new` the owner and group of the file that it replaces, or else of its directory.
/// Otherwise a member could not read the keys that root has written. A group that could read the
/// old file can read the new one.
fn keep_access(path: &Path, new: &File) -> io::Result<()> {
    const GROUP_READS: u32 = 0o040;
    let old = fs::metadata(path).or_else(|_| fs::metadata(parent(path)))?;

    // Only root may give a file away. Any other user keeps it, and so does root on a file system
    // without owners.
    if fchown(new, Some(old.uid()), Some(old.gid())).is_err() || old.is_dir() {
        return Ok(());
    }

    let mode = new.metadata()?.mode() | (old.mode() & GROUP_READS);
    new.set_permissions(Permissions::from_mode(mode))
}

/// Replaces the text of `to` with that of `from`, and removes `from`. A rename would lose the owner
/// of `to`.
pub(crate) fn move_into(from: &Path, to: &Path) -> Result<()> {
    replace(to, &read(from)?)?;
    let removed = fs::remove_file(from).and_then(|()| sync_dir(parent(from)));
    removed.map_err(Error::at(from))
}

pub(crate) fn refuse_existing(path: &Path) -> Result<()> {
    match path.symlink_metadata() {
        Ok(_) => Err(Error::Exists(path.to_owned())),
        Err(_) => Ok(()),
    }
}

/// Unlike [`Path::exists`], it fails for a path that cannot be examined. A certificate that is skipped
/// for that reason would be neither renewed nor revoked.
pub(crate) fn exists(path: &Path) -> Result<bool> {
    match path.try_exists() {
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => Ok(false),
        exists => exists.map_err(Error::at(path)),
    }
}

pub(crate) fn read(file: &Path) -> Result<String> {
    keystead_client::text_file::read(file).map_err(Error::at(file))
}

/// The entries of a directory in the order of their names, without hidden ones such as those that a
/// crash left behind.
pub(crate) fn entries(dir: &Path) -> Result<Vec<PathBuf>> {
    let found = fs::read_dir(dir).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let found = found.map_err(Error::at(dir))?.into_iter();
    let shown = found.filter(|it| !it.file_name().as_encoded_bytes().starts_with(b"."));
    let mut paths = Vec::from_iter(shown.map(|it| it.path()));
    paths.sort();
    Ok(paths)
}

fn fill(mut file: &File, name: &Path, text: &str) -> io::Result<()> {
    let is_secret = name.extension().is_some_and(|it| it == "key")
        || name.ends_with(keystead_client::profile::PASSWORD);
    file.set_permissions(Permissions::from_mode(if is_secret {
        0o600
    } else {
        0o644
    }))?;
    file.write_all(text.as_bytes())
}

fn parent(path: &Path) -> &Path {
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    parent.unwrap_or(Path::new("."))
}
