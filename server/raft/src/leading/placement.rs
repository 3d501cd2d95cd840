//! Moves the leadership to a member that reaches more members than the leader does.
//!
//! If the link between the leader and one follower fails, the leader keeps its quorum and the other members refuse an election.
//! That follower would serve nothing, although it can talk with a majority. The same holds if only the follower's connection
//! fails, as when a path drops the full-sized packets of a forwarded write. So a link counts only if it works both ways.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use keystead_proto::peer::Ping;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::timeout;

use crate::config::Config;
use crate::leading::transfer::LeadershipTransfer;
use crate::peers::Peers;
use crate::raft_handle::Raft;

/// A voter must reach more members in this many checks in a row, two for each election timeout. The leader notices a failed member
/// first, because followers ping it only once in an election timeout.
const CHECKS: u32 = 5;

/// Looks for a better leader while this member leads.
pub(crate) struct LeaderPlacement {
    raft: Raft,
    peers: Peers,
    transfer: LeadershipTransfer,
    interval: Duration,
}

impl LeaderPlacement {
    pub(crate) fn new(raft: Raft, peers: Peers, config: &Config) -> Self {
        Self {
            transfer: LeadershipTransfer::new(raft.clone(), config),
            raft,
            peers,
            interval: config.election_timeout / 2,
        }
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(self) {
        let mut checks = 0;
        let cadence = self.peers.shared.member_state.cadence;
        loop {
            cadence.tick(self.interval).await;
            let better = self.better_leader().await;
            checks = if better.is_some() { checks + 1 } else { 0 };
            if let Some(better) = better.filter(|_| checks >= CHECKS) {
                let to = format!("{better:016x}");
                tracing::warn!(
                    to,
                    "another member can reach members that this leader cannot reach"
                );
                if let Err(reason) = self.transfer.to(better).await {
                    tracing::warn!(to, %reason, "could not transfer the leadership");
                }
                checks = 0;
            }
        }
    }

    /// The voter that reaches the most members, among those that reach all that this leader reaches and more. A
    /// leader that no member can call gives way to any voter that reaches another.
    async fn better_leader(&self) -> Option<u64> {
        let (me, membership) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let leads = metrics.state.is_leader();
            leads.then(|| (metrics.id, metrics.membership_config.clone()))?
        };
        let membership = membership.membership();
        let members: BTreeSet<u64> = membership.nodes().map(|(id, _)| *id).collect();
        let reach = |member: u64, connected: Vec<u64>| -> BTreeSet<u64> {
            let reached =
                both_ways(member, connected, &self.peers.shared.callees.lock()).into_iter();
            reached.filter(|id| members.contains(id)).collect()
        };
        let connected = self.peers.connected();
        if reach(me, connected.clone()) == members {
            return None;
        }
        let voters = membership.voter_ids();
        let others = voters.filter(|id| *id != me && connected.contains(id));
        let responses = join_all(others.map(|voter| self.fetch_connections(voter))).await;
        // The responses are newer than the periodic pings, whose reports may outlast a short outage.
        let own = reach(me, connected);
        let reaches = responses.into_iter().flatten();
        reaches
            .map(|(voter, connected)| (voter, reach(voter, connected)))
            .filter(|(_, reached)| {
                reached.len() > own.len() && (own.len() == 1 || reached.is_superset(&own))
            })
            .max_by_key(|(_, reached)| reached.len())
            .map(|(voter, _)| voter)
    }

    /// `None` also for a voter with a slow disk, which would hand the leadership back.
    async fn fetch_connections(&self, voter: u64) -> Option<(u64, Vec<u64>)> {
        let ping = self.peers.ping(voter, Ping::default());
        let pong = timeout(self.interval, ping).await.ok()??;
        let callees = &self.peers.shared.callees;
        callees.lock().insert(voter, pong.connected.clone());
        let is_slow = pong.disks.is_some_and(|disks| disks.slow);
        (!is_slow).then_some((voter, pong.connected))
    }
}

/// `member`, and those that it is connected to and that are not known to lack a connection to it.
fn both_ways(member: u64, mut connected: Vec<u64>, callees: &BTreeMap<u64, Vec<u64>>) -> Vec<u64> {
    // Early releases always report an empty list.
    connected.retain(|id| {
        callees
            .get(id)
            .is_none_or(|it| it.is_empty() || it.contains(&member))
    });
    connected.push(member);
    connected
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_cannot_call_back_is_not_reached() {
        let callees = BTreeMap::from([(2, vec![1, 3]), (3, vec![2]), (4, vec![])]);
        assert_eq!(both_ways(1, vec![2, 3, 4, 5], &callees), [2, 4, 5, 1]);
    }
}
