//! Finds out what a data directory holds, without changing it.

use std::path::Path;

use super::error::DataDirError;
use super::identity::Identity;
use super::names::{CONVERTING, FORMAT, MEMBER, MIGRATING, RESTORING, STORE, WAL};
use super::{etcd_files, files, format_file};

/// Where a directory has the data of its member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Layout {
    /// No member has used it, or its `member/` was removed.
    Empty,
    /// In `member/`.
    Current(Identity),
    /// At the top, where some early builds of 0.1.0 kept them.
    Flat(Identity),
    /// Partly at the top and partly in `member/`.
    Migrating(Identity),
}

impl Layout {
    /// Examines `dir`. Refuses etcd's data, two sets of data, and data that are incomplete.
    pub(super) fn of(dir: &Path) -> Result<Self, DataDirError> {
        let fail = DataDirError::io(dir, "list the directory");
        let member = dir.join(MEMBER);
        let has = |subdir: &Path, name| files::exists(&subdir.join(name)).map_err(&fail);
        let mixed = |first, second| DataDirError::Mixed {
            dir: dir.to_owned(),
            first,
            second,
        };
        let etcd = match has(&member, CONVERTING)? {
            // The conversion is complete once the database is gone.
            true => files::exists(&etcd_files::database(&member)).map_err(&fail)?,
            false => etcd_files::are_in(&member).map_err(&fail)?,
        };
        let current = has(&member, FORMAT)?;
        let (flat, migrating) = (has(dir, FORMAT)?, has(dir, MIGRATING)?);

        if (flat || migrating) && (current || etcd) {
            return Err(mixed(
                "those of an earlier release (FORMAT, store and wal)",
                "the subdirectory member",
            ));
        }
        if etcd && current && !has(&member, CONVERTING)? {
            return Err(mixed(
                "Keystead's (member/FORMAT, member/store and member/wal/NUMBER.wal)",
                "etcd's (member/snap and member/wal/NUMBER-NUMBER.wal)",
            ));
        }
        if etcd {
            return Err(DataDirError::Etcd {
                dir: dir.to_owned(),
            });
        }
        if has(&member, RESTORING)? || has(dir, RESTORING)? {
            return Err(DataDirError::Unfinished(dir.to_owned()));
        }
        let identity = |subdir: &Path, name| format_file::read(dir, &subdir.join(name));
        if current {
            identity(&member, FORMAT).map(Self::Current)
        } else if flat {
            identity(dir, FORMAT).map(Self::Flat)
        } else if migrating {
            identity(dir, MIGRATING).map(Self::Migrating)
        } else {
            refuse_data_without_format(dir).map(|()| Self::Empty)
        }
    }

    /// The member that owns the directory.
    pub(super) fn identity(self) -> Option<Identity> {
        match self {
            Self::Empty => None,
            Self::Current(owner) | Self::Flat(owner) | Self::Migrating(owner) => Some(owner),
        }
    }
}

/// Empty directories are no data: they may be mount points that wait for a new member.
fn refuse_data_without_format(dir: &Path) -> Result<(), DataDirError> {
    let member = Path::new(MEMBER);
    for part in [Path::new(STORE), &member.join(STORE), &member.join(WAL)] {
        let names =
            files::list(&dir.join(part)).map_err(DataDirError::io(dir, "list the directory"))?;
        if names.iter().any(|name| name != "lost+found") {
            return Err(DataDirError::Foreign {
                dir: dir.to_owned(),
                found: format!("`{}` without a FORMAT file", part.display()),
            });
        }
    }
    Ok(())
}
