//! Makes a leader step down after quorum loss, as etcd's CheckQuorum does.
//!
//! openraft's leader would keep its role for ever. Its heartbeats would keep the members that it
//! still reaches from voting, and leases would expire while no client can renew them.

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::VoteRequest;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::config::Config;
use crate::disks::hung_after;
use crate::leading::leadership::{Leader, Leadership};
use crate::peers::Peers;
use crate::raft_handle::Raft;
use crate::types::member_info::is_quorum;
use crate::types::type_config::{LogId, Vote};

/// No member has this id.
const NO_MEMBER: u64 = 0;

/// Watches this member's quorum while it leads.
pub(crate) struct StepDown {
    raft: Raft,
    peers: Peers,
    interval: Duration,
    /// The leader steps down after this long without a response from a quorum.
    max_wait: Duration,
    /// How long voters may take to save the result of the election, behind a sync in progress. They
    /// respond only after that.
    save_time: Duration,
}

impl StepDown {
    pub(crate) fn new(raft: Raft, peers: Peers, config: &Config) -> Self {
        Self {
            raft,
            peers,
            interval: config.heartbeat,
            max_wait: 2 * config.election_timeout,
            save_time: 2 * hung_after(config.election_timeout),
        }
    }

    /// Runs until the core ends.
    pub(crate) async fn run(self, mut leading: watch::Receiver<Leadership>) {
        let cadence = self.peers.shared.member_state.cadence;
        let leads = |leading: &Leadership| matches!(leading.leader, Leader::Me { .. });
        while leading.wait_for(leads).await.is_ok() {
            let leader = leading.borrow().leader;
            // The election was the first response of a quorum.
            let elected = Instant::now();
            let mut confirmed = elected;
            while leading.borrow().leader == leader {
                confirmed = confirmed.max(self.last_confirmed(elected).unwrap_or(confirmed));
                if confirmed.elapsed() > self.max_wait && !self.step_down().await {
                    return;
                }
                cadence.tick(self.interval).await;
            }
        }
    }

    fn last_confirmed(&self, elected: Instant) -> Option<Instant> {
        if self.peers.shared.member_state.is_lone_voter() {
            return Some(Instant::now());
        }
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if let Some(acknowledged) = metrics.last_quorum_acked {
            return Instant::now().checked_sub(acknowledged.elapsed());
        }
        let voters = metrics.membership_config.membership().get_joint_config();
        let mut connected = self.peers.connected();
        connected.push(metrics.id);
        (elected.elapsed() < self.save_time && is_quorum(voters, &connected)).then(Instant::now)
    }

    /// openraft has no call for this, so the member votes in the next term for a candidate that
    /// does not exist. openraft refuses that vote if a quorum has responded meanwhile. Returns
    /// false if the core has ended.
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
