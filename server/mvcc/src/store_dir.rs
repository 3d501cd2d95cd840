//! The names in a store's directory, and the file `CURRENT`, which names the directory of the store's LMDB environment.
//!
//! `CURRENT` is written under a temporary name, synced and renamed, and the directory is synced. After a crash it names
//! the old environment or the new one. Other `env-` directories are left over from a crash; the next start removes
//! them.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use crate::StorageError;
use crate::env::{EnvNumber, sync_dir};

const POINTER: &str = "CURRENT";
const POINTER_TMP: &str = "CURRENT.new";
/// The index checkpoint.
pub(crate) const INDEX_CHECKPOINT: &str = "index";
pub(crate) const INDEX_CHECKPOINT_TMP: &str = "index.new";

/// The state of `CURRENT`.
pub(crate) enum Pointer {
    /// The directory is empty, or contains only what an interrupted first start has left: create a new store.
    New,
    /// `CURRENT` is missing, although the directory contains an environment or other files.
    Missing,
    /// `CURRENT` does not name an existing environment.
    Broken,
    /// The store's environment.
    At(EnvNumber),
}

/// Reads `CURRENT` in `dir`.
pub(crate) fn read(dir: &Path) -> Result<Pointer, StorageError> {
    let text = match fs::read_to_string(dir.join(POINTER)) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return new_or_missing(dir),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => return Ok(Pointer::Broken),
        Err(error) => return Err(error.into()),
    };
    let number = text.strip_suffix('\n').and_then(EnvNumber::parse);
    Ok(
        match number.filter(|number| dir.join(number.name()).is_dir()) {
            Some(number) => Pointer::At(number),
            None => Pointer::Broken,
        },
    )
}

fn new_or_missing(dir: &Path) -> Result<Pointer, StorageError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        names.push(entry?.file_name());
    }
    let first = EnvNumber::FIRST.name();
    let interrupted = names.iter().any(|name| name == POINTER_TMP);
    let nothing_else = names
        .iter()
        .all(|name| name == POINTER_TMP || name == first.as_str());
    Ok(if names.is_empty() || (interrupted && nothing_else) {
        Pointer::New
    } else {
        Pointer::Missing
    })
}

/// Makes environment `number` the store's. The change is durable on return.
pub(crate) fn write(dir: &Path, number: EnvNumber) -> Result<(), StorageError> {
    write_temporary(dir, number)?;
    rename_into_place(dir)
}

/// Writes `CURRENT` under its temporary name and syncs the directory.
pub(crate) fn write_temporary(dir: &Path, number: EnvNumber) -> Result<(), StorageError> {
    let mut file = File::create(dir.join(POINTER_TMP))?;
    writeln!(file, "{}", number.name())?;
    keystead_platform::sync_all(&file)?;
    sync_dir(dir)
}

/// Renames the temporary file to `CURRENT` and syncs the directory.
pub(crate) fn rename_into_place(dir: &Path) -> Result<(), StorageError> {
    fs::rename(dir.join(POINTER_TMP), dir.join(POINTER))?;
    sync_dir(dir)
}

/// Removes what a crash has left: environments other than `current`, and temporary files.
pub(crate) fn remove_leftovers(dir: &Path, current: EnvNumber) -> Result<(), StorageError> {
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let Some(name) = name.to_str() else {
            continue;
        };
        if EnvNumber::parse(name).is_some_and(|number| number != current) {
            fs::remove_dir_all(dir.join(name))?;
        } else if name == POINTER_TMP || name == INDEX_CHECKPOINT_TMP {
            fs::remove_file(dir.join(name))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(dir: &Path) -> &'static str {
        match read(dir).expect("readable") {
            Pointer::New => "new",
            Pointer::Missing => "missing",
            Pointer::Broken => "broken",
            Pointer::At(_) => "at",
        }
    }

    #[test]
    fn a_missing_and_a_broken_current_file_are_told_apart() {
        let dir = tempfile::tempdir().expect("a directory");
        let dir = dir.path();
        assert_eq!(state(dir), "new");
        write(dir, EnvNumber(1)).expect("written");
        assert_eq!(state(dir), "broken", "the directory does not exist yet");
        fs::create_dir(dir.join(EnvNumber(1).name())).expect("made");
        assert_eq!(state(dir), "at");
        fs::write(dir.join(POINTER), "env-00000001").expect("cut short");
        assert_eq!(state(dir), "broken");
        fs::remove_file(dir.join(POINTER)).expect("removed");
        assert_eq!(state(dir), "missing");
    }

    #[test]
    fn only_leftovers_of_a_crash_are_removed() {
        let dir = tempfile::tempdir().expect("a directory");
        let dir = dir.path();
        for name in ["env-00000001", "env-00000002", "env-x"] {
            fs::create_dir(dir.join(name)).expect("made");
        }
        fs::write(dir.join(POINTER_TMP), "").expect("made");
        remove_leftovers(dir, EnvNumber(2)).expect("removed");
        let mut left: Vec<_> = fs::read_dir(dir)
            .expect("readable")
            .map(|entry| entry.expect("entry").file_name())
            .collect();
        left.sort();
        assert_eq!(left, ["env-00000002", "env-x"]);
    }
}
