//! The core thread. It runs openraft, the state machine, the proposer, reads and the connections to
//! other members on one single-threaded runtime. Work that waits for a disk runs on other threads.
//!
//! If openraft's core stops unexpectedly, the log or the state has failed, and the process exits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use keystead_state::Reader;
use keystead_storage::blocking::{Worker, wait_for};
use keystead_storage::data_dir::{Incarnation, InstallMarker};
use keystead_storage::flusher::FlusherThread;
use keystead_storage::halt::halt;
use keystead_storage::wal::Wal;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Config as RaftConfig, SnapshotPolicy};
use tokio::runtime::Builder;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use crate::applying::forwarded_writes::ForwardedWrites;
use crate::applying::machine::Machine;
use crate::callbacks::Observer;
use crate::config::Config;
use crate::disks::Disks;
use crate::flushing::log_sync::until_synced;
use crate::leading::incarnation;
use crate::leading::leadership::Leadership;
use crate::log_storage::LogStorage;
use crate::member_state::MemberState;
use crate::membership::Members;
use crate::peers::{self, Peers};
use crate::proposing::queue::ProposalQueue;
use crate::raft_handle::Raft;
use crate::reading::reads::{ReadRounds, Reads};
use crate::serving::PeerListener;
use crate::starting::open::StartError;
use crate::starting::tasks::Tasks;
use crate::types::member_info::MemberInfo;

/// How long a clean stop waits for open proposals.
const DRAIN: Duration = Duration::from_secs(5);
/// How long a start waits for disk space after the ballast was removed, and how often it checks.
const MAX_SPACE_WAIT: Duration = Duration::from_secs(2);
const SPACE_STEP: Duration = Duration::from_millis(50);
/// How long the thread waits at its end for work on blocking threads, such as a slow name
/// resolution.
const LAST_ASIDES: Duration = Duration::from_secs(2);

/// How a member stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// Complete the open proposals, flush, and write a checkpoint of the index.
    Cleanly,
    /// Stop as if the process had been killed. For tests, and when the last handle is dropped.
    AsItStands,
}

/// The parts that run on the core thread, and those that must be closed after it.
pub(crate) struct Core {
    pub(crate) config: Config,
    pub(crate) log: LogStorage,
    pub(crate) machine: Machine,
    pub(crate) queue: Arc<ProposalQueue>,
    pub(crate) rounds: ReadRounds,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) member_state: Arc<MemberState>,
    pub(crate) observer: Arc<dyn Observer>,
    pub(crate) flusher_thread: FlusherThread,
    pub(crate) wal: Arc<Wal>,
    pub(crate) disks: Arc<Disks>,
    pub(crate) peer_shared: peers::Shared,
    /// The listeners for connections of other members.
    pub(crate) listeners: Vec<PeerListener>,
    pub(crate) forwards: Arc<ForwardedWrites>,
    pub(crate) reads: Reads,
    pub(crate) reader: Reader,
    pub(crate) install_marker: Arc<InstallMarker>,
}

/// A running core thread.
pub(crate) struct Running {
    pub(crate) raft: Raft,
    pub(crate) peers: Peers,
    pub(crate) members: Arc<Members>,
    pub(crate) stop: oneshot::Sender<Stop>,
    pub(crate) ends: Worker,
}

/// Starts the thread. Returns once every entry that is known to be committed was applied and, if
/// this member is the only voter, it leads.
pub(crate) async fn start(core: Core) -> Result<Running, StartError> {
    let (started, has_started) = oneshot::channel();
    let (stop, stopped) = oneshot::channel();
    #[cfg(feature = "simulation")]
    if keystead_storage::blocking::simulated() {
        let task = tokio::task::spawn_local(core.run(started, stopped));
        return running(has_started, stop, Worker::Task(task)).await;
    }
    let mut builder = Builder::new_current_thread();
    builder.on_thread_stop(keystead_platform::trim_heap_of_thread);
    let run = move || match builder.enable_all().build() {
        Ok(runtime) => {
            runtime.block_on(core.run(started, stopped));
            runtime.shutdown_timeout(LAST_ASIDES);
        }
        Err(error) => drop(started.send(Err(StartError::Thread(error)))),
    };
    let thread = thread::Builder::new()
        .name("core".to_owned())
        .spawn(run)
        .map_err(StartError::Thread)?;
    running(has_started, stop, Worker::Thread(thread)).await
}

