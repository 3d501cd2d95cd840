//! Starts a member: opens its data, makes its parts and hands them to the core thread.

use std::sync::Arc;

use keystead_mvcc::Store;
use keystead_state::Reader;
use keystead_storage::blocking::drive;
use keystead_storage::data_dir::{Ballast, DataDir, Marker};
use keystead_storage::flusher;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::connectivity::Connectivity;
use super::{Consensus, Inner};
use crate::applying::forwarded_writes::ForwardedWrites;
use crate::applying::machine::{ApplyContext, Machine};
use crate::callbacks::Observer;
use crate::checks::initial;
use crate::config::Config;
use crate::disks::Disks;
use crate::flushing::host::FlusherHost;
use crate::leading::leadership::Leadership;
use crate::leading::transfer::LeadershipTransfer;
use crate::log_storage::{LogReader, LogStorage};
use crate::member_state::MemberState;
use crate::monitoring::markers;
use crate::peers;
use crate::proposing::queue::ProposalQueue;
use crate::reading::reads;
use crate::serving::PeerListener;
use crate::starting::core::{self, Core};
use crate::starting::open::{self, Parts, StartError};
use crate::starting::recovery::open_for_start;

impl Consensus {
    /// Starts the member on its data directory, and blocks until it is ready: every entry that is
    /// known to be committed was applied and, if the member is the only voter, it leads.
    ///
    /// A new directory bootstraps a cluster of the initial members (`founders`), which works as
    /// soon as a majority of them has started. Without initial members, the member waits for the
    /// cluster that has added it. Other members connect to `listeners`. `observer` may be called
    /// before this returns.
    ///
    /// # Errors
    /// See [`StartError`]. No thread is left running.
    pub fn start(
        config: Config,
        listeners: Vec<PeerListener>,
        observer: Arc<dyn Observer>,
    ) -> Result<(Self, Reader), StartError> {
        drive(Self::begin(config, None, listeners, observer, |_, _| {}))
    }

    /// Starts the member. `opened` gets access to the log before any entry is applied.
    pub(crate) async fn begin(
        config: Config,
        log: open::Log,
        listeners: Vec<PeerListener>,
        observer: Arc<dyn Observer>,
        opened: impl FnOnce(LogReader, Arc<MemberState>),
    ) -> Result<(Self, Reader), StartError> {
        let parts = open_for_start(&config, log).await?;
        check_data(&config, &parts.reader, &*observer)?;

        let member_state = load_member_state(&config, &parts.reader)?;
        let log = LogStorage::new(
            parts.wal.clone(),
            &parts.recovered,
            member_state.clone(),
            parts.install_marker.clone(),
        )?;
        opened(log.reader(), member_state.clone());

        let (store, reader) = (parts.store.clone(), parts.reader.clone());
        let (data_dir, core) = assemble(parts, config, log, member_state, observer, listeners)?;
        Ok((Self::launch(data_dir, core, store).await?, reader))
    }

    /// Starts the core thread, and keeps the handles through which other threads reach it.
    async fn launch(data_dir: DataDir, core: Core, store: Store) -> Result<Self, StartError> {
        let config = core.config.clone();
        let (queue, reads) = (core.queue.clone(), core.reads.clone());
        let (wal, disks) = (core.wal.clone(), core.disks.clone());
        let member_state = core.member_state.clone();
        let flusher = core.flusher_thread.handle.clone();
        let leading = core.leadership.subscribe();

        let running = core::start(core).await?;

        let (raft, peers) = (running.raft, running.peers);
        Ok(Self(Arc::new(Inner {
            leadership_transfer: LeadershipTransfer::new(raft.clone(), peers.clone(), &config),
            queue,
            member_state,
            raft,
            leading,
            reads,
            flusher,
            wal,
            store,
            disks,
            unflushed_limit_bytes: config.unflushed_limit_bytes,
            members: running.members,
            connectivity: Connectivity::new(),
            leader_lost: config.election_timeout * 3 / 2,
            election_timeout: config.election_timeout,
            identity: config.identity,
            peers,
            core: Mutex::new(Some((running.stop, running.ends))),
            _data_dir: data_dir,
        })))
    }
}

