//! The interface that the server uses. None of openraft's types appear in it.

mod connectivity;
mod hashes;
mod health;
mod leader_calls;
mod start;
pub(crate) mod tail;
mod term;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use keystead_proto::etcdserverpb::Member;
use keystead_proto::internal::Record;
use keystead_state::{Outcome, Refusal};
use keystead_storage::blocking::Worker;
use keystead_storage::data_dir::{DataDir, Identity};
use keystead_storage::flusher;
use keystead_storage::wal::{LogDurations, Wal};
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, LogIdOptionExt as _, RaftMetrics, ServerState};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use crate::applying::replies::OneReply;
use crate::cadence::Cadence;
use crate::callbacks::ReplySink;
use crate::disks::Disks;
use crate::flushing::log_sync::until_synced;
use crate::leading::leadership::Leadership;
use crate::leading::transfer::LeadershipTransfer;
use crate::member_state::MemberState;
use crate::membership::{MemberChange, Members};
use crate::metrics::Metrics;
use crate::peers::Peers;
use crate::proposing::priority::Priority;
use crate::proposing::queue::ProposalQueue;
use crate::raft_handle::{Raft, member_ids};
use crate::reading::reads::Reads;
use crate::starting::core::Stop;
use crate::status::{Counters, QueueDepth, Status, Unit};
use crate::types::type_config::TypeConfig;

/// A running member of a Raft group. Clones refer to the same member. If the last clone is dropped
/// without [`shutdown`](Self::shutdown), the member stops as if it had been killed.
#[derive(Clone)]
pub struct Consensus(pub(crate) Arc<Inner>);

pub(crate) struct Inner {
    queue: Arc<ProposalQueue>,
    member_state: Arc<MemberState>,
    pub(crate) raft: Raft,
    leading: watch::Receiver<Leadership>,
    pub(crate) reads: Reads,
    flusher: flusher::Handle,
    pub(crate) wal: Arc<Wal>,
    pub(crate) store: keystead_mvcc::Store,
    disks: Arc<Disks>,
    unflushed_limit_bytes: u64,
    members: Arc<Members>,
    connectivity: connectivity::Connectivity,
    leadership_transfer: LeadershipTransfer,
    /// After this much silence, the leader (or the leader's quorum) counts as lost.
    leader_lost: Duration,
    election_timeout: Duration,
    pub(crate) identity: Identity,
    pub(crate) peers: Peers,
    core: Mutex<Option<(oneshot::Sender<Stop>, Worker)>>,
    /// Keeps the directory locked until the member is dropped.
    _data_dir: DataDir,
}

impl Consensus {
    /// Proposes records, each with a token that the sink chooses. Never blocks. Each token gets
    /// exactly one response: the result or a refusal. After [`Refusal::NotUnderstood`] and
    /// [`Refusal::NoLeader`], the record was not proposed. After [`Refusal::Timeout`],
    /// [`Refusal::LeaderLost`], [`Refusal::ConnectionLost`] and [`Refusal::Stopped`], it may have
    /// been applied or may still be.
    pub fn propose(&self, sink: &Arc<dyn ReplySink>, batch: Vec<(u64, Record)>) {
        self.0.queue.push(sink, self.understood(sink, batch));
    }

    /// Whether more records of this priority may be proposed. [`propose`](Self::propose) accepts
    /// any number, so the caller must ask before it reads a request. Reads an atomic.
    pub fn has_room(&self, priority: Priority) -> bool {
        self.0.queue.has_room(priority)
    }

    /// Waits until more records of this priority may be proposed.
    pub async fn room(&self, priority: Priority) {
        self.0.queue.room(priority).await;
    }

    /// Like [`propose`](Self::propose), for decisions that this member made as the leader of
    /// `term`. If it no longer leads in that term, all records are refused with
    /// [`Refusal::NoLeader`], and no other leader proposes them.
    pub fn propose_in_term(&self, sink: &Arc<dyn ReplySink>, batch: Vec<(u64, Record)>, term: u64) {
        let batch = self.understood(sink, batch);
        self.0.queue.push_in_term(sink, batch, term);
    }

    /// Returns the records that every member can apply, and refuses the others.
    fn understood(
        &self,
        sink: &Arc<dyn ReplySink>,
        mut batch: Vec<(u64, Record)>,
    ) -> Vec<(u64, Record)> {
        let agreement = &self.0.peers.shared.agreement;
        batch.retain_mut(|(token, record)| {
            let Err(refusal) = agreement.admit(record, || member_ids(&self.0.raft)) else {
                return true;
            };
            sink.deliver(vec![(*token, Err(refusal))]);
            false
        });
        batch
    }

    /// Like [`propose_in_term`](Self::propose_in_term) for one record. Returns its result.
    pub async fn propose_one_in_term(&self, record: Record, term: u64) -> Outcome {
        OneReply::to(|sink| self.propose_in_term(sink, vec![(0, record)], term)).await
    }

