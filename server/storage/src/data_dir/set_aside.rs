//! Makes a data directory empty for a new member without deleting the data of the removed one,
//! which may be the only copy of some writes.

use std::path::{Path, PathBuf};
use std::{fs, io};

use keystead_platform::sync_dir;

use super::error::DataDirError;
use super::files;
use super::identity::Identity;
use super::names::{MEMBER, SET_ASIDE};

/// Renames `member/` in `data_dir`, whose owner is `removed`. A log in `wal_dir` moves to a
/// subdirectory there. Returns the new directory.
///
/// # Errors
/// [`DataDirError::InUse`] and [`DataDirError::Io`]. The next call continues.
pub fn set_aside(
    data_dir: &Path,
    wal_dir: Option<&Path>,
    removed: Identity,
) -> Result<PathBuf, DataDirError> {
    let member = data_dir.join(MEMBER);
    let _lock = files::lock(data_dir, &member)?;
    let rename = || {
        // The id of a restored member may have been used before.
        let mut name = format!("{SET_ASIDE}{:x}", removed.member_id);
        while files::exists(&data_dir.join(&name))? {
            name.push('+');
        }
        if let Some(wal_dir) = wal_dir {
            move_log(wal_dir, &wal_dir.join(&name))?;
        }
        fs::rename(&member, data_dir.join(&name))?;
        sync_dir(data_dir).map(|()| data_dir.join(name))
    };
    rename().map_err(DataDirError::io(
        data_dir,
        "move the data of the removed member aside",
    ))
}

/// Whether `data_dir` has data that were set aside.
///
/// # Errors
/// [`DataDirError::Io`].
pub fn has_set_aside(data_dir: &Path) -> Result<bool, DataDirError> {
    let names = files::list(data_dir).map_err(DataDirError::io(data_dir, "list the directory"))?;
    Ok(names.iter().any(|name| name.starts_with(SET_ASIDE)))
}

fn move_log(from: &Path, to: &Path) -> io::Result<()> {
    files::make(to)?;
    for name in files::list(from)?
        .iter()
        .filter(|name| name.ends_with(".wal"))
    {
        fs::rename(from.join(name), to.join(name))?;
    }
    sync_dir(to).and_then(|()| sync_dir(from))
}
