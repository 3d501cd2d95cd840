//! Creates the data directory of a member from a restored store, as if the new cluster had just replicated that store.
//!
//! ```text
//! begin    LOCK, RESTORING/          the caller builds the store in RESTORING
//! finish   INSTALLING, FORMAT        the first start then begins the log after the store's position
//!          RESTORING/ -> store/      one rename completes the directory
//! ```
//! Before the rename no member starts on the directory, and a new restore may replace what is there.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::install_marker::{self, InstallMarker};
use super::{DRAFT, DataDirError, FORMAT, Identity, LOCK, RESTORING, STORE, lock, make, record};

/// A data directory that is being restored. It is locked until this value is dropped, which removes an incomplete restore.
pub struct RestoredDir {
    path: PathBuf,
    identity: Identity,
    /// Whether the directory was missing.
    is_new: bool,
    is_complete: bool,
    _lock: File,
}

impl RestoredDir {
    /// Begins to restore the member `identity` into `path`, which must be missing, empty or the rest of an interrupted
    /// restore.
    ///
    /// # Errors
    /// [`DataDirError::NotEmpty`], [`DataDirError::InUse`] and [`DataDirError::Io`].
    pub fn begin(path: &Path, identity: Identity) -> Result<Self, DataDirError> {
        let is_new = !path.exists();
        make(path).map_err(|error| failed(path, "make the directory", error))?;
        refuse_data(path)?;
        let lock = lock(path)?;
        let begun = Self {
            path: path.to_owned(),
            identity,
            is_new,
            is_complete: false,
            _lock: lock,
        };
        let prepared = remove(&begun.store()).and_then(|()| make(&begun.store()));
        prepared.map_err(|error| failed(path, "make RESTORING", error))?;
        Ok(begun)
    }

    /// The empty directory in which to build the store.
    pub fn store(&self) -> PathBuf {
        self.path.join(RESTORING)
    }

    /// Completes the directory. The store in it must be durable and contain the log up to `position`.
    ///
    /// # Errors
    /// [`DataDirError::Io`]. No member starts on the directory.
    pub fn finish(mut self, position: u64) -> Result<(), DataDirError> {
        let complete = || {
            InstallMarker::of(&self.path).announce(position)?;
            record(&self.path, self.identity)?;
            fs::rename(self.store(), self.path.join(STORE))?;
            File::open(&self.path)?.sync_all()
        };
        complete().map_err(|error| failed(&self.path, "complete the restore", error))?;
        self.is_complete = true;
        Ok(())
    }
}

impl Drop for RestoredDir {
    fn drop(&mut self) {
        if self.is_complete {
            return;
        }
        // What cannot be removed is refused by a start, and replaced by the next restore.
        for name in [FORMAT, DRAFT, install_marker::NAME] {
            fs::remove_file(self.path.join(name)).ok();
        }
        remove(&self.store()).ok();
        if self.is_new {
            fs::remove_file(self.path.join(LOCK)).ok();
            fs::remove_dir(&self.path).ok();
        }
    }
}

/// Refuses a directory with anything that an interrupted restore does not leave.
fn refuse_data(path: &Path) -> Result<(), DataDirError> {
    let fail = |error| failed(path, "list the directory", error);
    let interrupted = path.join(RESTORING).exists();
    for entry in fs::read_dir(path).map_err(fail)? {
        let name = entry.map_err(fail)?.file_name();
        match name.to_string_lossy().as_ref() {
            LOCK | RESTORING | "lost+found" => {}
            FORMAT | DRAFT | install_marker::NAME if interrupted => {}
            found => {
                return Err(DataDirError::NotEmpty {
                    dir: path.to_owned(),
                    found: found.to_owned(),
                });
            }
        }
    }
    Ok(())
}

fn remove(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn failed(path: &Path, verb: &'static str, source: io::Error) -> DataDirError {
    DataDirError::Io {
        dir: path.to_owned(),
        verb,
        source,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data_dir::DataDir;

    const ME: Identity = Identity {
        cluster_id: 0xc1,
        member_id: 7,
    };

    #[test]
    fn a_directory_is_refused_until_its_restore_is_complete() {
        let tmp = tempfile::tempdir().unwrap();
        // What a killed restore leaves.
        fs::create_dir(tmp.path().join(RESTORING)).unwrap();
        fs::write(tmp.path().join(RESTORING).join("half"), "").unwrap();
        fs::write(tmp.path().join(FORMAT), "").unwrap();
        let refused = DataDir::open(tmp.path(), ME).unwrap_err().to_string();
        assert!(refused.contains("unfinished restore"), "{refused}");

        let again = RestoredDir::begin(tmp.path(), ME).unwrap();
        assert!(!again.store().join("half").exists());
        fs::write(again.store().join("whole"), "").unwrap();
        again.finish(9).unwrap();
        let opened = DataDir::open(tmp.path(), ME).unwrap();
        assert!(opened.store().join("whole").exists());
        assert_eq!(InstallMarker::of(tmp.path()).announced(), Some(9));
    }

    #[test]
    fn a_failed_restore_leaves_nothing() {
        let tmp = tempfile::tempdir().unwrap();
        let path = tmp.path().join("m1.keystead");
        drop(RestoredDir::begin(&path, ME).unwrap());
        assert!(!path.exists());
    }

    #[test]
    fn data_are_never_overwritten() {
        for name in [STORE, FORMAT, "member", "notes.txt"] {
            let tmp = tempfile::tempdir().unwrap();
            fs::write(tmp.path().join(name), "data").unwrap();
            let refused = RestoredDir::begin(tmp.path(), ME).err().unwrap();
            assert!(
                matches!(refused, DataDirError::NotEmpty { .. }),
                "{refused}"
            );
            assert_eq!(fs::read_dir(tmp.path()).unwrap().count(), 1);
        }
    }
}
