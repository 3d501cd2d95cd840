//! How members confirm a leader's vote, and how a leader responds to read index requests.

use std::time::{Duration, Instant};

use keystead_proto::peer::{ReadIndex, peer_request, peer_response};
use keystead_state::Refusal;
use keystead_storage::position_after;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use super::cluster::Cluster;
use super::{TIMEOUT, eventually, put};
use crate::Config;
use crate::peers::translate;
use crate::types::type_config::Vote;

/// Three members. The leader may change during a test.
struct Three {
    cluster: Cluster,
    runtime: Runtime,
}

impl Three {
    fn start() -> Self {
        Self::with(|_| {})
    }

    fn with(adjust: fn(&mut Config)) -> Self {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        Self {
            cluster: Cluster::started_with(3, adjust),
            runtime: runtime.enable_all().build().unwrap(),
        }
    }

    fn vote(&self, member: usize) -> Vote {
        let raft = &self.cluster.member(member).0.raft;
        let vote = raft.with_raft_state(|state| *state.vote_ref());
        self.runtime.block_on(vote).unwrap()
    }

    /// Returns `None` if no response came.
    fn call(
        &self,
        from: usize,
        to: usize,
        body: peer_request::Body,
    ) -> Option<peer_response::Body> {
        let peers = &self.cluster.member(from).0.peers;
        let connections = peers.connections(Cluster::id(to));
        self.runtime.block_on(connections.calls.call(body)).ok()
    }

    /// Whether `follower` confirms this vote to `leader`.
    fn backs(&self, leader: usize, follower: usize, vote: &Vote) -> bool {
        let request = peer_request::Body::ConfirmVote(translate::vote(vote));
        let response = self.call(leader, follower, request);
        matches!(response, Some(peer_response::Body::VoteConfirmed(_)))
    }
}

#[test]
fn a_member_with_another_vote_does_not_confirm_a_leader() {
    let three = Three::start();
    eventually("a follower that backs its leader", || {
        let (leader, follower) = (three.cluster.leader(), three.cluster.follower());
        three.backs(leader, follower, &three.vote(leader))
    });
    let (leader, follower) = (three.cluster.leader(), three.cluster.follower());
    let term = three.vote(leader).leader_id.term;
    // A leader of an earlier term, another leader of the same term, a leader of a later term, and a
    // candidate that was not elected.
    for other in [
        Vote::new_committed(term - 1, Cluster::id(leader)),
        Vote::new_committed(term, Cluster::id(follower)),
        Vote::new_committed(term + 1000, Cluster::id(leader)),
        Vote::new(term, Cluster::id(leader)),
    ] {
        assert!(!three.backs(leader, follower, &other), "{other:?}");
    }
}

#[test]
fn a_leader_responds_to_read_index_requests_with_any_vote() {
    let three = Three::start();
    for round in ["1", "2", "3"] {
        let writer = three.cluster.leader();
        three.cluster.write(writer, &put("k", round));
        let written = three.cluster.member(writer).status().applied_index;
        for has_vote in [false, true] {
            for is_leaders in [false, true] {
                eventually("an answer", || {
                    let (leader, follower) = (three.cluster.leader(), three.cluster.follower());
                    let vote = match is_leaders {
                        true => three.vote(leader),
                        false => Vote::new_committed(0, 0),
                    };
                    let vote = has_vote.then(|| translate::vote(&vote));
                    let request = peer_request::Body::ReadIndex(ReadIndex { vote });
                    let position = match three.call(follower, leader, request) {
                        Some(peer_response::Body::ReadIndex(position)) => position,
                        _ => return false,
                    };
                    assert!(position >= position_after(written), "{position}, {written}");
                    true
                });
            }
        }
    }
}

#[test]
fn a_leader_without_a_quorum_refuses_its_reads_after_the_deadline() {
    const ELECTION: Duration = Duration::from_millis(500);
    let mut three = Three::with(|config| {
        config.election_timeout = ELECTION;
        config.heartbeat = ELECTION / 10;
    });
    let leader = three.cluster.leader();
    (0..3)
        .filter(|member| *member != leader)
        .for_each(|member| three.cluster.kill(member));
    let (began, deadline) = (Instant::now(), Duration::from_secs(5) + 2 * ELECTION);
    let reading = async {
        let barrier = three.cluster.member(leader).read_barrier();
        timeout(deadline + TIMEOUT, barrier).await
    };
    assert_eq!(three.runtime.block_on(reading), Ok(Err(Refusal::Timeout)));
    assert!(began.elapsed() > deadline);
}
