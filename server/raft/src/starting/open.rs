//! Opens the parts of a data directory and checks that they match. If they do not, nothing is
//! changed.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;

use bytes::Bytes;
use keystead_mvcc::{self as mvcc, Store};
use keystead_state::{Reader, State};
use keystead_storage::blocking::{simulated, wait_for};
use keystead_storage::data_dir::Ballast;
use keystead_storage::data_dir::InstallMarker;
use keystead_storage::data_dir::{DataDir, DataDirError, Marker};
use keystead_storage::wal::{self, EntryId, Files, Recovered, Wal};
use keystead_storage::{Position, position_after};
use tokio::sync::oneshot;

use crate::advice::{KEEP_THIS_HISTORY, REPLACE_MEMBER};
use crate::checks::initial::CheckError;
use crate::config::Config;
use crate::log_storage;
use crate::starting::force_new_cluster::{self, ForceError};
use crate::starting::restored;
use crate::types::encoding::{AppliedState, DecodeError};
use crate::types::type_config::LogId;

/// Why a member did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The log could not be opened. Nothing in it was changed.
    #[error(transparent)]
    Log(#[from] wal::OpenError),
    /// The store could not be opened.
    #[error(transparent)]
    Store(#[from] mvcc::OpenError),
    /// The state in the store could not be read.
    #[error(transparent)]
    State(#[from] keystead_state::OpenError),
    /// The store and the log do not match. Starting would lose acknowledged writes.
    #[error(
        "the store and the log do not match: {0}. If this is the only member, restore a backup. If not, {REPLACE_MEMBER}"
    )]
    Mismatch(String),
    /// This release cannot read something that is stored.
    #[error("cannot read the data directory: {0}")]
    Decode(String),
    /// The stored data failed the comparison with the other members.
    #[error(transparent)]
    Check(#[from] CheckError),
    /// The member was stopped because the rest of its cluster has another history.
    #[error(
        "this member has another history than the rest of its cluster, and was stopped for that reason. \
         {KEEP_THIS_HISTORY}. To keep those of the others, {REPLACE_MEMBER}"
    )]
    Diverged,
    /// A new cluster could not be forced.
    #[error(transparent)]
    Force(#[from] ForceError),
    /// openraft did not start.
    #[error("consensus did not start: {0}")]
    Core(String),
    /// The system could not start a thread.
    #[error("could not start a thread: {0}")]
    Thread(std::io::Error),
    /// The log needs a new segment, but the disk is full and the ballast was used already.
    #[error(
        "no space is left on the disk for the log: free some space and start again; no acknowledged write was lost"
    )]
    NoSpace,
}

impl StartError {
    /// Whether the disk was full.
    fn lacks_space(&self) -> bool {
        let full = |error: &std::io::Error| {
            use std::io::ErrorKind::{QuotaExceeded, StorageFull};
            matches!(error.kind(), StorageFull | QuotaExceeded)
        };
        match self {
            Self::DataDir(DataDirError::Io { source, .. })
            | Self::Log(wal::OpenError::Io { source, .. }) => full(source),
            Self::Store(mvcc::OpenError::Storage { error, .. }) => {
                matches!(error, mvcc::StorageError::Full)
            }
            _ => false,
        }
    }
}

impl From<DecodeError> for StartError {
    fn from(error: DecodeError) -> Self {
        Self::Decode(error.to_string())
    }
}

/// The log's files and options, if they are not those of the configuration. Simulations set them.
pub(crate) type Log = Option<(Arc<dyn Files>, wal::Options)>;

/// The open parts of a member. No log entry was applied yet.
pub(crate) struct Parts {
    pub(crate) wal: Arc<Wal>,
    pub(crate) recovered: Recovered,
    pub(crate) store: Store,
    pub(crate) flusher: mvcc::Flusher,
    /// The log position up to which the store has all entries.
    pub(crate) flushed: Position,
    pub(crate) state: State,
    pub(crate) reader: Reader,
    /// The applied state of the last flush; `None` in a new store.
    pub(crate) applied_state: Option<AppliedState>,
    /// The same, as the store has it.
    pub(crate) stored_state: Option<Bytes>,
    pub(crate) install_marker: Arc<InstallMarker>,
    /// Holds the lock. It is the last field, so that the log and the store are closed first.
    pub(crate) data_dir: DataDir,
}

/// Opens the parts of the member's data directory, and creates them in a new one. If the disk is
/// full, removes the ballast and tries again.
pub(crate) async fn open(config: &Config, log: Log) -> Result<Parts, StartError> {
    match open_parts(config, log.clone()).await {
        Err(error) if error.lacks_space() && Ballast::of(&config.data_dir).release() => {
            tracing::warn!(%error, "the disk is full: removed the ballast to start again");
            open_parts(config, log).await
        }
        opened => opened,
    }
}