/// The result of the start.
type Started = Result<(Raft, Peers, Arc<Members>), StartError>;

async fn running(
    started: oneshot::Receiver<Started>,
    stop: oneshot::Sender<Stop>,
    ends: Worker,
) -> Result<Running, StartError> {
    let error = match wait_for(started).await {
        Ok(Ok((raft, peers, members))) => {
            return Ok(Running {
                raft,
                peers,
                members,
                stop,
                ends,
            });
        }
        Ok(Err(error)) => error,
        Err(_) => StartError::Core("the core thread panicked".to_owned()),
    };
    // The thread has released the log and the store, so that a new start can open them.
    if !ends.join() {
        tracing::warn!("the core thread panicked");
    }
    Err(error)
}

impl Core {
    async fn run(self, started: oneshot::Sender<Started>, stopped: oneshot::Receiver<Stop>) {
        // openraft applies the entries that are known to be committed before it returns.
        let (id, config) = (self.config.identity.member_id, raft_config(&self.config));
        let (peers, log) = (Peers::new(self.peer_shared), self.log.reader());
        let raft = match Raft::new(id, config, peers.clone(), self.log, self.machine).await {
            Ok(raft) => raft,
            Err(error) => return drop(started.send(Err(failed(error)))),
        };
        let tasks = Tasks {
            config: self.config,
            raft: raft.clone(),
            peers: peers.clone(),
            log,
            leading: self.leadership.subscribe(),
            member_state: self.member_state,
            queue: self.queue,
            reader: self.reader,
            wal: self.wal,
            disks: self.disks,
            flusher: self.flusher_thread.handle.clone(),
        };

        // `lead` waits for the leadership that the first of these tasks publishes. It also
        // initializes a new cluster, which must happen before any peer is served.
        tasks.follow_elections(self.observer, self.leadership);
        let led = tokio::select! {
            led = lead(&raft, &tasks.config, &peers, tasks.leading.clone()) => led,
            () = lacks_space(&tasks.wal, tasks.config.flush_interval) => Err(StartError::NoSpace),
        };
        if let Err(error) = led {
            return drop(started.send(Err(error)));
        }

        let members = tasks.members();
        let monitor = tasks.monitor_health();
        let peer_server = tasks.serve_peers(
            self.listeners,
            members.clone(),
            self.reads,
            self.install_marker,
        );
        tasks.maintain_membership(members.clone());
        tasks.hand_over_when_unfit();
        tasks.confirm_reads(self.rounds);
        tasks.replace_lost_leader();
        tasks.purge_log(self.flusher_thread.purgeable.clone());
        let proposer = tasks.propose(self.forwards);
        if started.send(Ok((raft.clone(), peers, members))).is_err() {
            return;
        }

        let how = tokio::select! {
            how = stopped => how.unwrap_or(Stop::AsItStands),
            reason = ended(&raft) => halt(&reason),
        };

        // Peers are served until openraft has stopped, because open proposals need them.
        monitor.abort();
        stop_raft(&tasks, proposer, how).await;
        peer_server.abort();
        close_storage(&tasks, self.flusher_thread, how).await;
    }
}

/// Refuses further proposals, and stops openraft. A clean stop first completes the open ones.
async fn stop_raft(tasks: &Tasks, proposer: JoinHandle<()>, how: Stop) {
    tasks.queue.close();
    if how == Stop::Cleanly && tokio::time::timeout(DRAIN, proposer).await.is_err() {
        tracing::warn!("stopping although some proposals are still pending");
    }
    if tasks.raft.shutdown().await.is_err() {
        tracing::warn!("the raft core panicked");
    }
}

