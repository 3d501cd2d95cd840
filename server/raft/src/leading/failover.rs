//! Elects a new leader without the election timeout, once a majority has seen the leader's process
//! exit.
//!
//! 1. A voter has seen that if the leader has closed all its connections and its peer URLs refuse
//!    new ones. Silence never counts.
//! 2. It reports the loss, with its condition and the end of its log, in its pongs. It stops when
//!    the leader connects again.
//! 3. It pings the other voters. If those that report the same loss are a quorum, the one that
//!    ranks best campaigns. They all compare the same reports, so the vote is not split.
//!
//! Connections that the voter has dialled back pass through the leader's peer port, so a restart of
//! a proxy there closes them too. In that case the leader gets time to connect again.
//!
//! Until step 3 nothing in openraft changes, so a minority disturbs no leader. If a step fails, the
//! timeout elects as usual. Members of some early builds of 0.1.0 report nothing, but they vote.
//!
//! The leader may still run, behind a firewall that rejects connections. That is as safe as a
//! leadership transfer: writes and reads need a quorum, and leases outlast what the old leader may
//! renew (`MemberState::is_confirmed`).

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::time::Duration;

use futures::future::join_all;
use keystead_proto::peer::{LeaderLoss, Ping};
use openraft::RaftState;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::config::Config;
use crate::health::condition::{Condition, Grade};
use crate::health::ranking::Rank;
use crate::leading::leadership::{Leader, Leadership};
use crate::peers::{Peers, Shared, connect, translate};
use crate::raft_handle::Raft;
use crate::types::member_info::is_quorum;
use crate::types::type_config::{LogId, TypeConfig, Vote};

/// The pause between two rounds of pings, and the first one between two dials.
const PAUSE: Duration = Duration::from_millis(2);

/// Watches the leader's connections while this member follows.
pub(crate) struct Failover {
    raft: Raft,
    peers: Peers,
    me: u64,
    election_timeout: Duration,
    /// How long a quorum waits for the reports of the remaining voters, one of which may have a
    /// longer log.
    max_wait: Duration,
    /// The time in which a running leader connects again, which it does for its next heartbeat.
    reconnect_time: Duration,
}

/// This member's state when it has lost its leader.
struct Follower {
    vote: Vote,
    last: Option<LogId>,
    voters: Vec<BTreeSet<u64>>,
}

/// The voters that report the loss.
type Reports = BTreeMap<u64, LeaderLoss>;

impl Failover {
    pub(crate) fn new(raft: Raft, peers: Peers, config: &Config) -> Self {
        Self {
            raft,
            peers,
            me: config.identity.member_id,
            election_timeout: config.election_timeout,
            max_wait: config.election_timeout / 4,
            reconnect_time: (config.election_timeout / 4).max(2 * config.heartbeat),
        }
    }

    /// Runs until the core ends.
    pub(crate) async fn run(self, mut leading: watch::Receiver<Leadership>) {
        loop {
            let leader = leading.borrow().leader;
            tokio::select! {
                biased;
                changed = leading.wait_for(|now| now.leader != leader) => if changed.is_err() { return },
                () = self.watch(leader) => {}
            }
        }
    }

    /// Tries to replace the leader whenever it has no connection. After a restart of this member,
    /// it may never have had one.
    async fn watch(&self, leader: Leader) {
        let Leader::Other { id, .. } = leader else {
            return pending().await;
        };
        let inbound = &self.peers.shared.inbound;
        loop {
            inbound.all_closed(id).await;
            tokio::select! {
                biased;
                () = inbound.any_open(id) => {}
                () = sleep(self.election_timeout) => {}
                () = self.replace(id) => {}
            }
            inbound.any_open(id).await;
        }
    }

    async fn replace(&self, leader: u64) {
        if self.peers.shared.inbound.last_closed_was_dial_back(leader) {
            sleep(self.reconnect_time).await;
        }
        // A process that ends may close its listener last.
        let mut pause = PAUSE;
        while !connect::is_refused(&self.peers.shared, leader).await {
            sleep(pause).await;
            pause *= 2;
        }
        let me = self.me;
        let follower = move |state: &RaftState<TypeConfig>| Follower::of(state, me, leader);
        let Ok(Some(follower)) = self.raft.with_raft_state(follower).await else {
            return;
        };
        let leader_id = format!("{leader:016x}");
        tracing::warn!(
            leader = leader_id,
            "the leader has closed its connections and refuses new ones"
        );
        let loss = LeaderLoss {
            leader: Some(translate::vote(&follower.vote)),
            last: follower.last.as_ref().map(translate::log_id),
            condition: self.peers.shared.member_state.health.borrow().condition as u32,
        };
        let _report = Report::publish(&self.peers.shared, loss);
        if self.is_candidate(&follower, leader, loss).await {
            tracing::info!(
                leader = leader_id,
                "a majority has lost the leader; starting an election"
            );
            // Voters refuse other candidates for a while after a heartbeat, but not that of a
            // transfer.
            let transfer = TransferLeaderRequest::new(follower.vote, me, None);
            // If openraft refuses, the timeout elects.
            self.raft.handle_transfer_leader(transfer).await.ok();
        }
        // The others need the report until the vote changes.
        pending().await
    }

