//! Raises the Raft term, for a cluster that takes over the clients of another one.

use std::time::Duration;

use keystead_state::Refusal;
use openraft::raft::VoteRequest;
use tokio::time::{sleep, timeout};

use super::Consensus;
use crate::types::type_config::{LogId, NO_MEMBER, Vote};

/// How many election timeouts the cluster gets to elect a leader in the new term.
const ELECTIONS: u32 = 20;
/// How often to check for that leader.
const INTERVAL: Duration = Duration::from_millis(10);

impl Consensus {
    /// Makes the cluster elect a leader in a term above `term`, and waits for it. The cluster has
    /// no leader meanwhile.
    ///
    /// # Errors
    /// [`Refusal::Timeout`]: the term may still rise. [`Refusal::Stopped`].
    pub async fn raise_term(&self, term: u64) -> Result<(), Refusal> {
        // openraft has no call for this, so the member votes in that term for a candidate that does
        // not exist.
        let last = LogId::new_term_index(term, self.status().last_log_index);
        let mut request = VoteRequest::new(Vote::new(term, NO_MEMBER), Some(last));
        let raft = &self.0.raft;
        let own_vote = raft.with_raft_state(|state| *state.vote_ref()).await;
        // Without this, a member that has a leader refuses to vote.
        request.leadership_transfer_from = Some(own_vote.map_err(|_| Refusal::Stopped)?);
        let response = raft.vote(request).await.map_err(|_| Refusal::Stopped)?;
        if response.vote_granted {
            let campaign = raft.trigger().elect(false).await;
            campaign.map_err(|_| Refusal::Stopped)?;
        }
        let elected = async {
            loop {
                let status = self.status();
                if status.term >= term && status.leader != 0 && self.read_barrier().await.is_ok() {
                    return;
                }
                sleep(INTERVAL).await;
            }
        };
        let elected = timeout(ELECTIONS * self.0.election_timeout, elected).await;
        elected.map_err(|_| Refusal::Timeout)
    }
}
