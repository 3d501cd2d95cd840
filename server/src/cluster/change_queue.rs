//! Queues the membership changes that other members forward, for the task that applies them.

use keystead_proto::etcdserverpb::Member;
use keystead_raft::MemberChange;
use keystead_state::Refusal;
use tokio::sync::{mpsc, oneshot};

use crate::error::GrpcStatus;

/// The most changes of other members that may wait in the queue.
const MAX_QUEUED: usize = 16;

pub(crate) type Changed = Result<Vec<Member>, GrpcStatus>;

/// Queues changes that other members forward to this one.
#[derive(Clone)]
pub(crate) struct ChangeQueue(mpsc::Sender<QueuedChange>);

/// A change that another member has forwarded.
pub(crate) struct QueuedChange {
    pub(crate) change: MemberChange,
    pub(crate) response: oneshot::Sender<Changed>,
}

/// Creates the queue.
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
        let (response, responded) = oneshot::channel();
        let queued = QueuedChange { change, response };
        self.0
            .try_send(queued)
            .map_err(|_| Refusal::TooManyRequests)?;
        responded
            .await
            .unwrap_or_else(|_| Err(Refusal::Stopped.into()))
    }
}
