//! Starts a member: opens its data, makes its parts and hands them to the core thread.

use std::sync::Arc;

use keystead_state::Reader;
use keystead_storage::blocking::drive;
use keystead_storage::data_dir::{Ballast, Marker};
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
use crate::starting::core::{self, Core, Running};
use crate::starting::open::{self, Parts, StartError};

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
        let Parts {
            data_dir,
            wal,
            recovered,
            store,
            flusher,
            flushed,
            state,
            reader,
            applied_state,
            stored_state,
            install_marker,
        } = open::open(&config, log).await?;
        if Marker::Diverged.is_set(&config.data_dir)? {
            return Err(StartError::Diverged);
        }
        observer.opened(&reader);
        if config.initial_corrupt_check {
            initial::check(&config, &reader)?;
        }
        let identity = config.identity;
        let member_id = identity.member_id;
        let member_state = Arc::new(MemberState::of(member_id));
        member_state.incarnation.open(&config.data_dir)?;
        let mut faults = markers::load(&config.data_dir)?;
        // A single member's CORRUPT alarm is stored, and raising it again would undo a disarm.
        faults.has_new_damage = faults.is_damaged && reader.members().len() > 1;
        member_state.report(|it| *it = faults);
        let log = LogStorage::new(
            wal.clone(),
            &recovered,
            member_state.clone(),
            install_marker.clone(),
        )?;
        opened(log.reader(), member_state.clone());
        let queue = ProposalQueue::new(config.proposal_deadline());
        let context = flusher::Context {
            store: store.clone(),
            wal: wal.clone(),
            ballast: Ballast::of(&config.data_dir),
            host: Arc::new(FlusherHost {
                config: config.clone(),
                member_state: member_state.clone(),
                wal: wal.clone(),
                reader: reader.clone(),
            }),
            metrics: member_state.metrics.flusher.clone(),
        };
        let options = config.flusher_options();
        let flusher_thread = flusher::start(flusher, flushed, stored_state, options, context)
            .map_err(StartError::Thread)?;
        let handle = flusher_thread.handle.clone();
        let applied_state = applied_state.unwrap_or_default();
        let forwards = Arc::new(ForwardedWrites::of(member_id));
        let machine = Machine::new(
            state,
            store.clone(),
            applied_state,
            wal.clone(),
            ApplyContext {
                observer: observer.clone(),
                member_state: member_state.clone(),
                flusher: handle.clone(),
                reader: reader.clone(),
                forwards: forwards.clone(),
                slow_apply: config.slow_apply,
            },
        );
        let peer_shared = peers::Shared::new(
            &config,
            member_state.clone(),
            observer.clone(),
            reader.clone(),
            log.reader(),
        );
        let disks = Arc::new(Disks::new(wal.clone(), config.election_timeout));
        let (leadership, leading) = watch::channel(Leadership::default());
        let (reads, rounds) = reads::channel();
        let unflushed_limit_bytes = config.unflushed_limit_bytes;
        let (leader_lost, election_timeout) =
            (config.election_timeout * 3 / 2, config.election_timeout);
        let Running {
            raft,
            peers,
            members,
            stop,
            ends,
        } = core::start(Core {
            config: config.clone(),
            log,
            machine,
            queue: queue.clone(),
            rounds,
            leadership,
            member_state: member_state.clone(),
            observer,
            flusher_thread,
            wal: wal.clone(),
            disks: disks.clone(),
            peer_shared,
            listeners,
            forwards,
            reads: reads.clone(),
            reader: reader.clone(),
            install_marker,
        })
        .await?;
        let core = Mutex::new(Some((stop, ends)));
        let flusher = handle;
        let leadership_transfer = LeadershipTransfer::new(raft.clone(), peers.clone(), &config);
        let member = Inner {
            queue,
            member_state,
            raft,
            leading,
            reads,
            flusher,
            wal,
            store,
            disks,
            unflushed_limit_bytes,
            members,
            leadership_transfer,
            connectivity: Connectivity::new(),
            leader_lost,
            election_timeout,
            identity,
            peers,
            core,
            _data_dir: data_dir,
        };
        Ok((Self(Arc::new(member)), reader))
    }
}
