//! Spawns the tasks that run alongside openraft on the core thread. `core.rs` decides their order.
//! A task whose handle is not returned ends with the thread's runtime.

use std::sync::Arc;

use keystead_state::Reader;
use keystead_storage::data_dir::InstallMarker;
use keystead_storage::flusher::{self, Purgeable};
use keystead_storage::wal::Wal;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::applying::forwarded_writes::ForwardedWrites;
use crate::callbacks::Observer;
use crate::config::Config;
use crate::disks::Disks;
use crate::flushing::purge::Purger;
use crate::leading::failover::Failover;
use crate::leading::handover::Handover;
use crate::leading::leadership::{self, Leadership};
use crate::leading::step_down::StepDown;
use crate::leading::transfer::LeadershipTransfer;
use crate::leading::{election_backoff, incarnation};
use crate::log_storage::LogReader;
use crate::member_state::MemberState;
use crate::membership::Members;
use crate::monitoring::commits::CommitSensor;
use crate::monitoring::{Monitor, alarms, markers};
use crate::peers::{Peers, clone_check};
use crate::proposing::proposer::Proposer;
use crate::proposing::queue::ProposalQueue;
use crate::raft_handle::Raft;
use crate::reading::reads::{ReadContext, ReadRounds, Reads};
use crate::serving::{self, PeerListener, ServerContext};
use crate::task::spawn;

/// The handles that the tasks share.
pub(super) struct Tasks {
    pub(super) config: Config,
    pub(super) raft: Raft,
    pub(super) peers: Peers,
    pub(super) log: LogReader,
    pub(super) leading: watch::Receiver<Leadership>,
    pub(super) member_state: Arc<MemberState>,
    pub(super) queue: Arc<ProposalQueue>,
    pub(super) reader: Reader,
    pub(super) wal: Arc<Wal>,
    pub(super) disks: Arc<Disks>,
    pub(super) flusher: flusher::Handle,
}

impl Tasks {
    /// Publishes each change of the leader, and spaces out elections that fail.
    pub(super) fn follow_elections(
        &self,
        observer: Arc<dyn Observer>,
        leadership: watch::Sender<Leadership>,
    ) {
        let (id, state) = (self.config.identity.member_id, self.member_state.clone());
        spawn(leadership::follow(
            self.raft.clone(),
            id,
            state,
            observer,
            leadership,
        ));

        let (votes, timeout) = (
            self.member_state.vote.subscribe(),
            self.config.election_timeout,
        );
        spawn(election_backoff::run(self.raft.clone(), votes, timeout));
    }

    /// The handle for membership changes.
    pub(super) fn members(&self) -> Arc<Members> {
        let (raft, peers) = (self.raft.clone(), self.peers.clone());
        Arc::new(Members::new(raft, self.reader.clone(), peers, &self.config))
    }

    /// Assesses the member's condition, keeps its alarms and marker files up to date, and checks for
    /// the probes that writes commit. Returns the task that assesses.
    pub(super) fn monitor_health(&self) -> JoinHandle<()> {
        let monitor = Monitor {
            raft: self.raft.clone(),
            peers: self.peers.clone(),
            disks: self.disks.clone(),
            reader: self.reader.clone(),
            queue: self.queue.clone(),
        };
        let monitor = spawn(monitor.run());

        let (reader, queue) = (self.reader.clone(), self.queue.clone());
        spawn(alarms::maintain(self.peers.shared.clone(), reader, queue));
        let faults = self.member_state.faults.subscribe();
        spawn(markers::keep(self.config.data_dir.clone(), faults));
        let commits = CommitSensor {
            raft: self.raft.clone(),
            peers: self.peers.clone(),
            disks: self.disks.clone(),
        };
        spawn(commits.run());
        monitor
    }

    /// Accepts the connections of other members.
    pub(super) fn serve_peers(
        &self,
        listeners: Vec<PeerListener>,
        members: Arc<Members>,
        reads: Reads,
        install_marker: Arc<InstallMarker>,
    ) -> JoinHandle<()> {
        let context = ServerContext {
            members,
            raft: self.raft.clone(),
            log: self.log.clone(),
            queue: self.queue.clone(),
            reads,
            reader: self.reader.clone(),
            flusher: self.flusher.clone(),
            disks: self.disks.clone(),
            install_marker,
            unflushed_limit_bytes: self.config.unflushed_limit_bytes,
        };
        spawn(serving::all(self.peers.clone(), context, listeners))
    }

    /// Detects a clone of this member, removes departed members, and gives a new incarnation its
    /// id.
    pub(super) fn maintain_membership(&self, members: Arc<Members>) {
        spawn(clone_check::run(self.peers.clone()));
        spawn(members.remove_departed());
        spawn(incarnation::establish(
            self.raft.clone(),
            self.peers.clone(),
            self.leading.clone(),
            self.config.election_timeout,
        ));
    }

    /// Transfers the leadership when another member would lead much better.
    pub(super) fn hand_over_when_unfit(&self) {
        let (raft, peers) = (self.raft.clone(), self.peers.clone());
        let handover = Handover {
            transfer: LeadershipTransfer::new(raft.clone(), peers.clone(), &self.config),
            raft,
            peers,
            log: self.log.clone(),
        };
        spawn(handover.run(self.leading.clone()));
    }

    /// Gets the read index for linearizable reads.
    pub(super) fn confirm_reads(&self, rounds: ReadRounds) {
        spawn(rounds.run(ReadContext {
            raft: self.raft.clone(),
            log: self.log.clone(),
            peers: self.peers.clone(),
            leading: self.leading.clone(),
            member_state: self.member_state.clone(),
            deadline: self.config.proposal_deadline(),
            check_interval: self.config.election_timeout,
        }));
    }

    /// Steps down without a quorum, and campaigns when the leader's process has died.
    pub(super) fn replace_lost_leader(&self) {
        let step_down = StepDown::new(self.raft.clone(), self.peers.clone(), &self.config);
        spawn(step_down.run(self.leading.clone()));
        let failover = Failover::new(self.raft.clone(), self.peers.clone(), &self.config);
        spawn(failover.run(self.leading.clone()));
    }

    /// Purges the entries that the flusher releases.
    pub(super) fn purge_log(&self, purgeable: Purgeable) {
        let purger = Purger {
            raft: self.raft.clone(),
            peers: self.peers.clone(),
            wal: self.wal.clone(),
            flusher: self.flusher.clone(),
        };
        spawn(purger.run(purgeable));
    }

    /// Turns queued records into log entries, until the queue is closed.
    pub(super) fn propose(&self, forwards: Arc<ForwardedWrites>) -> JoinHandle<()> {
        let proposer = Proposer::new(
            self.queue.clone(),
            self.raft.clone(),
            self.peers.clone(),
            forwards,
            self.leading.clone(),
            self.wal.clone(),
            self.config.unflushed_limit_bytes,
        );
        spawn(proposer.run())
    }
}
