//! Transfers the leadership to another member, on request, for `handover.rs`, or before this member
//! stops.
//!
//! During a transfer the leader accepts no proposals and sends no heartbeats. So it starts only if
//! the target responded recently and has almost the whole log. If the target does not take over in
//! time, an election ends the term. If this member wins it, the transfer starts again.

use std::cell::LazyCell;
use std::cmp::Reverse;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use keystead_proto::peer::{Ping, peer_request};
use keystead_state::Refusal;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use openraft::{Instant as _, LogIdOptionExt as _, LogIndexOptionExt as _, RaftMetrics};
use tokio::time::{Instant, sleep, timeout};

use crate::config::Config;
use crate::disks::Disk;
use crate::health::condition::Condition;
use crate::health::ranking::Reason;
use crate::health::table::Table;
use crate::peers::{Peers, translate};
use crate::raft_handle::Raft;
use crate::types::type_config::{TypeConfig, Vote};

/// Entries that the target may lack: about as many as are in flight under load.
const LAG_ENTRIES: u64 = 64;
/// The target must have responded within this many heartbeat intervals.
const SILENT_HEARTBEATS: u32 = 3;
/// How long a request waits for a target that has only just started or recovered.
const SETTLING: Duration = Duration::from_secs(2);
/// Distances are compared in these steps, so that jitter within a site does not choose a successor.
const DISTANCE_STEP_MS: u128 = 5;

/// Transfers the leadership away from this member.
pub(crate) struct LeadershipTransfer {
    raft: Raft,
    peers: Peers,
    heartbeat: Duration,
    election_timeout: Duration,
    deadline: Duration,
}

/// The progress of a transfer.
#[derive(Debug, PartialEq, Eq)]
enum Progress {
    Done,
    /// The target is ready, and the transfer was not started in this term.
    Ready,
    NotYet,
    Refused(Refusal),
}

impl LeadershipTransfer {
    pub(crate) fn new(raft: Raft, peers: Peers, config: &Config) -> Self {
        Self {
            raft,
            peers,
            heartbeat: config.heartbeat,
            election_timeout: config.election_timeout,
            deadline: config.proposal_deadline(),
        }
    }

    /// Transfers the leadership to `target`.
    ///
    /// # Errors
    /// See `Consensus::move_leader`.
    pub(crate) async fn to(&self, target: u64) -> Result<(), Refusal> {
        let began = Instant::now();
        while let Some(objection) = self.objection_to(target) {
            if began.elapsed() >= SETTLING {
                return Err(Refusal::UnfitTransferee(objection));
            }
            sleep(self.heartbeat).await;
        }
        let moved = timeout(self.deadline, self.transfer(target)).await;
        moved.unwrap_or(Err(Refusal::TransferTimeout))?;
        self.announce_choice(target).await;
        Ok(())
    }

    /// Keeps the new leader from handing over because of its distance.
    async fn announce_choice(&self, leader: u64) {
        let state = &self.peers.shared.member_state;
        let chosen_term = self.raft.metrics().borrow_watched().current_term;
        if leader == state.member_id {
            state.chosen_term.store(chosen_term, Relaxed);
        } else {
            self.peers
                .ping(
                    leader,
                    Ping {
                        chosen_term,
                        ..Ping::default()
                    },
                )
                .await;
        }
    }