    /// Waits until it is certain whether this member must campaign.
    async fn is_candidate(&self, follower: &Follower, leader: u64, loss: LeaderLoss) -> bool {
        let began = Instant::now();
        let voters = follower.voters.iter().flatten().copied();
        let others: BTreeSet<u64> = voters
            .filter(|id| ![self.me, leader].contains(id))
            .collect();
        loop {
            let mut reports = self.collect_reports(&others, follower.vote).await;
            let is_complete = reports.len() == others.len() || began.elapsed() >= self.max_wait;
            reports.insert(self.me, loss);
            let reporting = Vec::from_iter(reports.keys().copied());
            if is_complete && (is_quorum(&follower.voters, &reporting) || failpoint!(CampaignAlone))
            {
                return best(&reports, &follower.voters) == Some(self.me)
                    || failpoint!(CampaignTogether);
            }
            sleep(PAUSE).await;
        }
    }

    /// The reports of those `voters` that have lost the leader with this vote.
    async fn collect_reports(&self, voters: &BTreeSet<u64>, vote: Vote) -> Reports {
        let responses = join_all(voters.iter().map(|voter| self.report_of(*voter))).await;
        let losses = responses.into_iter().flatten();
        losses
            .filter(|(_, loss)| loss.leader == Some(translate::vote(&vote)))
            .collect()
    }

    async fn report_of(&self, voter: u64) -> Option<(u64, LeaderLoss)> {
        let ping = self.peers.ping(voter, Ping::default());
        let pong = timeout(self.max_wait, ping).await.ok()??;
        Some((voter, pong.leader_loss?))
    }
}

/// The voter that ranks best among those that can vote for it, whose logs are no longer than its
/// own.
fn best(reports: &Reports, voters: &[BTreeSet<u64>]) -> Option<u64> {
    let last = |id: &u64| reports[id].last.map(translate::parse_log_id);
    let condition = |id: &u64| Condition::numbered(reports[id].condition);
    // A voter that reports no condition (before 0.4.0) chooses the longest log and the highest id,
    // as the ranking does if all are fit.
    let is_known = reports.keys().all(|id| condition(id).is_some());
    let grade = |id| {
        condition(&id)
            .filter(|_| is_known)
            .map_or(Grade::Fit, Condition::grade)
    };
    reports.keys().copied().max_by_key(|id| {
        let voting = reports.keys().copied().filter(|it| last(it) <= last(id));
        (Rank::of(*id, &Vec::from_iter(voting), voters, &grade), *id)
    })
}

impl Follower {
    /// `None` unless `me` is a voter and follows `leader`.
    fn of(state: &RaftState<TypeConfig>, me: u64, leader: u64) -> Option<Self> {
        let vote = *state.vote_ref();
        let membership = state.membership_state.effective().membership();
        let follows = vote.committed && vote.leader_id.voted_for == leader;
        (follows && membership.voter_ids().any(|voter| voter == me)).then(|| Self {
            vote,
            last: state.log_ids.last().copied(),
            voters: membership.get_joint_config().clone(),
        })
    }
}

/// While this exists, the member reports in its responses to pings that it has lost its leader.
struct Report<'a>(&'a Shared);

impl<'a> Report<'a> {
    fn publish(shared: &'a Shared, loss: LeaderLoss) -> Self {
        *shared.leader_loss.lock() = Some(loss);
        Self(shared)
    }
}

impl Drop for Report<'_> {
    fn drop(&mut self) {
        *self.0.leader_loss.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_healthiest_voter_that_can_be_elected_campaigns() {
        let (fit, full, earlier) = (Condition::Fit as u32, Condition::Full as u32, 0);
        // The last index and the condition of each voter but the lost leader.
        for (survivors, expected) in [
            (&[(7, fit), (7, fit)][..], 2),
            (&[(8, fit), (7, fit)], 1),
            (&[(7, fit), (7, full)], 1),
            (&[(7, fit), (8, full)], 2),
            (&[(7, earlier), (7, full)], 2),
            (&[(7, fit), (6, fit), (6, fit), (8, full)], 1),
        ] {
            let losses = survivors.iter().map(|&(index, condition)| LeaderLoss {
                leader: None,
                last: Some(translate::log_id(&LogId::new_term_index(1, index))),
                condition,
            });
            let voters = [BTreeSet::from_iter(0..=survivors.len() as u64)];
            let chosen = best(&(1..).zip(losses).collect(), &voters);
            assert_eq!(chosen, Some(expected), "{survivors:?}");
        }
    }
}
