//! openraft's own test suite for storages, run on this crate's log and state machine.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use keystead_state::Reader;
use keystead_storage::Position;
use keystead_storage::blocking::drive;
use keystead_storage::data_dir::{Ballast, DataDir};
use keystead_storage::flusher::{self, FlusherThread};
use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};
use tempfile::TempDir;

use super::{NoObserver, config};
use crate::applying::forwarded_writes::ForwardedWrites;
use crate::applying::machine::{ApplyContext, Machine};
use crate::log_storage::LogStorage;
use crate::member_state::MemberState;
use crate::starting::open;
use crate::types::type_config::TypeConfig;

struct Builder;

/// The parts that must outlive a state machine, and access to its state.
pub(super) struct Guard {
    pub(super) reader: Reader,
    pub(super) member_state: Arc<MemberState>,
    pub(super) flusher_thread: FlusherThread,
    /// The position up to which the flusher takes the log for synced.
    pub(super) synced: Arc<AtomicU64>,
    _data_dir: DataDir,
    _dir: TempDir,
}

/// A log and a state machine in a new directory, without openraft's core. It flushes only on
/// request.
pub(super) fn alone() -> (Guard, LogStorage, Machine) {
    // The tests apply entries that are not in the log.
    alone_with(u64::MAX)
}

/// A member without a ballast or an alarm, whose log is synced up to a position that the test sets.
struct Host {
    member_state: Arc<MemberState>,
    synced: Arc<AtomicU64>,
}

impl flusher::Host for Host {
    fn applied(&self) -> Position {
        self.member_state.applied()
    }

    fn synced(&self) -> Position {
        self.synced.load(Ordering::Relaxed)
    }

    fn sends_snapshot(&self) -> bool {
        self.member_state.transfers.any()
    }

    fn oldest_needed(&self) -> Option<Position> {
        None
    }

    fn rank(&self) -> u32 {
        0
    }

    fn set_unflushed_bytes(&self, bytes: u64) {
        self.member_state.set_unflushed_bytes(bytes);
    }

    fn ballast_bytes(&self) -> u64 {
        0
    }

    fn is_out_of_space(&self) -> bool {
        false
    }

    fn set_full(&self, _: bool) {}
}

/// Like [`alone`], with a chosen synced position of the log.
pub(super) fn alone_with(synced: Position) -> (Guard, LogStorage, Machine) {
    let dir = tempfile::tempdir().unwrap();
    let config = crate::Config {
        flush_interval: Duration::from_secs(3600),
        ..config(dir.path())
    };
    let parts = drive(open::open(&config, None)).unwrap();
    let member_state = Arc::new(MemberState::of(super::ME.member_id));
    let log = LogStorage::new(
        parts.wal.clone(),
        &parts.recovered,
        member_state.clone(),
        parts.install_marker,
    )
    .unwrap();
    let synced = Arc::new(AtomicU64::new(synced));
    let context = flusher::Context {
        store: parts.store.clone(),
        wal: parts.wal.clone(),
        ballast: Ballast::of(&config.data_dir),
        host: Arc::new(Host {
            member_state: member_state.clone(),
            synced: synced.clone(),
        }),
        metrics: Arc::default(),
    };
    let flusher_thread = flusher::start(
        parts.flusher,
        parts.flushed,
        parts.stored_state,
        config.flusher_options(),
        context,
    )
    .unwrap();
    let machine = Machine::new(
        parts.state,
        parts.store,
        parts.applied_state.unwrap_or_default(),
        parts.wal,
        ApplyContext {
            slow_apply: Duration::from_secs(1),
            observer: Arc::new(NoObserver),
            member_state: member_state.clone(),
            flusher: flusher_thread.handle.clone(),
            reader: parts.reader.clone(),
            forwards: Arc::new(ForwardedWrites::of(super::ME.member_id)),
        },
    );
    let guard = Guard {
        reader: parts.reader,
        member_state,
        flusher_thread,
        synced,
        _data_dir: parts.data_dir,
        _dir: dir,
    };
    (guard, log, machine)
}

impl StoreBuilder<TypeConfig, LogStorage, Machine, Guard> for Builder {
    async fn build(&self) -> Result<(Guard, LogStorage, Machine), StorageError<TypeConfig>> {
        Ok(alone())
    }
}

#[tokio::test]
async fn log_and_state_machine_pass_openrafts_suite() {
    Suite::test_all(Builder).await.unwrap();
}
