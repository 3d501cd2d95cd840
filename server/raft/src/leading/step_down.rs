//! Makes a leader step down after quorum loss, as etcd's CheckQuorum does.
//!
//! openraft's leader would keep its role for ever. Its heartbeats would keep the members that it still reaches from voting, and
//! leases would expire while no client can renew them.

use std::sync::Arc;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::VoteRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::config::Config;
use crate::leading::leadership::{Leader, Leadership};
use crate::member_state::MemberState;
use crate::raft_handle::Raft;
use crate::types::type_config::{LogId, Vote};

/// No member has this id.
const NO_MEMBER: u64 = 0;

/// Watches this member's quorum while it leads.
pub(crate) struct StepDown {
    raft: Raft,
    member_state: Arc<MemberState>,
    interval: Duration,
    /// The leader steps down after this long without a response from a quorum.
    max_wait: Duration,
}

impl StepDown {
    pub(crate) fn new(raft: Raft, member_state: Arc<MemberState>, config: &Config) -> Self {
        Self {
            raft,
            member_state,
            interval: config.heartbeat,
            max_wait: 2 * config.election_timeout,
        }
    }

    /// Runs until the core ends.
    pub(crate) async fn run(self, mut leading: watch::Receiver<Leadership>) {
        let leads = |leading: &Leadership| matches!(leading.leader, Leader::Me { .. });
        while leading.wait_for(leads).await.is_ok() {
            let leader = leading.borrow().leader;
            // The election was the first response of a quorum.
            let mut confirmed = Instant::now();
            while leading.borrow().leader == leader {
                confirmed = confirmed.max(self.last_confirmed().unwrap_or(confirmed));
                if confirmed.elapsed() > self.max_wait && !self.step_down().await {
                    return;
                }
                sleep(self.interval).await;
            }
        }
    }

    fn last_confirmed(&self) -> Option<Instant> {
        if self.member_state.is_lone_voter() {
            return Some(Instant::now());
        }
        let acknowledged = self.raft.metrics().borrow_watched().last_quorum_acked?;
        Instant::now().checked_sub(acknowledged.elapsed())
    }

    /// openraft has no call for this, so the member votes in the next term for a candidate that does not exist. openraft refuses
    /// that vote if a quorum has responded meanwhile. Returns false if the core has ended.
    async fn step_down(&self) -> bool {
        let (term, last_index) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            if !metrics.state.is_leader() {
                return true;
            }
            (metrics.current_term, metrics.last_log_index)
        };
        let last = last_index.map(|index| LogId::new_term_index(term, index));
        let request = VoteRequest::new(Vote::new(term + 1, NO_MEMBER), last);
        let Ok(response) = self.raft.vote(request).await else {
            return false;
        };
        if response.vote_granted {
            tracing::warn!(term, "stepped down to follower since quorum is not active");
        }
        true
    }
}
