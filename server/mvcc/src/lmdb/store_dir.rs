//! The names in a store's directory, and the file `CURRENT`, which identifies the directory of the
//! store's LMDB environment.
//!
//! `CURRENT` is written under a temporary name, synced and renamed, and the directory is synced.
//! After a crash it points to the old environment or the new one. Other `env-` directories are left
//! over from a crash; the next start removes them. An environment is never removed while `CURRENT`
//! may point to it, now or after a power cut.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use keystead_atomic_file::{Draft, PRIVATE, Staged};

use super::env::{EnvNumber, Environment, sync_dir};
use crate::StorageError;
use crate::flush_error::FlushError;

const POINTER: &str = "CURRENT";
const POINTER_TMP: &str = "CURRENT.new";
/// The index checkpoint.
pub(crate) const INDEX_CHECKPOINT: &str = "index";
pub(crate) const INDEX_CHECKPOINT_TMP: &str = "index.new";

/// The state of `CURRENT`.
pub(crate) enum Pointer {
    /// The directory is empty, or contains only what an interrupted first start has left: create a
    /// new store.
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

/// Makes `new` the store's environment in place of `old`, and keeps its directory. The change is
/// durable on return.
///
/// # Errors
/// [`FlushError::Full`] and [`FlushError::Abandoned`]: `CURRENT` names `old`, also after a power
/// cut. [`FlushError::Storage`]: it may name either, so both are kept and neither may be written.
pub(crate) fn switch(dir: &Path, old: EnvNumber, new: &Environment) -> Result<(), FlushError> {
    switch_by(dir, old, new, |staged| Ok(staged.commit()?))
}

fn switch_by(
    dir: &Path,
    old: EnvNumber,
    new: &Environment,
    mut rename: impl FnMut(Staged) -> Result<(), StorageError>,
) -> Result<(), FlushError> {
    let abandon = |error: StorageError| {
        // If this fails, the next start removes the file.
        let _ = fs::remove_file(dir.join(POINTER_TMP));
        FlushError::in_copy(error)
    };
    let staged = write_temporary(dir, new.number()).map_err(abandon)?;
    let Err(error) = rename(staged) else {
        new.keep();
        return Ok(());
    };
    // A rename that fails for lack of space has no effect. After any other error, the change must
    // be undone.
    let is_untouched = matches!(error, StorageError::Full) && dir.join(POINTER_TMP).exists();
    let mut undo = || write_temporary(dir, old).and_then(&mut rename);
    if is_untouched || undo().is_ok() {
        return Err(abandon(error));
    }
    new.keep();
    let cause = format!("the switch of CURRENT to a copy failed and could not be undone: {error}");
    Err(FlushError::Storage(io::Error::other(cause).into()))
}

/// Makes `number` the environment of a store that has none yet. The change is durable on return.
pub(crate) fn write(dir: &Path, number: EnvNumber) -> Result<(), StorageError> {
    Ok(write_temporary(dir, number)?.commit()?)
}

/// Writes `CURRENT` under its temporary name and syncs the directory.
pub(crate) fn write_temporary(dir: &Path, number: EnvNumber) -> Result<Staged, StorageError> {
    let draft = Draft::kept_at(&dir.join(POINTER_TMP), &dir.join(POINTER), PRIVATE)?;
    writeln!(draft.file(), "{}", number.name())?;
    let staged = draft.sync()?;
    sync_dir(dir)?;
    Ok(staged)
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
    fn a_failed_switch_keeps_every_environment_that_current_may_name() {
        // How many syncs fail after their rename, and which environments must be left.
        for (failures, named, left) in [
            (0, 2, [true, true]),
            (1, 1, [true, false]),
            (2, 1, [true, true]),
        ] {
            let dir = tempfile::tempdir().expect("a directory");
            let dir = dir.path();
            let options = crate::Options::default();
            let open = |number| Environment::open(dir, EnvNumber(number), &options);
            let (old, new) = (open(1).expect("opens"), open(2).expect("opens"));
            write(dir, old.number()).expect("written");
            new.retire();
            let mut renames = 0;
            let switched = switch_by(dir, old.number(), &new, |staged| {
                staged.commit()?;
                renames += 1;
                (renames > failures).then_some(()).ok_or(StorageError::Full)
            });
            drop((old, new));
            assert!(matches!(read(dir), Ok(Pointer::At(it)) if it == EnvNumber(named)));
            assert_eq!(
                [1, 2].map(|it| dir.join(EnvNumber(it).name()).exists()),
                left
            );
            assert!(matches!(
                (failures, switched),
                (0, Ok(())) | (1, Err(FlushError::Full)) | (2, Err(FlushError::Storage(_)))
            ));
        }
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

    #[test]
    fn only_the_files_of_an_interrupted_first_start_count_as_a_new_store() {
        let dir = tempfile::tempdir().expect("a directory");
        for (name, expected) in [
            (POINTER_TMP, "new"),
            ("env-00000001", "new"),
            ("env-00000002", "missing"),
            (POINTER, "broken"),
        ] {
            fs::write(dir.path().join(name), [0xff]).expect("written");
            assert_eq!(state(dir.path()), expected, "with {name}");
        }
        assert!(read(&dir.path().join(POINTER)).is_err());
    }
}
