//! Membership changes. The leader applies them one at a time, whichever member a client has asked.

use std::sync::Arc;

use keystead_proto::etcdserverpb::Member;
use keystead_raft::MemberChange;
use keystead_state::Refusal;
use tokio::sync::{mpsc, oneshot};

use crate::error::GrpcStatus;
use crate::leader_request;
use crate::local_member::LocalMember;

/// The most changes of other members that may wait in the queue.
const MAX_QUEUED: usize = 16;

type Changed = Result<Vec<Member>, GrpcStatus>;

/// Queues changes that other members forward to this one.
#[derive(Clone)]
pub(crate) struct ChangeQueue(mpsc::Sender<QueuedChange>);

/// A change that another member has forwarded.
pub(crate) struct QueuedChange {
    change: MemberChange,
    answer: oneshot::Sender<Changed>,
}

/// Creates the queue. [`apply_queued`] takes the receiver.
pub(crate) fn channel() -> (ChangeQueue, mpsc::Receiver<QueuedChange>) {
    let (sender, receiver) = mpsc::channel(MAX_QUEUED);
    (ChangeQueue(sender), receiver)
}

impl ChangeQueue {
    /// Makes this member apply a change, if it leads.
    ///
    /// # Errors
    /// The reason for the refusal, or an error after which the change may have been made.
    pub(crate) async fn submit(&self, change: MemberChange) -> Changed {
        let (answer, answered) = oneshot::channel();
        let queued = QueuedChange { change, answer };
        self.0
            .try_send(queued)
            .map_err(|_| Refusal::TooManyRequests)?;
        answered
            .await
            .unwrap_or_else(|_| Err(Refusal::Stopped.into()))
    }
}

/// Applies queued changes until the last [`ChangeQueue`] is dropped.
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
