//! Transfers the leadership to another member, on request, because of a slow disk, or before this member stops.
//!
//! During a transfer the leader accepts no proposals and sends no heartbeats. So it starts only if the target responded
//! recently and has almost the whole log. If the target does not take over in time, an election ends the term. If this
//! member wins it, the transfer starts again.

use std::time::Duration;

use keystead_state::Refusal;
use keystead_storage::position_after;
use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics};

use crate::config::Config;
use crate::raft_handle::Raft;
use crate::types::type_config::TypeConfig;

/// Entries that the target may lack: about as many as are in flight under load.
const LAG_ENTRIES: u64 = 64;
/// The target must have responded within this many heartbeat intervals.
const SILENT_HEARTBEATS: u32 = 3;

/// Transfers the leadership away from this member.
pub(crate) struct LeadershipTransfer {
    raft: Raft,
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
    pub(crate) fn new(raft: Raft, config: &Config) -> Self {
        Self {
            raft,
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
        let transfer = self.transfer(target);
        let moved = tokio::time::timeout(self.deadline, transfer).await;
        moved.unwrap_or(Err(Refusal::TransferTimeout))
    }

    /// Transfers the leadership to the most up-to-date voter that can lead. Gives up soon, because stopping without a
    /// transfer only costs an election.
    pub(crate) async fn before_stop(&self) {
        let Some(target) = self.successor(|_| true) else {
            return;
        };
        let to = format!("{target:016x}");
        match self.briefly_to(target).await {
            Ok(()) => tracing::info!(to, "transferred the leadership before stopping"),
            Err(reason) => tracing::warn!(to, %reason, "could not transfer the leadership"),
        }
    }

    /// Like [`to`](Self::to), but waits only as long as an election may take.
    pub(crate) async fn briefly_to(&self, target: u64) -> Result<(), Refusal> {
        let moved = tokio::time::timeout(2 * self.election_timeout, self.transfer(target)).await;
        moved.unwrap_or(Err(Refusal::TransferTimeout))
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
                    // No metric changes when a response becomes too old, so the state is also checked after a heartbeat
                    // interval.
                    let next = tokio::time::timeout(self.heartbeat, metrics.changed()).await;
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
        if requested_term != Some(metrics.current_term) && self.is_fit(metrics, target) {
            return Progress::Ready;
        }
        Progress::NotYet
    }

    /// Whether a member is ready to lead.
    fn is_fit(&self, metrics: &RaftMetrics<TypeConfig>, id: u64) -> bool {
        let responded = metrics
            .heartbeat
            .as_ref()
            .and_then(|responded| responded.get(&id));
        let is_responsive = match responded {
            Some(Some(at)) => at.elapsed() < SILENT_HEARTBEATS * self.heartbeat,
            _ => false,
        };
        let last = metrics.last_log_index.map_or(0, position_after);
        is_responsive && last <= entries(metrics, id) + LAG_ENTRIES
    }

    /// The most up-to-date voter that `is_wanted` and can lead. `None` also if this member does not lead.
    pub(crate) fn successor(&self, is_wanted: impl Fn(u64) -> bool) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = &*metrics.borrow_watched();
        if metrics.current_leader != Some(metrics.id) {
            return None;
        }
        let membership = metrics.membership_config.membership();
        let others = membership.voter_ids().filter(|voter| *voter != metrics.id);
        others
            .filter(|voter| is_wanted(*voter) && self.is_fit(metrics, *voter))
            .max_by_key(|voter| entries(metrics, *voter))
    }
}

/// The number of log entries that a member has on disk.
fn entries(metrics: &RaftMetrics<TypeConfig>, id: u64) -> u64 {
    let progress = metrics.replication.as_ref().and_then(|all| all.get(&id));
    match progress {
        Some(Some(last)) => position_after(last.index),
        _ => 0,
    }
}
