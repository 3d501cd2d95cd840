//! The file `FORMAT`: the version of the stored data, and the member that owns them.

use std::path::Path;
use std::{fs, io};

use super::error::DataDirError;
use super::files;
use super::identity::Identity;
use super::names::{DRAFT, FORMAT};

/// The first line. It distinguishes the file from other programs' files of that name.
pub(super) const MAGIC: &str = "keystead data directory";
const VERSION: u32 = 1;

/// Reads `file` of the data directory `dir`.
pub(super) fn read(dir: &Path, file: &Path) -> Result<Identity, DataDirError> {
    match fs::read_to_string(file) {
        Ok(text) => parse(dir, &text),
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            Err(DataDirError::Damaged(dir.to_owned()))
        }
        Err(error) => Err(DataDirError::io(dir, "read FORMAT")(error)),
    }
}

fn parse(dir: &Path, text: &str) -> Result<Identity, DataDirError> {
    let damaged = || DataDirError::Damaged(dir.to_owned());
    let mut lines = text.lines();
    if lines.next() != Some(MAGIC) {
        return Err(DataDirError::Foreign {
            dir: dir.to_owned(),
            found: "a FORMAT file".to_owned(),
        });
    }
    let mut field = |name: &str| {
        lines
            .next()
            .and_then(|line| line.strip_prefix(name))
            .ok_or_else(damaged)
    };
    let version = field("version ")?.parse().map_err(|_| damaged())?;
    // The version comes before all fields whose format a later release may change.
    if version > VERSION {
        return Err(DataDirError::Newer {
            dir: dir.to_owned(),
            found: version,
            read: VERSION,
        });
    }
    let cluster_id = u64::from_str_radix(field("cluster ")?, 16).map_err(|_| damaged())?;
    let member_id = u64::from_str_radix(field("member ")?, 16).map_err(|_| damaged())?;
    Ok(Identity {
        cluster_id,
        member_id,
    })
}

/// Writes the file in `subdir` atomically: a synced draft is renamed.
pub(super) fn write(subdir: &Path, identity: Identity) -> io::Result<()> {
    let Identity {
        cluster_id,
        member_id,
    } = identity;
    let text =
        format!("{MAGIC}\nversion {VERSION}\ncluster {cluster_id:016x}\nmember {member_id:016x}\n");
    files::replace(subdir, DRAFT, FORMAT, &text)
}
