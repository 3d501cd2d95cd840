//! Writes a file so that neither a reader nor a power failure exposes a part of it.
//!
//! The content goes to a [`Draft`] in the target's directory. Syncing the draft makes it
//! [`Staged`], and committing that renames it and syncs the directory. A symbolic link at the
//! target is replaced, not followed. A `mode` is reduced by the umask, and has no effect on
//! Windows, where a file inherits the permissions of its directory.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{self, Path, PathBuf};

use tempfile::{Builder, TempPath};

/// The mode of a file that only its owner may read and write.
pub const PRIVATE: u32 = 0o600;
/// The mode of [`File::create`], which leaves the choice to the umask.
pub const DEFAULT_MODE: u32 = 0o666;

/// A file that is being written under a temporary name. The target is unchanged after any of its
/// errors.
#[derive(Debug)]
pub struct Draft {
    file: File,
    path: TempPath,
    target: PathBuf,
}

impl Draft {
    /// Creates a hidden draft with a random name. Dropping it removes the file.
    pub fn new(target: &Path, mode: u32) -> io::Result<Draft> {
        let target = path::absolute(target)?;
        let name = target.file_name().ok_or(io::ErrorKind::IsADirectory)?;
        let prefix = OsString::from_iter([".".as_ref(), name, ".".as_ref()]);
        let create = |path: &Path| options(mode).create_new(true).open(path);
        let mut builder = Builder::new();
        builder.prefix(&prefix).suffix(".tmp");
        let (file, path) = builder.make_in(directory(&target), create)?.into_parts();
        Ok(Draft { file, path, target })
    }

    /// Creates the draft at `path`, in place of what an interrupted attempt left there. Dropping it
    /// removes the file.
    pub fn at(path: &Path, target: &Path, mode: u32) -> io::Result<Draft> {
        // An old file would keep its mode. If it cannot be removed, the next step fails.
        let _ = fs::remove_file(path);
        Draft::open(path, target, options(mode).create_new(true))
    }

    /// Creates or truncates the draft at `path`, and never removes it. This is for a data
    /// directory, where the next start recognizes an interrupted step by that name.
    pub fn kept_at(path: &Path, target: &Path, mode: u32) -> io::Result<Draft> {
        let mut draft = Draft::open(path, target, options(mode).create(true).truncate(true))?;
        draft.path.disable_cleanup(true);
        Ok(draft)
    }

    fn open(path: &Path, target: &Path, options: &OpenOptions) -> io::Result<Draft> {
        Ok(Draft {
            target: path::absolute(target)?,
            file: options.open(path)?,
            path: TempPath::try_from_path(path)?,
        })
    }

    /// The file, for writing its content and setting its attributes.
    pub fn file(&self) -> &File {
        &self.file
    }

    /// Makes the content and the attributes durable, and closes the file.
    pub fn sync(self) -> io::Result<Staged> {
        self.file.sync_all()?;
        let Draft { path, target, .. } = self;
        Ok(Staged { path, target })
    }
}

/// A complete draft. Dropping it has the same effect as dropping the [`Draft`].
#[derive(Debug)]
#[must_use = "the target is unchanged until the commit"]
pub struct Staged {
    path: TempPath,
    target: PathBuf,
}

impl Staged {
    /// The temporary name.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Durably replaces or creates the target.
    ///
    /// # Errors
    /// The target has its old or its new content, and a power failure may restore the old one.
    pub fn commit(self) -> io::Result<()> {
        self.path.persist(&self.target)?;
        sync_name(&self.target)
    }

    /// Durably creates the target.
    ///
    /// # Errors
    /// [`io::ErrorKind::AlreadyExists`] if it exists, and those of [`Staged::commit`].
    pub fn commit_new(self) -> io::Result<()> {
        self.path.persist_noclobber(&self.target)?;
        sync_name(&self.target)
    }
}

#[cfg_attr(not(unix), expect(unused_variables))]
fn options(mode: u32) -> OpenOptions {
    let mut options = File::options();
    options.write(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    options
}

fn sync_name(path: &Path) -> io::Result<()> {
    if cfg!(windows) {
        // Windows flushes a name with its file.
        File::options().write(true).open(path)?.sync_all()
    } else {
        File::open(directory(path))?.sync_all()
    }
}

fn directory(absolute: &Path) -> &Path {
    absolute.parent().unwrap_or(absolute)
}

#[cfg(all(test, unix))]
mod tests {
    use std::io::Write as _;
    use std::os::unix::fs::{MetadataExt as _, symlink};

    use super::*;

    #[test]
    fn links_are_replaced_by_a_private_file_and_not_followed() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let [path, target, other] = ["draft", "target", "other"].map(|it| dir.path().join(it));
        fs::write(&other, "old")?;
        symlink(&other, &path)?;
        symlink(&other, &target)?;
        let draft = Draft::at(&path, &target, PRIVATE)?;
        draft.file().write_all(b"new")?;
        let staged = draft.sync()?;
        assert_eq!(fs::read(&target)?, b"old");
        staged.commit()?;
        assert_eq!([fs::read(&target)?, fs::read(&other)?], [b"new", b"old"]);
        assert_eq!(target.metadata()?.mode() & 0o777, PRIVATE);
        Ok(())
    }

    #[test]
    fn only_a_kept_draft_outlasts_a_failed_commit() -> io::Result<()> {
        let dir = tempfile::tempdir()?;
        let [path, kept, target] = ["draft", "kept", "target"].map(|it| dir.path().join(it));
        fs::write(&target, "old")?;
        for draft in [
            Draft::new(&target, PRIVATE)?,
            Draft::at(&path, &target, PRIVATE)?,
            Draft::kept_at(&kept, &target, PRIVATE)?,
        ] {
            let refused = draft.sync()?.commit_new();
            assert!(refused.is_err_and(|it| it.kind() == io::ErrorKind::AlreadyExists));
        }
        assert_eq!(fs::read(&target)?, b"old");
        assert!(kept.exists() && fs::read_dir(&dir)?.count() == 2);
        Ok(())
    }
}
