//! A marker file for the installation of another member's store, or of one restored from a file.
//!
//! The store is replaced before the log is purged up to it, and between these steps the two do not
//! match. If a start finds the marker, it completes the purge. Without the marker, the same
//! mismatch is reported as damage.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use super::names::{INSTALLING, MEMBER};
use crate::position::Position;
use crate::private;

/// The marker of one data directory.
pub struct InstallMarker {
    dir: PathBuf,
    /// The log position of the store being installed; zero if there is none.
    position: AtomicU64,
}

impl InstallMarker {
    /// The marker in `data_dir`, whether it exists or not.
    pub fn of(data_dir: &Path) -> Self {
        Self {
            dir: data_dir.join(MEMBER),
            position: AtomicU64::new(0),
        }
    }

    /// Writes the marker for a store that contains the log up to `position`. It is durable on
    /// return. Blocks on the disk.
    pub fn announce(&self, position: Position) -> io::Result<()> {
        let mut file = private::create(&self.path())?;
        writeln!(file, "{position}")?;
        keystead_platform::sync_all(&file)?;
        keystead_platform::sync_dir(&self.dir)?;
        self.position.store(position, Ordering::Release);
        Ok(())
    }

    /// The position in a marker from before the last stop. An incomplete marker counts as none.
    pub fn announced(&self) -> Option<Position> {
        let text = fs::read_to_string(self.path()).ok()?;
        text.strip_suffix('\n')?.parse().ok()
    }

    /// Whether the log was purged far enough to remove the marker. Returns true once per
    /// installation.
    pub fn is_passed(&self, position: Position) -> bool {
        let announced = self.position.load(Ordering::Acquire);
        announced != 0
            && position >= announced
            && self
                .position
                .compare_exchange(announced, 0, Ordering::AcqRel, Ordering::Acquire)
                .is_ok()
    }

    /// Removes the marker. A marker that stays is ignored as soon as the store has more entries.
    pub fn forget(&self) {
        match fs::remove_file(self.path()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, "could not remove the marker of an installed store");
            }
            _ => {}
        }
    }

    fn path(&self) -> PathBuf {
        self.dir.join(INSTALLING)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_marker_survives_a_restart_until_the_log_was_purged() {
        let tmp = tempfile::tempdir().unwrap();
        fs::create_dir(tmp.path().join(MEMBER)).unwrap();
        let install_marker = InstallMarker::of(tmp.path());
        assert_eq!(install_marker.announced(), None);
        assert!(!install_marker.is_passed(7));
        install_marker.announce(7).unwrap();
        assert_eq!(InstallMarker::of(tmp.path()).announced(), Some(7));
        assert!(!install_marker.is_passed(6));
        assert!(install_marker.is_passed(7));
        assert!(!install_marker.is_passed(8), "once");
        install_marker.forget();
        assert_eq!(install_marker.announced(), None);
        fs::write(install_marker.path(), "12").unwrap();
        assert_eq!(install_marker.announced(), None, "an incomplete marker");
    }
}
