//! Work on the data of a stopped member, as etcdutl does it: the hash of the history,
//! defragmentation, and the recovery from quorum loss.
//!
//! Only a recovery opens more than the store. Otherwise the log stays as it is, so the last writes
//! of a killed member are applied at its next start. Everything here blocks.

use std::os::unix::fs::symlink;
use std::path::{self, Path, PathBuf};
use std::{fs, io};

use keystead_bootstrap::{BootstrapError, other_listed_members};
use keystead_mvcc::{FlushError, OpenError, Opened, Options, ReadError, Store};
use keystead_raft as raft;
use keystead_state::Limits;
use keystead_storage::data_dir::{DataDir, DataDirError, Identity, Marker};
use keystead_tls::Revocations;

pub use keystead_mvcc::{Defragmented, HashKv};
pub use keystead_raft::{LOST_REVISIONS, PeerState, Recovery, RecoveryError, bump_to_clock};

use crate::config::Config;
use crate::lifecycle::peer_tls;
use crate::snapshot::{self, FileError, Progress, Restore, RestoreError};

/// Where etcd has its database in a data directory. Runbooks name a member's data by this path.
const ETCD_DATABASE: &str = "member/snap/db";

/// Why the work failed. The member's data are unchanged.
#[derive(Debug, thiserror::Error)]
pub enum OfflineError {
    /// The directory is missing, empty or another program's.
    #[error("{0} is not the data directory of a Keystead member")]
    NoMember(PathBuf),
    /// The member runs.
    #[error(
        "data directory {0} is in use: stop the member, or send it `keystead defrag` or `keystead endpoint hashkv`"
    )]
    InUse(PathBuf),
    /// The revision to hash is before the last compaction. The text is etcd's.
    #[error("mvcc: required revision has been compacted")]
    Compacted,
    /// The revision to hash does not exist yet. The text is etcd's.
    #[error("mvcc: required revision is a future revision")]
    Future,
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The store cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The store cannot be read.
    #[error(transparent)]
    Read(ReadError),
    /// The defragmented copy cannot be written.
    #[error(transparent)]
    Write(#[from] FlushError),
    /// The file cannot be used, or its copy cannot be written.
    #[error(transparent)]
    File(RestoreError),
    /// The member cannot be recovered.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
    /// The configured list of members is invalid.
    #[error(transparent)]
    InitialCluster(#[from] BootstrapError),
    /// No member has started on the restored directory.
    #[error(
        "data directory {0} has only just been restored, so there is nothing to recover: start its members, or restore again"
    )]
    Restored(PathBuf),
    /// The certificates for other members cannot be used.
    #[error("TLS for members: {0}")]
    Tls(io::Error),
    /// No temporary directory can be created.
    #[error(
        "the temporary directory for a copy of the file cannot be used; set TMPDIR to use another directory: {0}"
    )]
    Temporary(#[from] io::Error),
}

/// The data directory of the Keystead member that `path` stands for: the directory itself, or the
/// place of etcd's database in it. `None` for any other path.
///
/// # Errors
/// The directory cannot be read, or a newer release wrote it.
pub fn member_at(path: &Path) -> Result<Option<&Path>, OfflineError> {
    if path.is_file() {
        return Ok(None);
    }
    let above = path.ancestors().nth(3);
    let dir = match above.filter(|_| path.ends_with(ETCD_DATABASE)) {
        Some(dir) if dir.as_os_str().is_empty() => Path::new("."),
        dir => dir.unwrap_or(path),
    };
    Ok(DataDir::identity(dir)?.map(|_| dir))
}

