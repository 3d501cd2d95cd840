//! Creates the data of a member from a restored store, as if the new cluster had just replicated
//! that store.
//!
//! ```text
//! begin    LOCK, RESTORING/          the caller builds the store in RESTORING
//! finish   INCARNATION
//!          INSTALLING, FORMAT        the first start then begins the log after the store's position
//!          RESTORED                  and refuses a log from before the restore
//!          RESTORING/ -> store/      one rename completes the directory
//! ```
//! Before the rename no member starts on the directory, and a new restore may replace what is
//! there.
//!
//! A conversion is a restore alongside the files that etcdutl wrote. The marker `CONVERTING` exists
//! from the start of the conversion until these files are gone. While etcd's database exists, the
//! next start converts it again.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use keystead_platform::sync_dir;

use super::error::DataDirError;
use super::files::{self, exists, make, remove};
use super::identity::Identity;
use super::incarnation::Incarnation;
use super::install_marker::InstallMarker;
use super::layout::Layout;
use super::names::{
    CONVERTING, DRAFT, FORMAT, INCARNATION, INCARNATION_DRAFT, INSTALLING, LOCK, MEMBER, RESTORED,
    RESTORING, STORE, WAL,
};
use super::{etcd_files, format_file};
use crate::private;

/// A data directory that is being restored. It is locked until this value is dropped, which removes
/// an incomplete restore.
pub struct RestoredDir {
    path: PathBuf,
    identity: Identity,
    origin: Origin,
    is_complete: bool,
    _lock: File,
}

/// What the directory was before the restore.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Missing,
    Empty,
    Etcd,
}

impl RestoredDir {
    /// Begins to restore the member `identity` into `path`, which must be missing, empty or the
    /// rest of an interrupted restore.
    ///
    /// # Errors
    /// [`DataDirError::NotEmpty`], [`DataDirError::InUse`] and [`DataDirError::Io`].
    pub fn begin(path: &Path, identity: Identity) -> Result<Self, DataDirError> {
        let origin = if path.exists() {
            Origin::Empty
        } else {
            Origin::Missing
        };
        refuse_data(path)?;
        let member = path.join(MEMBER);
        make(&member).map_err(DataDirError::io(path, "make the directory"))?;
        let lock = files::lock(path, &member)?;
        // A member may have run on the directory before it released the lock.
        refuse_data(path)?;
        Self::prepare(path, identity, origin, lock)
    }

    /// Begins to convert the files of etcd in `path`, which has no other data. They stay until the
    /// restore is complete.
    ///
    /// # Errors
    /// [`DataDirError::InUse`] and [`DataDirError::Io`].
    pub fn convert(path: &Path, identity: Identity) -> Result<Self, DataDirError> {
        let lock = files::lock(path, &path.join(MEMBER))?;
        // Another process may have converted the files before it released the lock.
        if !matches!(Layout::of(path), Err(DataDirError::Etcd { .. })) {
            return Err(DataDirError::InUse(path.to_owned()));
        }
        Self::prepare(path, identity, Origin::Etcd, lock)
    }

    fn prepare(
        path: &Path,
        identity: Identity,
        origin: Origin,
        _lock: File,
    ) -> Result<Self, DataDirError> {
        let begun = Self {
            path: path.to_owned(),
            identity,
            origin,
            is_complete: false,
            _lock,
        };
        let prepare = || {
            if origin == Origin::Etcd {
                private::create(&begun.member().join(CONVERTING))?;
                sync_dir(&begun.member())?;
            }
            begun.discard()?;
            make(&begun.store())
        };
        prepare().map_err(DataDirError::io(path, "make RESTORING"))?;
        Ok(begun)
    }

    /// The empty directory in which to build the store.
    pub fn store(&self) -> PathBuf {
        self.member().join(RESTORING)
    }

