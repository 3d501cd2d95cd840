//! Keeps a member's files private to their owner. Their directory may not be: an operator can
//! create it, or mount a disk there.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use keystead_atomic_file::PRIVATE;

const GROUP_AND_OTHERS: u32 = 0o077;

/// Options that open a file for writing, and create it as a private one if it is missing.
pub(crate) fn options() -> OpenOptions {
    let mut options = File::options();
    options
        .write(true)
        .create(true)
        .truncate(false)
        .mode(PRIVATE);
    options
}

/// Like [`File::create`], for a private file.
pub(crate) fn create(path: &Path) -> io::Result<File> {
    options().truncate(true).open(path)
}

/// Makes an existing file private. A failure is only logged, because the file may belong to another
/// user, or its file system may have no modes.
pub(crate) fn tighten(path: &Path) {
    if let Ok(found) = path.metadata()
        && found.permissions().mode() & GROUP_AND_OTHERS != 0
        && let Err(error) = fs::set_permissions(path, Permissions::from_mode(PRIVATE))
    {
        tracing::warn!(file = %path.display(), %error, "could not make a data file private");
    }
}

/// [Tightens](tighten) the files below `dir`. It skips links, and directories that it cannot read,
/// such as `lost+found`.
pub(crate) fn tighten_below(dir: &Path) {
    for entry in fs::read_dir(dir)
        .into_iter()
        .flatten()
        .map_while(Result::ok)
    {
        match entry.file_type() {
            Ok(kind) if kind.is_dir() => tighten_below(&entry.path()),
            Ok(kind) if kind.is_file() => tighten(&entry.path()),
            _ => {}
        }
    }
}
