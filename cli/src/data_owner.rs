//! Keeps the owner of a member's files when root runs an offline command, as with sudo. The service
//! could not read the files that root creates.
//!
//! The service's user controls these directories, so a symbolic or hard link in them must not give
//! it a file of root.

use std::fs::{File, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::{self, Path, PathBuf};

use rustix::fs::{CWD, Dir, Mode, OFlags, openat};
use rustix::io::Errno;
use rustix::process::geteuid;

use crate::terminal::report;

/// The directory in a data directory that has all files of the member.
const MEMBER: &str = "member";
/// Follows no symbolic link, and does not wait for the writer of a pipe.
const OPEN: OFlags = OFlags::NOFOLLOW
    .union(OFlags::NONBLOCK)
    .union(OFlags::CLOEXEC);

/// When it is dropped, root's files in the directories of an existing member get the owner of those
/// directories. A command that fails or only reads may have created files too.
#[must_use]
pub struct OwnerGuard(Vec<(PathBuf, File, Metadata)>);

/// The directory from which a restored member gets its owner, and the path from there to the
/// member's files.
pub struct NewOwner {
    dir: File,
    owner: Metadata,
    below: PathBuf,
    data_dir: PathBuf,
}

impl OwnerGuard {
    pub fn new(data_dir: &Path, wal_dir: Option<&Path>) -> OwnerGuard {
        let mut dirs = Vec::new();
        if let Some((member, owner)) = of_other_user(&data_dir.join(MEMBER), OPEN) {
            if let Some(path) = wal_dir
                && let Some((wal, found)) =
                    of_other_user(path, OFlags::CLOEXEC).filter(|it| it.1.uid() == owner.uid())
            {
                dirs.push((path.to_owned(), wal, found));
            }
            dirs.push((data_dir.to_owned(), member, owner));
        }
        OwnerGuard(dirs)
    }
}

impl Drop for OwnerGuard {
    fn drop(&mut self) {
        for (path, dir, owner) in &self.0 {
            warn_on_failure(give_all(dir, owner), path, owner);
        }
    }
}

impl NewOwner {
    /// Call this before the restore. The owner is that of the data directory, or of the nearest
    /// directory above it if it is missing.
    pub fn of(data_dir: &Path) -> Option<NewOwner> {
        let data_dir = path::absolute(data_dir).ok()?;
        let existing = data_dir.ancestors().find(|it| it.exists())?;
        let (dir, owner) = of_other_user(existing, OFlags::CLOEXEC)?;
        let below = data_dir.strip_prefix(existing).ok()?.join(MEMBER);
        let is_inside = below.iter().all(|it| it != "..");
        is_inside.then_some(NewOwner {
            dir,
            owner,
            below,
            data_dir,
        })
    }

    /// Gives the restored files to the owner.
    pub fn apply(self) {
        let member = self.below.iter().try_fold(self.dir, |dir, name| {
            let inner = File::from(openat(dir, name, OPEN, Mode::empty())?);
            give(&inner, &self.owner).map(|()| inner)
        });
        let given = member.and_then(|member| give_all(&member, &self.owner));
        warn_on_failure(given, &self.data_dir, &self.owner);
    }
}

/// Opens a directory if this process is root's and the directory is not.
fn of_other_user(path: &Path, flags: OFlags) -> Option<(File, Metadata)> {
    let dir = File::from(openat(CWD, path, OFlags::DIRECTORY | flags, Mode::empty()).ok()?);
    let owner = dir.metadata().ok()?;
    (geteuid().is_root() && owner.uid() != 0).then_some((dir, owner))
}

fn give_all(dir: &File, owner: &Metadata) -> io::Result<()> {
    for entry in Dir::read_from(dir)? {
        let entry = entry?;
        if [c".", c"..", c"lost+found"].contains(&entry.file_name()) {
            continue;
        }
        let file = match openat(dir, entry.file_name(), OPEN, Mode::empty()) {
            // A symbolic link, or a file that a running member has just removed.
            Err(Errno::LOOP | Errno::NOENT) => continue,
            opened => File::from(opened?),
        };
        give(&file, owner)?;
        if file.metadata()?.is_dir() {
            give_all(&file, owner)?;
        }
    }
    Ok(())
}

fn give(file: &File, owner: &Metadata) -> io::Result<()> {
    let found = file.metadata()?;
    if found.uid() == 0 && (found.is_dir() || (found.is_file() && found.nlink() == 1)) {
        fchown(file, Some(owner.uid()), Some(owner.gid()))?;
        file.sync_all()?;
    }
    Ok(())
}

/// This is no error, because the work is done and the member may run as root.
fn warn_on_failure(given: io::Result<()>, path: &Path, owner: &Metadata) {
    if let Err(error) = given {
        let (path, user, group) = (path.display(), owner.uid(), owner.gid());
        report(&format!(
            "Warning: new files still belong to root: {error}. Unless the member runs as root, run `chown -R {user}:{group} {path}`"
        ));
    }
}
