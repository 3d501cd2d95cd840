//! Moves the files that some early builds of 0.1.0 kept at the top of the data directory into
//! `member/`.
//!
//! ```text
//! FORMAT -> MIGRATING          from here on, those builds refuse the directory
//! wal, store, ... -> member/   renames; no data are copied
//! MIGRATING -> member/FORMAT   completes the migration
//! ```
//! Every step may be repeated, so the next start completes a migration that was killed anywhere.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::Path;

use keystead_platform::sync_dir;

use super::error::DataDirError;
use super::files::{self, exists};
use super::layout::Layout;
use super::names::{BALLAST, DRAFT, FORMAT, INSTALLING, LOCK, MEMBER, MIGRATING, STORE, WAL};

#[derive(Debug, Clone, Copy)]
pub(super) enum Step {
    Begin,
    CreateDir,
    Move(&'static str),
    Complete,
}

pub(super) const STEPS: [Step; 7] = [
    Step::Begin,
    Step::CreateDir,
    Step::Move(WAL),
    Step::Move(STORE),
    Step::Move(INSTALLING),
    Step::Move(BALLAST),
    Step::Complete,
];

/// Migrates `dir`, or completes its migration. `wal_dir` is the log's own directory, which must
/// keep its path.
pub(super) fn run(dir: &Path, wal_dir: Option<&Path>) -> Result<(), DataDirError> {
    // A running member of a 0.1.0 build that predates `member/` holds this lock.
    let _lock = files::lock(dir, dir)?;
    let fail = DataDirError::io(dir, "move the files to member/");
    // Another process may have migrated the directory before it released the lock.
    if let Layout::Flat(_) | Layout::Migrating(_) = Layout::of(dir)? {
        if is_elsewhere(dir) {
            return Err(DataDirError::OtherFileSystem(dir.to_owned()));
        }
        for step in STEPS {
            step.take(dir, wal_dir).map_err(&fail)?;
        }
        tracing::info!(dir = %dir.display(), "moved the member's files to the subdirectory member");
    }
    files::remove(&dir.join(LOCK)).map_err(fail)
}

/// Whether `member/` exists, and a file cannot be renamed into it. Two mounts of one device count
/// too, so it tries.
fn is_elsewhere(dir: &Path) -> bool {
    let (from, to) = (dir.join(DRAFT), dir.join(MEMBER).join(DRAFT));
    let moved = fs::write(&from, "").and_then(|()| fs::rename(&from, &to));
    fs::remove_file(if moved.is_ok() { to } else { from }).ok();
    moved.is_err_and(|error| error.kind() == ErrorKind::CrossesDevices)
}

impl Step {
    /// Takes the step, unless it was taken before, and makes it durable.
    pub(super) fn take(self, dir: &Path, wal_dir: Option<&Path>) -> io::Result<()> {
        let member = dir.join(MEMBER);
        match self {
            Self::Begin if exists(&dir.join(FORMAT))? => {
                fs::rename(dir.join(FORMAT), dir.join(MIGRATING))?
            }
            Self::Begin => {}
            Self::CreateDir => files::make(&member).or_else(|_| {
                // On a full disk, the ballast makes room.
                files::remove(&dir.join(BALLAST))?;
                files::make(&member)
            })?,
            Self::Move(name) => {
                move_down(dir, name, wal_dir)?;
                sync_dir(&member)?;
            }
            Self::Complete => {
                fs::rename(dir.join(MIGRATING), member.join(FORMAT))?;
                sync_dir(&member)?;
            }
        }
        sync_dir(dir)
    }
}

/// Moves `name` into `member/`. What cannot move gets a link there: a mount point, a link, and the
/// directory of `--wal-dir`.
fn move_down(dir: &Path, name: &str, wal_dir: Option<&Path>) -> io::Result<()> {
    let (from, to) = (dir.join(name), dir.join(MEMBER).join(name));
    if !exists(&from)? || to.is_symlink() {
        return Ok(());
    }
    let holds_wal_dir = |path: &Path| match (wal_dir.map(fs::canonicalize), path.canonicalize()) {
        (Some(Ok(wal_dir)), Ok(path)) => wal_dir.starts_with(path),
        _ => false,
    };
    if holds_wal_dir(&to) {
        // The log is in its place already, and the directory at the top was never used.
        fs::remove_dir(&from).ok();
        return Ok(());
    }
    if !from.is_symlink() && !holds_wal_dir(&from) {
        match fs::rename(&from, &to) {
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::ResourceBusy | ErrorKind::CrossesDevices
                ) => {}
            moved => return moved,
        }
    }
    symlink(Path::new("..").join(name), to)
}
