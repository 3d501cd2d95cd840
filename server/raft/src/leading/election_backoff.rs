//! Keeps this member from starting an election while the last one may still succeed.
//!
//! An election needs three syncs in a row: of the candidate's vote, of the voter's, and of the
//! winner's result. openraft's timer has a fixed length and runs during them, so with slow disks or
//! links each election would end the previous one. After a vote, the timer is therefore off for a
//! time that grows with this member's sync and with each election that has failed. The first
//! election after a leader is never delayed, and neither is a failover or a transfer.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

use crate::disks::hung_after;
use crate::member_state::VoteState;
use crate::member_state::incarnation::random_id;
use crate::raft_handle::Raft;

/// The backoff doubles this often, to seven election timeouts: several times the longest round trip
/// of a live connection.
const DOUBLINGS: u32 = 3;

/// Runs until it is dropped.
pub(crate) async fn run(raft: Raft, mut votes: watch::Receiver<VoteState>, election: Duration) {
    let enable_timer = |on| {
        raft.runtime_config()
            .elect(on || failpoint!(RetryElectionEarly))
    };
    let mut failures = 0;
    loop {
        let vote = *votes.borrow_and_update();
        enable_timer(vote == VoteState::Decided);
        match vote {
            VoteState::Decided => failures = 0,
            VoteState::Saving => {}
            VoteState::Cast { sync } => {
                // Another member's sync may have to wait for one that is in progress.
                let syncs = 2 * sync.min(hung_after(election));
                let spread = syncs + election * ((1 << failures) - 1);
                let pause = syncs + spread.mul_f64(random_id() as f64 / u64::MAX as f64);
                failures = DOUBLINGS.min(failures + 1);
                if let Ok(Ok(())) = timeout(pause, votes.changed()).await {
                    continue;
                }
                enable_timer(true);
            }
        }
        if votes.changed().await.is_err() {
            return;
        }
    }
}
