//! Carries requests that only the leader can serve, such as renewals, as plain bytes.

use std::time::Duration;

use bytes::Bytes;
use keystead_proto::peer::{peer_request, peer_response};
use keystead_state::Refusal;
use tokio::time::timeout;

use super::Consensus;
use crate::leading::leadership::Leader;
use crate::peers::batching::Urgency;

impl Consensus {
    /// Sends a request to the leader's [observer](crate::Observer::respond_to_request), and waits
    /// up to `max_wait` for the response.
    ///
    /// # Errors
    /// [`Refusal::NoLeader`]: no other member leads, or the leader did not respond or was replaced.
    /// It may have received the request.
    pub async fn call_leader(
        &self,
        request: Bytes,
        urgency: Urgency,
        max_wait: Duration,
    ) -> Result<Bytes, Refusal> {
        // openraft's metrics would wake the caller for each message from the leader.
        let mut leading = self.0.leading.clone();
        let known = leading.borrow().leader;
        let ((Some(leader), _) | (None, Leader::Other { id: leader, .. })) =
            (self.unsaved_leader(), known)
        else {
            return Err(Refusal::NoLeader);
        };
        let replaced = leading.wait_for(|now| match now.leader {
            same if same == known => false,
            Leader::Unknown => false,
            Leader::Me { .. } => true,
            Leader::Other { id, .. } => id != leader,
        });

        let connections = self.0.peers.connections(leader);
        let request = peer_request::Body::LeaderRequest(request);
        let call = connections.calls.call_as(urgency, request);
        tokio::select! {
            biased;
            response = timeout(max_wait, call) => match response {
                Ok(Ok(peer_response::Body::LeaderResponse(response))) => Ok(response),
                _ => Err(Refusal::NoLeader),
            },
            _ = replaced => Err(Refusal::NoLeader),
        }
    }
}
