//! Converts a data directory that etcdutl has just restored, so that a member starts on it as etcd
//! would: with the ids and the members that etcdutl was given.

use std::path::Path;

use keystead_bootstrap::Bootstrap;
use keystead_storage::data_dir::{DataDirError, Identity, RestoredDir};

use super::etcd_log;
use super::progress::Progress;
use super::restore::{POSITION, Restore, RestoreError, build};
use super::source::{LOG, SourceFile};

/// Converts the files of etcd in `data_dir`, and returns the ids of their member. `wal_dir` is the
/// log's own directory, if it has one. Blocks.
///
/// # Errors
/// [`DataDirError::Etcd`] if etcd has run on the files: other members of its cluster may have later
/// writes. After every error, the files are as they were.
pub(crate) fn adopt(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Identity, RestoreError> {
    let founding = founding(data_dir, wal_dir)?;
    let identity = founding.identity;
    let what = Restore {
        file: data_dir.to_owned(),
        ..Restore::default()
    };
    let source = SourceFile::open(data_dir, &Progress::default());
    let source = source.map_err(|problem| problem.of(data_dir))?;
    // etcd may have run with its log elsewhere. etcdutl leaves the database at the entry that adds
    // the last member.
    let facts = source.buckets.facts();
    if facts.map_err(|problem| problem.of(data_dir))?.applied.0
        > founding.initial_members.len() as u64
    {
        return Err(used(data_dir).into());
    }
    let dir = RestoredDir::convert(data_dir, identity)?;
    tracing::info!(dir = %data_dir.display(), "converting the data that etcdutl has restored");
    let (restored, incarnation) = build(&source, &what, founding, &dir.store())?;
    dir.finish(POSITION, incarnation)?;
    tracing::info!(
        revision = restored.revision,
        keys = restored.keys,
        "converted the data that etcdutl has restored"
    );
    Ok(identity)
}

/// Reads the log that etcd would read: the one in `wal_dir`, if there is one.
fn founding(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Bootstrap, DataDirError> {
    let fail = DataDirError::io(data_dir, "read etcd's log");
    for log in [wal_dir, Some(&data_dir.join(LOG))].into_iter().flatten() {
        if etcd_log::is_in(log).map_err(&fail)? {
            return etcd_log::founding(log)
                .map_err(&fail)?
                .ok_or_else(|| used(data_dir));
        }
    }
    Err(used(data_dir))
}

fn used(data_dir: &Path) -> DataDirError {
    DataDirError::Etcd {
        dir: data_dir.to_owned(),
    }
}