    /// Proposes one record and returns its result. Dropping the future
    /// [abandons](ReplySink::is_abandoned) the record.
    pub async fn propose_one(&self, record: Record) -> Outcome {
        OneReply::to(|sink| self.propose(sink, vec![(0, record)])).await
    }

    /// Like [`propose_one`](Self::propose_one), for a caller that must learn the result even if it
    /// no longer wants the write. The record is abandoned when `withdrawn` completes.
    pub async fn propose_one_until(
        &self,
        record: Record,
        withdrawn: impl Future<Output = ()>,
    ) -> Outcome {
        OneReply::until(|sink| self.propose(sink, vec![(0, record)]), withdrawn).await
    }

    /// Returns `Some` if a linearizable read may use the applied state at once. Otherwise await
    /// [`read_barrier`](Self::read_barrier). Reads two atomics.
    pub fn try_read_barrier(&self) -> Option<Result<(), Refusal>> {
        self.0.member_state.reads_are_current().then_some(Ok(()))
    }

    /// Returns once everything that any member acknowledged before the call is applied here.
    ///
    /// # Errors
    /// [`Refusal::NoLeader`], [`Refusal::Timeout`], [`Refusal::Stopped`] or
    /// [`Refusal::TooManyRequests`].
    pub async fn read_barrier(&self) -> Result<(), Refusal> {
        match self.try_read_barrier() {
            Some(response) => response,
            None => self.0.reads.barrier().await,
        }
    }

    /// Changes the membership; only the leader can. Returns the new members as soon as a quorum of
    /// the previous voters has the change on disk. The change is applied once a quorum of the new
    /// voters has it too.
    ///
    /// # Errors
    /// [`Refusal::NotLeader`] and etcd's refusals of a change: nothing was changed.
    /// [`Refusal::Timeout`], [`Refusal::LeaderLost`] and [`Refusal::Stopped`]: the change may have
    /// been made, or may still be.
    pub async fn change_members(&self, change: &MemberChange) -> Result<Vec<Member>, Refusal> {
        let changed = self.0.members.change(change).await;
        if let MemberChange::Promote(_) = change {
            let refusal = changed.as_ref().err();
            self.0.member_state.metrics.promoted(refusal);
        }
        changed
    }

    /// The members in the latest membership entry of the log, sorted by id, even if that entry is
    /// not committed yet. Names and client URLs are those that are applied here.
    pub fn members(&self) -> Vec<Member> {
        self.0.members.list()
    }

    /// Whether this member may publish its client URLs: the leader reaches this very process, which
    /// it would not do for a clone, and the member knows which incarnation of the cluster it has
    /// joined.
    pub fn has_joined(&self) -> bool {
        self.status().leader != 0 && !self.0.peers.shared.histories.own().is_provisional()
    }

    /// Whether this member is a learner. False if it is not a member at all. Reads an atomic.
    pub fn is_learner(&self) -> bool {
        self.0.member_state.is_learner()
    }

    /// Transfers the leadership to `target` once that member is up to date and responsive. Returns
    /// when it is the leader. Writes during the transfer are refused with [`Refusal::NoLeader`] or
    /// forwarded.
    ///
    /// # Errors
    /// [`Refusal::NotLeader`], [`Refusal::BadTransferee`], [`Refusal::UnfitTransferee`]: no
    /// transfer was started. [`Refusal::TransferTimeout`]: the target does not lead yet; it may
    /// still become the leader.
    pub async fn move_leader(&self, target: u64) -> Result<(), Refusal> {
        self.0.leadership_transfer.to(target).await
    }

    /// Transfers the leadership to the best voter before this member stops. Returns at once if this
    /// member does not lead, or if no other member can.
    pub async fn transfer_leadership(&self) {
        self.0.leadership_transfer.before_stop().await;
    }

    /// The schedule for the member's periodic checks.
    pub fn cadence(&self) -> Cadence {
        self.0.member_state.cadence
    }

    /// The member's status.
    pub fn status(&self) -> Status {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        Status {
            leader: self
                .leader(&metrics)
                .or_else(|| self.unsaved_leader())
                .unwrap_or(0),
            term: metrics.current_term,
            last_log_index: metrics.last_log_index.unwrap_or(0),
            committed_index: metrics.local_committed.index().unwrap_or(0),
            applied_index: self.0.member_state.applied().saturating_sub(1),
            is_leader: self.is_leader(&metrics),
            is_learner: metrics.state == ServerState::Learner,
        }
    }

    /// The log position up to which entries are applied and reported to the observer.
    pub fn applied(&self) -> u64 {
        self.0.member_state.applied()
    }

    /// The log position up to which another member, as the leader, has reported entries as
    /// committed. It advances even while this member's disk hangs.
    pub fn leader_committed(&self) -> u64 {
        self.0.member_state.leader_committed.load(Ordering::Relaxed)
    }

