//! The files that etcd and etcdutl keep in `member/`.

use std::io;
use std::path::{Path, PathBuf};

use keystead_platform::sync_dir;

use super::files::{exists, list, remove};
use super::names::WAL;

const SNAP: &str = "snap";

/// etcd's database.
pub(super) fn database(member: &Path) -> PathBuf {
    member.join(SNAP).join("db")
}

/// Whether etcd's database or log is in `member`.
pub(super) fn are_in(member: &Path) -> io::Result<bool> {
    Ok(exists(&database(member))? || !segments(&member.join(WAL))?.is_empty())
}

/// Removes the database durably.
pub(super) fn remove_database(member: &Path) -> io::Result<()> {
    remove(&database(member))?;
    sync_dir(&member.join(SNAP))
}

/// Removes all of etcd's files durably, also from a log directory of its own.
pub(super) fn remove_all(member: &Path, wal_dir: Option<&Path>) -> io::Result<()> {
    for log in [Some(member.join(WAL).as_path()), wal_dir]
        .into_iter()
        .flatten()
    {
        for name in segments(log)? {
            remove(&log.join(name))?;
            sync_dir(log)?;
        }
    }
    remove(&member.join(SNAP))?;
    sync_dir(member)
}

/// etcd names a segment of its log by two numbers, and Keystead by one.
fn segments(log: &Path) -> io::Result<Vec<String>> {
    let mut names = list(log)?;
    names.retain(|name| name.ends_with(".wal") && name.contains('-'));
    Ok(names)
}
