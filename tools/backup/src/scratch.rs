//! Private temporary directories. They hold copies of the data, so the next command removes those
//! of a killed one.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::{env, io};

use tempfile::TempDir;

use crate::error::Error;

const PREFIX: &str = "keystead-scratch-";

/// A directory in `TMPDIR` that only its owner can read. Dropping it removes it.
pub struct Scratch {
    dir: TempDir,
    /// The directory is locked while its process lives.
    _lock: File,
}

impl Scratch {
    /// Creates a temporary directory, and removes those that this user's exited processes left
    /// behind.
    ///
    /// # Errors
    /// [`Error::Temporary`].
    pub fn new() -> Result<Scratch, Error> {
        Scratch::new_in(&env::temp_dir()).map_err(Error::Temporary)
    }

    fn new_in(parent: &Path) -> io::Result<Scratch> {
        let mut builder = tempfile::Builder::new();
        builder
            .prefix(PREFIX)
            .permissions(Permissions::from_mode(0o700));
        loop {
            let dir = builder.tempdir_in(parent)?;
            // If the file system has no locks, no other command gets one either.
            let lock = File::open(&dir).inspect(|lock| drop(lock.lock()));
            // Another command may have taken the directory for an abandoned one until now.
            if let Ok(own) = dir.path().metadata() {
                let scratch = Scratch { dir, _lock: lock? };
                remove_abandoned(parent, own.uid());
                return Ok(scratch);
            }
        }
    }

    /// Where it is.
    pub fn path(&self) -> &Path {
        self.dir.path()
    }
}

fn remove_abandoned(parent: &Path, user: u32) {
    for entry in parent.read_dir().into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry
                .metadata()
                .is_ok_and(|it| it.is_dir() && it.uid() == user)
            && let Ok(dir) = File::open(entry.path())
            && dir.try_lock().is_ok()
        {
            // The next command tries again.
            fs::remove_dir_all(entry.path()).ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_without_a_process_are_removed() {
        let parent = tempfile::tempdir().expect("a directory");
        let used = Scratch::new_in(parent.path()).expect("a directory");
        let abandoned = parent.path().join(format!("{PREFIX}killed"));
        let foreign = parent.path().join("foreign");
        for dir in [&abandoned, &foreign] {
            fs::create_dir(dir).expect("created");
            fs::write(dir.join("snapshot"), "data").expect("written");
        }
        let _next = Scratch::new_in(parent.path()).expect("a directory");
        let left = [used.path(), &foreign, &abandoned].map(Path::exists);
        assert_eq!(left, [true, true, false]);
    }
}
