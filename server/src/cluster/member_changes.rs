//! Membership changes. The leader applies them one at a time, whichever member a client has asked.

use std::sync::Arc;

use keystead_raft::MemberChange;
use keystead_state::Refusal;
use tokio::sync::mpsc;

use super::change_queue::{Changed, QueuedChange};
use super::leader_request;
use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;

/// Applies queued changes until the last sender is dropped.
pub(crate) async fn apply_queued(
    member: Arc<LocalMember>,
    mut queue: mpsc::Receiver<QueuedChange>,
) {
    while let Some(QueuedChange { change, answer }) = queue.recv().await {
        let changed = member.consensus.change_members(&change).await;
        // The member that asked may have stopped waiting.
        answer.send(changed.map_err(GrpcStatus::from)).ok();
    }
}

/// Changes the membership, through the leader if that is another member. Returns the members after
/// the change.
///
/// # Errors
/// etcd's refusals, and errors after which the change may have been made.
pub(crate) async fn change(member: &LocalMember, change: MemberChange) -> Changed {
    match member.consensus.change_members(&change).await {
        Err(Refusal::NotLeader) => {
            let timeout = member.config.request_timeout();
            leader_request::change(&member.consensus, change, timeout).await
        }
        changed => Ok(changed?),
    }
}