    /// Why `target` would give up the leadership that this member has.
    fn objection_to(&self, target: u64) -> Option<&'static str> {
        let is_move = self.raft.is_leader() && target != self.peers.shared.me.member_id;
        let table = self.peers.shared.member_state.table.lock();
        let mut reasons = table.better_leaders(target).into_values();
        let reason = reasons.find(|it| *it != Reason::Distance)?;
        is_move.then(|| match table.condition(target) {
            Condition::Fit => reason.text(),
            unfit => unfit.cause(),
        })
    }

    /// Transfers the leadership to the best voter that is ready. Gives up soon, because stopping
    /// without a transfer only costs an election.
    pub(crate) async fn before_stop(&self) {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let voters = metrics.membership_config.membership().voter_ids();
        let Some(target) = self.successor(voters.filter(|id| self.is_ready(&metrics, *id))) else {
            return;
        };
        let to = format!("{target:016x}");
        match self.briefly_to(target).await {
            Ok(()) => tracing::info!(to, "transferred the leadership before stopping"),
            Err(reason) => tracing::warn!(to, %reason, "could not transfer the leadership"),
        }
    }

    /// Transfers the leadership to `target`, and waits only as long as an election may take.
    pub(crate) async fn briefly_to(&self, target: u64) -> Result<(), Refusal> {
        let moved = timeout(2 * self.election_timeout, self.transfer(target)).await;
        moved.unwrap_or(Err(Refusal::TransferTimeout))
    }

    /// Makes `target` campaign without waiting for the entries that it lacks, whose clients get a
    /// timeout. It does nothing if `vote` is no longer that of its leader.
    pub(crate) async fn force(&self, vote: Vote, target: u64) {
        let request = translate::transfer_request(&TransferLeaderRequest::new(vote, target, None));
        let request = peer_request::Body::TransferLeader(request);
        self.peers
            .connections(target)
            .calls
            .call(request)
            .await
            .ok();
    }

    async fn transfer(&self, target: u64) -> Result<(), Refusal> {
        let mut metrics = self.raft.metrics();
        let mut requested_term = None;
        loop {
            let progress = self.progress(&metrics.borrow_watched(), target, requested_term);
            match progress {
                Progress::Done => return Ok(()),
                Progress::Refused(refusal) => return Err(refusal),
                Progress::Ready => {
                    let to = format!("{target:016x}");
                    tracing::info!(to, "transferring the leadership");
                    requested_term = Some(metrics.borrow_watched().current_term);
                    let trigger = self.raft.trigger();
                    let begun = trigger.transfer_leader(target).await;
                    begun.map_err(|_| Refusal::Stopped)?;
                }
                Progress::NotYet => {
                    // No metric changes when a response becomes too old, so the state is also
                    // checked after a heartbeat interval.
                    let next = timeout(self.heartbeat, metrics.changed()).await;
                    if let Ok(Err(_)) = next {
                        return Err(Refusal::Stopped);
                    }
                }
            }
        }
    }

    fn progress(
        &self,
        metrics: &RaftMetrics<TypeConfig>,
        target: u64,
        requested_term: Option<u64>,
    ) -> Progress {
        let leader = metrics.current_leader;
        if leader == Some(target) {
            return Progress::Done;
        }
        if leader != Some(metrics.id) {
            return match (requested_term.is_some(), leader) {
                // The election is still in progress.
                (true, None) => Progress::NotYet,
                (true, Some(_)) => Progress::Refused(Refusal::TransferTimeout),
                (false, _) => Progress::Refused(Refusal::NotLeader),
            };
        }
        let membership = metrics.membership_config.membership();
        if !membership.voter_ids().any(|voter| voter == target) {
            return Progress::Refused(Refusal::BadTransferee);
        }
        if requested_term != Some(metrics.current_term) && self.is_ready(metrics, target) {
            return Progress::Ready;
        }
        Progress::NotYet
    }

    /// Whether a member could take over at once.
    fn is_ready(&self, metrics: &RaftMetrics<TypeConfig>, id: u64) -> bool {
        let responded = metrics
            .heartbeat
            .as_ref()
            .and_then(|responded| responded.get(&id));
        let is_responsive = match responded {
            Some(Some(at)) => at.elapsed() < SILENT_HEARTBEATS * self.heartbeat,
            _ => false,
        };
        let last = metrics.last_log_index.next_index();
        is_responsive && last <= entries(metrics, id) + LAG_ENTRIES
    }

    /// Whether a member syncs the last entries before openraft abandons the transfer to it.
    pub(super) fn is_prompt(&self, table: &Table, id: u64) -> bool {
        let wait = table
            .reports
            .get(&id)
            .map(|it| it.waits[Disk::Log as usize]);
        wait < Some(self.election_timeout * 2 / 5)
    }

    /// The other voter among `candidates` that ranks best, and then is closest to a quorum and
    /// takes over soonest. It must have almost all committed entries. `None` also if this member
    /// does not lead.
    pub(crate) fn successor(&self, candidates: impl Iterator<Item = u64>) -> Option<u64> {
        let table = self.peers.shared.member_state.table.lock();
        let metrics = self.raft.metrics();
        let metrics = &*metrics.borrow_watched();
        let ranks = LazyCell::new(|| table.ranks());
        candidates
            .filter(|id| metrics.current_leader == Some(metrics.id) && *id != metrics.id)
            .filter(|id| table.is_voter(*id))
            .filter(|id| {
                entries(metrics, *id) + LAG_ENTRIES >= metrics.local_committed.next_index()
            })
            .max_by_key(|id| {
                (
                    ranks.get(id).copied(),
                    self.is_prompt(&table, *id),
                    table
                        .distance(*id)
                        .map(|it| Reverse(it.as_millis() / DISTANCE_STEP_MS)),
                    entries(metrics, *id),
                )
            })
    }
}

/// The number of log entries that a member has on disk, as far as its leader knows.
pub(super) fn entries(metrics: &RaftMetrics<TypeConfig>, id: u64) -> u64 {
    let progress = metrics.replication.as_ref().and_then(|all| all.get(&id));
    progress.map_or(0, |last| last.next_index())
}