/// Refuses data that differs from the other members'.
fn check_data(config: &Config, reader: &Reader, observer: &dyn Observer) -> Result<(), StartError> {
    if Marker::Diverged.is_set(&config.data_dir)? {
        return Err(StartError::Diverged);
    }

    // The check connects to other members, so the observer must first load the revoked
    // certificates.
    observer.opened(reader);
    if config.initial_corrupt_check {
        initial::check(config, reader)?;
    }
    Ok(())
}

/// Reads the incarnation, and the faults that outlast a restart.
fn load_member_state(config: &Config, reader: &Reader) -> Result<Arc<MemberState>, StartError> {
    let member_state = Arc::new(MemberState::of(config.identity.member_id));
    member_state.incarnation.open(&config.data_dir)?;

    let mut faults = markers::load(&config.data_dir)?;
    // A single member's CORRUPT alarm is stored, and raising it again would undo a disarm.
    faults.has_new_damage = faults.is_damaged && reader.members().len() > 1;
    faults.has_mismatch = reader.store().has_mismatch();
    member_state.report(|it| *it = faults);
    Ok(member_state)
}

/// Starts the flusher, and makes the parts that the core thread runs. The data directory stays
/// locked until the caller drops it.
fn assemble(
    parts: Parts,
    config: Config,
    log: LogStorage,
    member_state: Arc<MemberState>,
    observer: Arc<dyn Observer>,
    listeners: Vec<PeerListener>,
) -> Result<(DataDir, Core), StartError> {
    let context = flusher_context(&config, &parts, &member_state);
    let options = config.flusher_options();
    let flusher_thread = flusher::start(
        parts.flusher,
        parts.flushed,
        parts.stored_state,
        options,
        context,
    )
    .map_err(StartError::Thread)?;

    let forwards = Arc::new(ForwardedWrites::of(config.identity.member_id));
    let context = ApplyContext {
        observer: observer.clone(),
        member_state: member_state.clone(),
        flusher: flusher_thread.handle.clone(),
        reader: parts.reader.clone(),
        forwards: forwards.clone(),
        slow_apply: config.slow_apply,
    };
    let applied_state = parts.applied_state.unwrap_or_default();
    let machine = Machine::new(
        parts.state,
        parts.store,
        applied_state,
        parts.wal.clone(),
        context,
    );

    let peer_shared = peers::Shared::new(
        &config,
        member_state.clone(),
        observer.clone(),
        parts.reader.clone(),
        log.reader(),
    );
    let (reads, rounds) = reads::channel();
    let core = Core {
        queue: ProposalQueue::new(config.proposal_deadline()),
        disks: Arc::new(Disks::new(parts.wal.clone(), config.election_timeout)),
        leadership: watch::Sender::new(Leadership::default()),
        config,
        log,
        machine,
        rounds,
        member_state,
        observer,
        flusher_thread,
        wal: parts.wal,
        peer_shared,
        listeners,
        forwards,
        reads,
        reader: parts.reader,
        install_marker: parts.install_marker,
    };
    Ok((parts.data_dir, core))
}

fn flusher_context(
    config: &Config,
    parts: &Parts,
    member_state: &Arc<MemberState>,
) -> flusher::Context {
    flusher::Context {
        store: parts.store.clone(),
        wal: parts.wal.clone(),
        ballast: Ballast::of(&config.data_dir),
        host: Arc::new(FlusherHost {
            config: config.clone(),
            member_state: member_state.clone(),
            wal: parts.wal.clone(),
            reader: parts.reader.clone(),
        }),
        metrics: member_state.metrics.flusher.clone(),
    }
}