/// Hashes the history up to `revision`, 0 for the newest. `path` is a member as for [`member_at`],
/// or what [`snapshot::restore`] reads.
///
/// # Errors
/// See [`OfflineError`].
pub fn hash_kv(path: &Path, revision: i64, progress: &Progress) -> Result<HashKv, OfflineError> {
    if let Some(dir) = member_at(path)? {
        return hash_store(dir, revision);
    }
    if path.is_dir() && !path.join(ETCD_DATABASE).exists() {
        return Err(OfflineError::NoMember(path.to_owned()));
    }
    // etcd's rules for the hash are in the store alone, so the file becomes one.
    let temporary = tempfile::tempdir()?;
    let config = Config {
        data_dir: temporary.path().join("data"),
        ..Config::default()
    };
    // Under another name, the database of an etcd member is read without its log, which may have
    // further writes.
    let link = temporary.path().join("file");
    symlink(path::absolute(path)?, &link)?;
    let what = Restore {
        file: link,
        skip_hash_check: true,
        ..Restore::default()
    };
    snapshot::restore(&config, &what, progress).map_err(|error| {
        OfflineError::File(match error {
            RestoreError::File(FileError { problem, .. }) => RestoreError::File(FileError {
                path: path.to_owned(),
                problem,
            }),
            other => other,
        })
    })?;
    hash_store(&config.data_dir, revision)
}

fn hash_store(dir: &Path, revision: i64) -> Result<HashKv, OfflineError> {
    with_store(dir, |opened| {
        opened.store.hash_kv(revision).map_err(|error| match error {
            ReadError::Compacted => OfflineError::Compacted,
            ReadError::Future => OfflineError::Future,
            other => OfflineError::Read(other),
        })
    })
}

/// Returns the store's free pages to the file system. It needs disk space for a copy of the pages
/// in use.
///
/// # Errors
/// See [`OfflineError`].
pub fn defragment(dir: &Path) -> Result<Defragmented, OfflineError> {
    with_store(dir, |mut opened| Ok(opened.flusher.defragment()?))
}

/// Checks that the stopped member of `config` can continue without the rest of its cluster.
///
/// # Errors
/// See [`OfflineError`].
pub fn prepare_recovery(config: &Config, allow_damaged: bool) -> Result<Recovery, OfflineError> {
    let dir = &config.data_dir;
    let identity = DataDir::identity(dir)?.ok_or_else(|| OfflineError::NoMember(dir.clone()))?;
    // Opening the directory would remove the marker, by which the first start knows to check the
    // restored members.
    if Marker::Restored.is_set(dir)? {
        return Err(OfflineError::Restored(dir.clone()));
    }
    drop(lock(dir, identity)?);
    let placed = raft::Config::at(dir, identity, Limits::default());
    let consensus = raft::Config {
        wal_dir: config.wal_dir.clone(),
        tls: peer_tls::load(config, &Revocations::default()).map_err(OfflineError::Tls)?,
        // The member's quota may be unknown, so the size of its data stands in for it.
        map_bytes: Options::map_for_quota(Some(size_bytes(dir))),
        ..placed
    };
    let configured = other_listed_members(&config.bootstrap())?;
    Ok(Recovery::prepare(consensus, configured, allow_damaged)?)
}

/// Runs `work` on the store while the data directory is locked.
fn with_store<T>(
    dir: &Path,
    work: impl FnOnce(Opened) -> Result<T, OfflineError>,
) -> Result<T, OfflineError> {
    let identity = DataDir::identity(dir)?;
    let identity = identity.ok_or_else(|| OfflineError::NoMember(dir.to_owned()))?;
    let data_dir = lock(dir, identity)?;
    let store = data_dir.store();
    let options = Options {
        // The member's quota is in its flags, so the size of the store stands in for it.
        map_bytes: Options::map_for_quota(Some(size_bytes(&store))),
        damage_marker: Some(Marker::Damaged.path(dir)),
        crash_marker: Some(Marker::Suspect.path(dir)),
        ..Options::default()
    };
    work(Store::open(&store, &options)?)
}

fn lock(dir: &Path, identity: Identity) -> Result<DataDir, OfflineError> {
    DataDir::open(dir, identity).map_err(|error| match error {
        DataDirError::InUse(dir) => OfflineError::InUse(dir),
        other => other.into(),
    })
}

/// The size of all files below `path`. What cannot be read counts as empty: opening the store
/// reports it.
fn size_bytes(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(found) if found.is_dir() => size_bytes(&entry.path()),
        found => found.map_or(0, |file| file.len()),
    });
    sizes.sum()
}