    /// Completes the directory. The store in it must be durable and contain the log up to
    /// `position`.
    ///
    /// # Errors
    /// [`DataDirError::Io`]. The directory is then complete, or a new restore may replace it.
    pub fn finish(mut self, position: u64, incarnation: Incarnation) -> Result<(), DataDirError> {
        incarnation.write(&self.path)?;
        let (member, path) = (self.member(), self.path.clone());
        let fail = DataDirError::io(&path, "complete the restore");
        let complete = || {
            InstallMarker::of(&path).announce(position)?;
            private::create(&member.join(RESTORED))?;
            format_file::write(&member, self.identity)?;
            fs::rename(self.store(), member.join(STORE))
        };
        complete().map_err(&fail)?;
        // From here on a member may start on the directory. A removal that failed halfway would
        // leave it a part of the data.
        self.is_complete = true;
        sync_dir(&member).map_err(&fail)?;
        match self.origin {
            Origin::Etcd => etcd_files::remove_database(&member).map_err(fail),
            Origin::Missing | Origin::Empty => Ok(()),
        }
    }

    fn member(&self) -> PathBuf {
        self.path.join(MEMBER)
    }

    /// Removes what a restore has written. `RESTORING` goes last, because it keeps members from
    /// starting on the rest.
    fn discard(&self) -> io::Result<()> {
        let names = [
            FORMAT,
            DRAFT,
            INCARNATION,
            INCARNATION_DRAFT,
            INSTALLING,
            RESTORED,
            STORE,
            RESTORING,
        ];
        names
            .iter()
            .try_for_each(|name| remove(&self.member().join(name)))
    }
}

impl Drop for RestoredDir {
    fn drop(&mut self) {
        // What cannot be removed is refused by a start, and replaced by the next restore.
        if self.is_complete || self.discard().is_err() {
            return;
        }
        let member = self.member();
        for name in [CONVERTING, LOCK] {
            remove(&member.join(name)).ok();
        }
        fs::remove_dir(member).ok();
        if self.origin == Origin::Missing {
            fs::remove_dir(&self.path).ok();
        }
    }
}

/// Prepares the first start after a restore. Does nothing in other directories.
///
/// All restored stores begin at the same position, so the log of an earlier restore would fit, and
/// be applied.
pub(super) fn before_first_start(path: &Path, wal_dir: Option<&Path>) -> Result<(), DataDirError> {
    let member = path.join(MEMBER);
    let fail = DataDirError::io(path, "complete the restore");
    let settle = |marker| remove(&member.join(marker)).and_then(|()| sync_dir(&member));
    if exists(&member.join(CONVERTING)).map_err(&fail)? {
        etcd_files::remove_all(&member, wal_dir).map_err(&fail)?;
        settle(CONVERTING).map_err(&fail)?;
    }
    if exists(&member.join(RESTORED)).map_err(&fail)? {
        let log = wal_dir.map_or_else(|| member.join(WAL), Path::to_owned);
        let names = files::list(&log).map_err(&fail)?;
        if names.iter().any(|name| name.ends_with(".wal")) {
            return Err(DataDirError::OldLog {
                dir: path.to_owned(),
                log,
            });
        }
        settle(RESTORED).map_err(&fail)?;
    }
    Ok(())
}

/// Refuses a directory with anything that an interrupted restore does not leave.
fn refuse_data(path: &Path) -> Result<(), DataDirError> {
    let list = |dir: &Path| files::list(dir).map_err(DataDirError::io(path, "list the directory"));
    let not_empty = |found| {
        Err(DataDirError::NotEmpty {
            dir: path.to_owned(),
            found,
        })
    };
    for name in list(path)? {
        if name != "lost+found" && !(name == MEMBER && path.join(MEMBER).is_dir()) {
            return not_empty(name);
        }
    }
    let names = list(&path.join(MEMBER))?;
    let interrupted = names.iter().any(|name| name == RESTORING);
    for name in names {
        match name.as_str() {
            LOCK | RESTORING | "lost+found" => {}
            FORMAT | DRAFT | INCARNATION | INCARNATION_DRAFT | INSTALLING | RESTORED
                if interrupted => {}
            _ => return not_empty(format!("{MEMBER}/{name}")),
        }
    }
    Ok(())
}
