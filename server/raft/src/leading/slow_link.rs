//! Makes a leader that cannot commit step aside, if the other voters could commit without it.
//!
//! A link that is very slow, or drops full-sized packets, still carries heartbeats, so no follower starts an election.
//! If no further entry has reached a quorum for a while, the leader asks its successor to send as many bytes to the
//! other voters. Only if a quorum gets them several times faster does the successor campaign. So the leader stays if all
//! links are equally slow, or if the voters' disks are the cause.
//!
//! This is no ordinary transfer, for which the successor would need the very entries that do not arrive. They are
//! discarded, and their clients get a timeout.

use std::time::Duration;

use futures::future::join_all;
use keystead_proto::peer::{LinkProbe, Ping, peer_request};
use keystead_storage::Position;
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use openraft::{LogIdOptionExt as _, LogIndexOptionExt as _, RaftLogReader as _, RaftMetrics};
use tokio::time::timeout;

use crate::log_storage::LogReader;
use crate::peers::{Peers, translate};
use crate::raft_handle::Raft;
use crate::types::encoding;
use crate::types::member_info::is_quorum;
use crate::types::type_config::{LogId, TypeConfig, Vote};

/// The first comparison follows this many election timeouts without progress. The time to the next one doubles, up to
/// the second number, because a probe takes bandwidth from the entries.
const FIRST_COMPARISON: u32 = 2;
const LONGEST_PAUSE: u32 = 32;
/// The other voters must be this many times faster.
const FASTER: u32 = 4;

/// Watches the progress of replication while this member leads.
pub(crate) struct LinkComparison {
    pub(crate) raft: Raft,
    pub(crate) peers: Peers,
    pub(crate) log: LogReader,
}

/// The point at which a leader waits for a quorum.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Frontier {
    vote: Vote,
    /// The number of entries that a quorum has. The leader has more.
    position: Position,
}

impl LinkComparison {
    /// Runs until it is dropped.
    pub(crate) async fn run(self) {
        let election = self.peers.shared.timing.election;
        // Time is counted in samples, so it does not pass while this process is frozen.
        let (mut last, mut samples, mut due) = (None, 0, FIRST_COMPARISON);
        loop {
            self.peers.shared.member_state.cadence.tick(election).await;
            let now = self.frontier();
            let before = std::mem::replace(&mut last, now);
            let Some(frontier) = now.filter(|_| now == before) else {
                (samples, due) = (0, FIRST_COMPARISON);
                continue;
            };
            samples += 1;
            if samples < due || failpoint!(LeadWithoutCommits) {
                continue;
            }
            let waited = samples.min(LONGEST_PAUSE);
            due += waited;
            if let Some(successor) = self.successor(frontier, waited * election / FASTER).await
                && self.frontier() == now
            {
                self.step_aside(frontier.vote, successor).await;
            }
        }
    }

    fn frontier(&self) -> Option<Frontier> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut positions = Vec::from_iter(positions(&metrics).map(|(_, position)| position));
        positions.sort_unstable();
        let position = positions[positions.len().checked_sub(1)? / 2];
        let vote = metrics.vote;
        (position < metrics.last_log_index.next_index()).then_some(Frontier { vote, position })
    }

    /// The voter that can replicate the next message to a quorum within `limit`, without this member.
    async fn successor(&self, frontier: Frontier, limit: Duration) -> Option<u64> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let voters = metrics.membership_config.membership().get_joint_config();
        // A quorum of these voters includes one that has all committed entries. So they are not merely catching up.
        let waiting =
            positions(&metrics).filter(|(id, at)| *id != metrics.id && *at <= frontier.position);
        let asked = Vec::from_iter(waiting.map(|(id, _)| self.last_log_id_of(id, limit)));
        let mut able = Vec::from_iter(join_all(asked).await.into_iter().flatten());
        able.sort_unstable();
        let mut members = Vec::from_iter(able.iter().map(|(_, id)| *id));
        if !is_quorum(voters, &members) {
            return None;
        }

        // The others vote only for the longest log. An earlier release reports none, and cannot probe.
        let (last, successor) = (able.last()?.0?, members.pop()?);
        let probe = Some(LinkProbe {
            members,
            bytes: self
                .message_bytes(last.index + 1, metrics.last_log_index?)
                .await?,
            limit_ms: limit.as_millis() as u64,
        });
        let ping = Ping {
            probe,
            ..Ping::default()
        };
        let mut reached = self.peers.ping(successor, ping).await?.reached;
        reached.push(successor);
        (is_quorum(voters, &reached) || failpoint!(StepAsideForSlowLinks)).then_some(successor)
    }

    /// The end of a voter's log, with its id. `None` unless it responds, and its disks need less than `limit`.
    async fn last_log_id_of(&self, voter: u64, limit: Duration) -> Option<(Option<LogId>, u64)> {
        let ping = self.peers.ping(voter, Ping::default());
        let pong = timeout(FASTER * limit, ping).await.ok()??;
        let disks = pong.disks?;
        let is_fast = !disks.slow && Duration::from_millis(disks.log_ms) < limit;
        is_fast.then(|| (pong.last.map(translate::parse_log_id), voter))
    }

    /// The size of the message that begins with the entry `first`. `None` if the log does not have it.
    async fn message_bytes(&self, first: u64, last: u64) -> Option<u64> {
        let end = first.max(last + 1);
        let entries = self
            .log
            .clone()
            .limited_get_log_entries(first, end)
            .await
            .ok()?;
        let sizes = entries
            .iter()
            .map(|it| encoding::payload_bytes(&it.payload) as u64);
        sizes.reduce(u64::saturating_add)
    }

    async fn step_aside(&self, vote: Vote, successor: u64) {
        tracing::warn!(
            to = format!("{successor:016x}"),
            "giving up the leadership, because entries do not reach a quorum and the other members' links are faster; check the bandwidth and MTU of this member's network"
        );
        let transfer =
            translate::transfer_request(&TransferLeaderRequest::new(vote, successor, None));
        let connections = self.peers.connections(successor);
        // After a failure, the next comparison tries again.
        connections
            .calls
            .call(peer_request::Body::TransferLeader(transfer))
            .await
            .ok();
    }
}

/// Each voter with the number of entries that it has acknowledged. Empty unless this member leads.
fn positions(metrics: &RaftMetrics<TypeConfig>) -> impl Iterator<Item = (u64, Position)> {
    let voters = metrics.membership_config.membership().voter_ids();
    voters.filter_map(|id| Some((id, metrics.replication.as_ref()?.get(&id)?.next_index())))
}
