//! Finds the program of a member to start.

use std::env;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::options::NoProgram;

/// Finds the program: the chosen one, the one that `KEYSTEAD_BIN` names, the packaged one, or
/// `keystead` on PATH.
pub(crate) fn find(chosen: Option<&Path>, packaged: Option<&Path>) -> Result<PathBuf, NoProgram> {
    let named = env::var_os("KEYSTEAD_BIN").filter(|name| !name.is_empty());
    let named = match (chosen, named) {
        (Some(path), _) => Some(("binary", path.to_owned())),
        (None, Some(name)) => Some(("KEYSTEAD_BIN", name.into())),
        (None, None) => None,
    };
    if let Some((by, path)) = named {
        return locate(&path).ok_or(NoProgram::Named { by, path });
    }
    packaged
        .map(Path::to_owned)
        .or_else(|| locate(Path::new("keystead")))
        .ok_or(NoProgram::Missing)
}

/// The path of a program. A name without a directory is searched on PATH.
fn locate(program: &Path) -> Option<PathBuf> {
    let can_run = |path: &PathBuf| {
        let about = path.metadata();
        about.is_ok_and(|about| about.is_file() && about.permissions().mode() & 0o111 != 0)
    };
    let found = if program.components().count() > 1 || program.has_root() {
        Some(program.to_owned()).filter(can_run)
    } else {
        let path = env::var_os("PATH")?;
        env::split_paths(&path)
            .map(|directory| directory.join(program))
            .find(can_run)
    };
    std::path::absolute(found?).ok()
}