async fn open_parts(config: &Config, log: Log) -> Result<Parts, StartError> {
    DataDir::prepare(&config.data_dir, config.wal_dir.as_deref())?;
    let data_dir = DataDir::open(&config.data_dir, config.identity)?;
    make_space_for_store(config);
    let (files, log_options) = match log {
        Some(log) => log,
        None => log_files(config, &data_dir)?,
    };
    let store_options = mvcc::Options {
        recent_rows_bytes: config.ring_bytes,
        compact_step_rows: config.compaction_batch,
        compaction_reads_all: config.compaction_reads_all,
        map_bytes: config.map_bytes,
        reserve_bytes: config.flush_reserve_bytes(),
        damage_marker: Some(Marker::Damaged.path(&config.data_dir)),
        crash_marker: Some(Marker::Suspect.path(&config.data_dir)),
        ..mvcc::Options::default()
    };
    let open_log = || Wal::open(files, log_options);
    let open_store = || Store::open(&data_dir.store(), &store_options);
    let (log, opened) = match simulated() {
        true => (open_log(), open_store()),
        false => in_parallel(open_log, open_store).map_err(StartError::Thread)?,
    };
    let ((wal, mut recovered), opened) = (log?, opened?);
    opened.store.check_tables()?;
    let stored_state = opened.applied;
    let applied_state = stored_state.clone().map(AppliedState::decode).transpose()?;
    let install_marker = Arc::new(InstallMarker::of(&config.data_dir));
    if let (Some(announced), Some(last)) = (
        install_marker.announced(),
        applied_state.as_ref().and_then(|it| it.last),
    ) {
        if announced == opened.position && log_storage::synced(&wal) < announced {
            recovered.committed = Some(purge_up_to(&wal, &last).await?);
        }
        install_marker.forget();
    }
    check_match(&wal, opened.position, applied_state.as_ref()).map_err(StartError::Mismatch)?;
    let unvoted = applied_state.as_ref().filter(|_| recovered.vote.is_none());
    if let Some(vote) = unvoted.and_then(|it| restored::first_vote(it, &opened.store)) {
        let saved = force_new_cluster::save_vote(&wal, &mut recovered, vote).await;
        saved.map_err(|error| StartError::Core(error.to_string()))?;
    }
    let store = opened.store;
    let (state, reader) = State::open(store.clone(), opened.writer, config.limits)?;
    Ok(Parts {
        data_dir,
        wal: Arc::new(wal),
        recovered,
        store,
        flusher: opened.flusher,
        flushed: opened.position,
        state,
        reader,
        applied_state,
        stored_state,
        install_marker,
    })
}

/// Removes the ballast if the disk is almost full. LMDB maps its files into memory: on a
/// copy-on-write file system without space for a copy of a page, writing to it ends the process
/// with a signal instead of an error.
fn make_space_for_store(config: &Config) {
    let ballast = Ballast::of(&config.data_dir);
    if ballast.room() < config.flush_reserve_bytes() && ballast.release() {
        tracing::warn!("the disk is almost full: removed the ballast before the start");
    }
}

/// Opens the log and the store in parallel. Both take about as long.
fn in_parallel<L: Send, S>(
    open_log: impl FnOnce() -> L + Send,
    open_store: impl FnOnce() -> S,
) -> io::Result<(L, S)> {
    thread::scope(|scope| {
        let reading = thread::Builder::new()
            .name("log".to_owned())
            .spawn_scoped(scope, open_log)?;
        let opened = open_store();
        let log = reading
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Ok((log, opened))
    })
}

/// Purges the log up to the store's last entry, to complete an interrupted installation. Returns
/// when the purge is durable.
async fn purge_up_to(wal: &Wal, last: &LogId) -> Result<EntryId, StartError> {
    let id = log_storage::entry_id(last);
    let (done, reached) = oneshot::channel();
    let failed = |error: &dyn std::fmt::Display| StartError::Core(error.to_string());
    wal.purge(id).map_err(|error| failed(&error))?;
    let told = Box::new(move |result| drop(done.send(result)));
    wal.barrier(told).map_err(|error| failed(&error))?;
    match wait_for(reached).await {
        Ok(Ok(())) => Ok(id),
        Ok(Err(error)) => Err(failed(&error)),
        Err(error) => Err(failed(&error)),
    }
}

/// The log's files and options according to the configuration.
fn log_files(
    config: &Config,
    data_dir: &DataDir,
) -> Result<(Arc<dyn Files>, wal::Options), StartError> {
    let files = wal::Disk::open(&wal_dir(config, data_dir)?)
        .map_err(DataDirError::io(&config.data_dir, "open wal"))?;
    let options = wal::Options {
        first_segment_bytes: config.wal_first_segment_bytes,
        segment_bytes: config.wal_segment_bytes,
        ..wal::Options::default()
    };
    Ok((Arc::new(files), options))
}

/// The directory of the log. A separate directory is created durably if it is missing.
fn wal_dir(config: &Config, data_dir: &DataDir) -> Result<PathBuf, StartError> {
    let Some(own) = &config.wal_dir else {
        return Ok(data_dir.wal());
    };
    keystead_storage::data_dir::make(own).map_err(DataDirError::io(
        &config.data_dir,
        "make the directory of the log",
    ))?;
    Ok(own.clone())
}

/// Checks that the store is not ahead of the log, that the log has all entries after the store's
/// last one, and that both agree on that entry's term.
fn check_match(
    wal: &Wal,
    flushed: Position,
    applied_state: Option<&AppliedState>,
) -> Result<(), String> {
    let end = log_storage::synced(wal);
    if flushed > end {
        return Err(format!(
            "the store holds {flushed} log entries and the log ends after {end}"
        ));
    }
    let begin = wal
        .purged()
        .map_or(0, |purged| position_after(purged.index));
    if flushed < begin {
        return Err(format!(
            "the store holds {flushed} log entries and the log begins after {begin}"
        ));
    }
    let last = applied_state.and_then(|applied_state| applied_state.last);
    match last.map(|last| (last, wal.id(last.index).map(log_storage::log_id))) {
        Some((in_store, in_log)) if in_log != Some(in_store) => Err(format!(
            "entry {} is of term {} in the store, and not in the log",
            in_store.index, in_store.leader_id.term
        )),
        _ => Ok(()),
    }
}
