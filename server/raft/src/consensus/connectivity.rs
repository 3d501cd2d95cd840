//! Whether a member that has just started can talk with all members that are running.
//!
//! In a rolling update, each member returns with a new address, which DNS reports late. Two such
//! members cannot reach each other, and would lose the quorum when the third one stops. So the
//! second one is not ready until they can.

use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::join_all;
use keystead_proto::peer::Ping;
use tokio::time::{Instant, sleep, timeout};

use super::Consensus;
use crate::raft_handle::member_ids;

/// After this many election timeouts, a missing connection is a lasting fault, with which the
/// member can still serve.
const WAIT_TIMEOUTS: u32 = 60;

pub(super) struct Connectivity {
    started: Instant,
    /// Set for good, so that another member's restart does not make this one unready.
    was_complete: AtomicBool,
}

impl Connectivity {
    pub(super) fn new() -> Self {
        Self {
            started: Instant::now(),
            was_complete: AtomicBool::new(false),
        }
    }
}

impl Consensus {
    /// The members that others reach and this one does not. Always empty once there were none while
    /// the cluster had a leader, and after 60 election timeouts.
    pub async fn unreached_since_start(&self) -> Vec<u64> {
        let (state, election) = (&self.0.connectivity, self.0.election_timeout);
        if state.was_complete.load(Ordering::Relaxed)
            || state.started.elapsed() > WAIT_TIMEOUTS * election
        {
            return Vec::new();
        }
        let mut unreached = self.unreached().await;
        if !unreached.is_empty() {
            // A member that has just started too may be in the backoff of a failed dial.
            sleep(election / 3).await;
            unreached = self.unreached().await;
        }
        if unreached.is_empty() && self.status().leader != 0 {
            state.was_complete.store(true, Ordering::Relaxed);
        }
        unreached
    }

    async fn unreached(&self) -> Vec<u64> {
        let (peers, limit) = (&self.0.peers, self.0.election_timeout / 4);
        let mut others = member_ids(&self.0.raft);
        others.retain(|id| *id != self.0.identity.member_id);
        let pings = others
            .iter()
            .map(|id| timeout(limit, peers.ping(*id, Ping::default())));
        let pongs = join_all(Vec::from_iter(pings))
            .await
            .into_iter()
            .flatten()
            .flatten();
        let running = Vec::from_iter(pongs.flat_map(|pong| pong.connected));
        others.retain(|id| running.contains(id) && peers.connected_for(*id).is_none());
        others
    }
}