    /// The current term, if this member [`leads`](Self::leads) or has just heard from its leader.
    pub fn active_term(&self) -> Option<u64> {
        let silence = self.0.member_state.leader_silence();
        let follows = silence.is_some_and(|it| it < self.0.election_timeout / 2);
        (follows || self.leads()).then(|| self.status().term)
    }

    fn is_leader(&self, metrics: &RaftMetrics<TypeConfig>) -> bool {
        let member_state = &self.0.member_state;
        member_state.is_leader(metrics.state, metrics.current_term)
    }

    fn unsaved_leader(&self) -> Option<u64> {
        self.0.member_state.unsaved_leader(self.0.leader_lost)
    }

    /// The leader, unless it is lost. A leader judges this by the last acknowledgement of its
    /// quorum, a follower by the last message from the leader.
    fn leader(&self, metrics: &RaftMetrics<TypeConfig>) -> Option<u64> {
        let leader = metrics.current_leader?;
        let is_there = if self.is_leader(metrics) {
            let silence = metrics.last_quorum_acked.map(|at| at.elapsed());
            self.0.member_state.is_lone_voter() || silence.is_none_or(|it| it < self.0.leader_lost)
        } else {
            let silence = self.0.member_state.leader_silence();
            leader != metrics.id && silence.is_some_and(|it| it < self.0.leader_lost)
        };
        is_there.then_some(leader)
    }

    /// Whether this member leads, and has heard from a quorum within the last election timeout.
    /// Another member may have been elected since; only a read barrier excludes that.
    pub fn leads(&self) -> bool {
        let metrics = self.0.raft.metrics();
        let metrics = metrics.borrow_watched();
        self.0.member_state.leads(&metrics, self.0.election_timeout)
    }

    /// Whether this member may acknowledge a renewal that it has just made: any later leader's
    /// leases outlast it. Returns at once, unless the round trip to a quorum takes about an
    /// election timeout.
    pub async fn confirm_leadership(&self) -> bool {
        let Inner {
            reads, raft, peers, ..
        } = &*self.0;
        reads.confirm_leadership(raft, &peers.shared).await
    }

    /// Waits until the store has removed all rows that a compaction at `revision` superseded.
    pub async fn physically_compacted(&self, revision: i64) {
        // The flusher ends only when the member stops. Then the caller is stopping too.
        self.0
            .flusher
            .physically_compacted()
            .wait_for(|reached| *reached >= revision)
            .await
            .ok();
    }

    /// Writes everything that was applied before the call to the store.
    ///
    /// # Errors
    /// The file system's error, or a log that does not sync. The next flush tries again.
    pub async fn flush(&self) -> std::io::Result<()> {
        until_synced(&self.0.wal, self.applied(), self.0.election_timeout).await?;
        self.0.flusher.flush().await
    }

    /// Returns the store's unused space to the file system. The store stays available.
    ///
    /// # Errors
    /// The file system's error. The store is unchanged.
    pub async fn defragment(&self) -> std::io::Result<()> {
        self.0.flusher.defragment().await
    }

    /// The metrics of the member.
    pub fn metrics(&self) -> &Metrics {
        &self.0.member_state.metrics
    }

    /// The durations of the log's writes and syncs.
    pub fn log_durations(&self) -> LogDurations {
        self.0.wal.durations()
    }

    /// The current length and the limit of each of the member's queues.
    pub fn queues(&self) -> [QueueDepth; 4] {
        let (requests, request_bytes) = self.0.queue.depth();
        [
            requests,
            request_bytes,
            QueueDepth {
                name: "log",
                unit: Unit::Bytes,
                depth: self.0.wal.queued_bytes() as u64,
                limit: self.0.wal.queue_limit_bytes() as u64,
            },
            QueueDepth {
                name: "flush",
                unit: Unit::Bytes,
                depth: self.0.member_state.unflushed_bytes(),
                limit: self.0.unflushed_limit_bytes,
            },
        ]
    }

    /// The member's counters since its start.
    pub fn counters(&self) -> Counters {
        Counters {
            log: self.0.wal.counters(),
            store: self.0.store.counters(),
        }
    }

    /// Stops the member: responds to pending proposals, flushes the store and writes a checkpoint
    /// of the index. Later proposals are refused. Further calls return at once.
    pub async fn shutdown(&self) {
        let Some((stop, core)) = self.0.core.lock().take() else {
            return;
        };
        // The core may have ended already.
        stop.send(Stop::Cleanly).ok();
        if !core.join_async().await {
            tracing::warn!("the core thread panicked");
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        let Some((stop, core)) = self.core.lock().take() else {
            return;
        };
        stop.send(Stop::AsItStands).ok();
        // An observer on the core thread may hold the last handle. The core then ends after this
        // returns.
        if !core.join() {
            tracing::warn!("the core thread panicked");
        }
    }
}
