//! The member's data directory. Everything that the member stores is in the subdirectory `member/`,
//! because etcd's runbooks test, remove and replace that directory.
//!
//! ```text
//! <dir>/member/     0700
//!   LOCK            locked by the running member (flock)
//!   FORMAT          which format, which cluster and which member; written once
//!   INCARNATION     which life of that cluster; see `incarnation`
//!   TOKENS, LOGINS  digests of the valid simple tokens; see `token_file`
//!   BALLAST         reserved disk space; see `ballast`
//!   INSTALLING      marker for the installation of a snapshot; see `install_marker`
//!   RESTORING/      the store while it is restored; see `restored`
//!   RESTORED        marker until the first start after a restore
//!   CONVERTING      marker while a restored store replaces etcd's files; see `restored`
//!   SCRUBBED        the time of the last scrub; see `scrub_time`
//!   FORCED, DIVERGED, DAMAGED, SUSPECT, FULL, REMOVED    see `marker`
//!   wal/            the write-ahead log
//!   store/          the multi-version store
//! ```
//!
//! The directory is opened before any file in it. The data in a directory that is refused are never
//! changed.

mod ballast;
mod error;
mod etcd_files;
mod files;
mod format_file;
mod identity;
mod incarnation;
mod install_marker;
mod layout;
mod marker;
mod migration;
mod names;
mod restored;
pub mod scrub_time;
mod set_aside;
#[cfg(test)]
mod tests;
pub mod token_file;

use std::fs::File;
use std::path::{Path, PathBuf};

pub use ballast::Ballast;
pub use error::DataDirError;
pub use files::make;
pub use identity::Identity;
pub use incarnation::Incarnation;
pub use install_marker::InstallMarker;
pub use marker::Marker;
pub use restored::RestoredDir;
pub use set_aside::{has_set_aside, set_aside};

use crate::private;
use layout::Layout;
use names::{
    DAMAGED, DIVERGED, FORCED, FULL, INCARNATION, LOGINS, MEMBER, REMOVED, SCRUBBED, STORE,
    SUSPECT, TOKENS, WAL,
};

/// An open data directory. It is locked until this value is dropped.
#[derive(Debug)]
pub struct DataDir {
    /// The directory with the member's files.
    subdir: PathBuf,
    /// Closing this descriptor releases the lock.
    _lock: File,
}

impl DataDir {
    /// The ids of the member that owns `path`; `None` if the directory is missing or has no
    /// member's data.
    ///
    /// As in etcd, a member that restarts takes its ids from here and not from its flags.
    ///
    /// # Errors
    /// See [`DataDirError`].
    pub fn identity(path: &Path) -> Result<Option<Identity>, DataDirError> {
        Layout::of(path).map(Layout::identity)
    }

    /// Prepares `path` for a start: moves the files of an early build of 0.1.0 into `member/`, and
    /// removes those of etcd once a restored store has replaced them. `wal_dir` is the log's own
    /// directory, if it has one.
    ///
    /// # Errors
    /// See [`DataDirError`]. The next call continues.
    pub fn prepare(path: &Path, wal_dir: Option<&Path>) -> Result<(), DataDirError> {
        match Layout::of(path)? {
            Layout::Empty => Ok(()),
            Layout::Current(_) => restored::before_first_start(path, wal_dir),
            Layout::Flat(_) | Layout::Migrating(_) => migration::run(path, wal_dir),
        }
    }

    /// Opens `path` for the member `identity`, and creates what is missing (mode 0700). The files
    /// of an early build of 0.1.0 stay where they are.
    ///
    /// # Errors
    /// See [`DataDirError`].
    pub fn open(path: &Path, identity: Identity) -> Result<Self, DataDirError> {
        let layout = Layout::of(path)?;
        if let Some(found) = layout.identity().filter(|found| *found != identity) {
            return Err(DataDirError::OtherMember {
                dir: path.to_owned(),
                found,
                expected: identity,
            });
        }
        let subdir = match layout {
            Layout::Empty | Layout::Current(_) => path.join(MEMBER),
            Layout::Flat(_) => path.to_owned(),
            Layout::Migrating(_) => return Err(DataDirError::Migrating(path.to_owned())),
        };
        let fail = |verb| DataDirError::io(path, verb);
        make(&subdir).map_err(fail("make the directory"))?;
        let _lock = files::lock(path, &subdir)?;
        if Layout::of(path)? != layout {
            return Err(DataDirError::InUse(path.to_owned()));
        }
        if layout == Layout::Empty {
            for name in [
                INCARNATION,
                TOKENS,
                LOGINS,
                FORCED,
                DIVERGED,
                DAMAGED,
                SUSPECT,
                FULL,
                REMOVED,
                SCRUBBED,
            ] {
                files::remove(&subdir.join(name))
                    .map_err(fail("remove a file of an earlier member"))?;
            }
            format_file::write(&subdir, identity).map_err(fail("write FORMAT"))?;
        }
        let data_dir = Self { subdir, _lock };
        for part in [data_dir.wal(), data_dir.store()] {
            make(&part).map_err(fail("make a sub-directory"))?;
        }
        private::tighten_below(&data_dir.store());
        Ok(data_dir)
    }

    /// The directory of the write-ahead log.
    pub fn wal(&self) -> PathBuf {
        self.subdir.join(WAL)
    }

    /// The directory of the multi-version store.
    pub fn store(&self) -> PathBuf {
        self.subdir.join(STORE)
    }
}
