//! Empty files that record an event in the member's life for its later starts.

use std::path::{Path, PathBuf};

use keystead_platform::sync_dir;

use super::error::DataDirError;
use super::files;
use super::names::{DAMAGED, DIVERGED, FORCED, FULL, MEMBER, REMOVED, RESTORED, SUSPECT};
use crate::private;

/// An event that a data directory records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Marker {
    /// The directory was restored, and no member has started on it yet.
    Restored,
    /// The member was recovered, or was started with `--force-new-cluster`. That flag has no
    /// further effect.
    Forced,
    /// The member served another history than the cluster that lists it. It must not serve again.
    Diverged,
    /// A read has found damage in the store. A restart does not repair it.
    Damaged,
    /// A read of the store has crashed the process, and no scrub has verified the store since.
    Suspect,
    /// The disk has run out of space, and too little has been freed since.
    Full,
    /// The member was removed from its cluster, and joins it again at its next start.
    Removed,
}

impl Marker {
    /// Whether `data_dir` has the marker.
    ///
    /// # Errors
    /// [`DataDirError::Io`].
    pub fn is_set(self, data_dir: &Path) -> Result<bool, DataDirError> {
        files::exists(&self.path(data_dir))
            .map_err(DataDirError::io(data_dir, "list the directory"))
    }

    /// Creates the marker durably.
    ///
    /// # Errors
    /// [`DataDirError::Io`].
    pub fn set(self, data_dir: &Path) -> Result<(), DataDirError> {
        private::create(&self.path(data_dir))
            .and_then(|_| sync_dir(&data_dir.join(MEMBER)))
            .map_err(DataDirError::io(data_dir, "create a marker"))
    }

    /// Removes the marker durably, if it exists.
    ///
    /// # Errors
    /// [`DataDirError::Io`].
    pub fn clear(self, data_dir: &Path) -> Result<(), DataDirError> {
        files::remove(&self.path(data_dir))
            .and_then(|()| sync_dir(&data_dir.join(MEMBER)))
            .map_err(DataDirError::io(data_dir, "remove a marker"))
    }

    /// The marker's file, for code that cannot call [`set`](Self::set).
    pub fn path(self, data_dir: &Path) -> PathBuf {
        data_dir.join(MEMBER).join(match self {
            Self::Restored => RESTORED,
            Self::Forced => FORCED,
            Self::Diverged => DIVERGED,
            Self::Damaged => DAMAGED,
            Self::Suspect => SUSPECT,
            Self::Full => FULL,
            Self::Removed => REMOVED,
        })
    }
}