/// Stops the flusher and then the log. A clean stop flushes all applied entries, because commands
/// such as `hashkv` read only the store of a stopped member.
async fn close_storage(tasks: &Tasks, flusher: FlusherThread, how: Stop) {
    // A flush never passes the synced log.
    let (applied, limit) = (tasks.member_state.applied(), tasks.config.election_timeout);
    if how == Stop::Cleanly && until_synced(&tasks.wal, applied, limit).await.is_err() {
        tracing::warn!("stopping although the log lacks applied entries");
    }
    flusher.end(how == Stop::Cleanly).await;
    tasks.wal.closed().await;
}

fn raft_config(config: &Config) -> Arc<RaftConfig> {
    let election_ms = config.election_timeout.as_millis() as u64;
    Arc::new(RaftConfig {
        cluster_name: format!("{:016x}", config.identity.cluster_id),
        heartbeat_interval: config.heartbeat.as_millis() as u64,
        // openraft campaigns after its lease, which is `election_timeout_max`, plus a random time
        // between the two values. That is 1.1 to 1.3 of the configured timeout. A candidate tries
        // again after the random time, or after its backoff.
        election_timeout_min: election_ms * 45 / 100,
        election_timeout_max: election_ms * 65 / 100,
        // The store itself is the snapshot, and the flusher decides by bytes what to purge.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        replication_lag_threshold: u64::MAX,
        purge_batch_size: 256,
        max_payload_entries: 2048,
        enable_pre_vote: Some(true),
        // A restarted leader would campaign without a pre-vote, and unseat its successor.
        enable_leader_restore: Some(false),
        // A follower that has lost acknowledged entries stops (`peers/older_copy.rs`), but not in
        // some early builds of 0.1.0. Without this, the leader would offer it the same entries
        // again and again, without a pause.
        allow_log_reversion: Some(true),
        ..RaftConfig::default()
    })
}

/// Initializes a new cluster with its founders. If this member is the only voter, waits until it
/// leads and its incarnation has an id.
async fn lead(
    raft: &Raft,
    config: &Config,
    peers: &Peers,
    mut leading: watch::Receiver<Leadership>,
) -> Result<(), StartError> {
    let member_state = &peers.shared.member_state;
    let initialized = raft.is_initialized().await.map_err(failed)?;
    if !initialized && !config.founders.is_empty() {
        let (origin, id) = (Incarnation::EMPTY, 0);
        member_state
            .incarnation
            .set(Incarnation { origin, id })
            .await;
        let founders = config.founders.iter();
        let voters: BTreeMap<_, _> = founders
            .map(|member| (member.id, MemberInfo::of(member)))
            .collect();
        raft.initialize(voters).await.map_err(failed)?;
    }
    let membership =
        raft.with_raft_state(|state| state.membership_state.effective().membership().clone());
    member_state.set_membership(&membership.await.map_err(failed)?);
    if !member_state.is_lone_voter() {
        return Ok(());
    }
    let voted_for = raft.with_raft_state(|state| state.vote_ref().leader_id.voted_for);
    if voted_for.await.map_err(failed)? != config.identity.member_id {
        // openraft campaigns at once only if the last vote was for this member.
        raft.trigger().elect(false).await.map_err(failed)?;
    }
    tokio::select! {
        led = leading.wait_for(|leading| leading.term().is_some()) => led.map(|_| ()).map_err(failed)?,
        reason = ended(raft) => return Err(StartError::Core(reason)),
    }
    incarnation::propose(raft, peers).await;
    Ok(())
}

/// Returns if the log still lacks disk space after the flusher had time to remove the ballast.
async fn lacks_space(wal: &Wal, flush_interval: Duration) {
    while wal.lacks_space_for() < flush_interval + MAX_SPACE_WAIT {
        tokio::time::sleep(SPACE_STEP).await;
    }
}

fn failed(error: impl std::fmt::Display) -> StartError {
    StartError::Core(error.to_string())
}

/// Waits until openraft's core ends, and returns the reason.
async fn ended(raft: &Raft) -> String {
    // The core closes this channel when it ends. The metrics would wake this task for every
    // message.
    let mut votes = raft.watch_vote_progress();
    while votes.changed().await.is_ok() {}
    match &raft.metrics().borrow_watched().running_state {
        Err(reason) => reason.to_string(),
        Ok(()) => "the raft core panicked".to_owned(),
    }
}
