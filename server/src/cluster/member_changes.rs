//! Membership changes. The leader applies them one at a time, whichever member a client has asked.

use std::sync::Arc;

use keystead_proto::etcdserverpb::Member;
use keystead_raft::MemberChange;
use keystead_state::Refusal;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

use super::change_queue::{Changed, QueuedChange};
use super::leader_request;
use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;

/// Applies queued changes until the last sender is dropped.
pub(crate) async fn apply_queued(
    member: Arc<LocalMember>,
    mut queue: mpsc::Receiver<QueuedChange>,
) {
    while let Some(QueuedChange { change, response }) = queue.recv().await {
        let changed = member.consensus.change_members(&change).await;
        // The member that asked may have stopped waiting.
        response.send(changed.map_err(GrpcStatus::from)).ok();
    }
}

/// Changes the membership, through the leader if that is another member. Returns the members after
/// the change.
///
/// # Errors
/// etcd's refusals, and errors after which the change may have been made.
pub(crate) async fn change(member: &LocalMember, change: MemberChange) -> Changed {
    match member.consensus.change_members(&change).await {
        Err(Refusal::NotLeader) => forward(member, &change).await,
        changed => Ok(changed?),
    }
}

/// A change can cost its own response: a removal closes the connections of the removed member, and
/// may replace the leader. Without a response, the committed membership shows the outcome.
async fn forward(member: &LocalMember, change: &MemberChange) -> Changed {
    if member.consensus.status().leader == 0 {
        return Err(Refusal::NoLeader.into());
    }
    let timeout = member.config.request_timeout();
    let deadline = Instant::now() + timeout;
    let before = member.reader.members();
    if let Some(changed) = leader_request::change(&member.consensus, change.clone(), timeout).await
    {
        return changed;
    }
    let after = timeout_at(deadline, committed_members(member)).await;
    let after = after.unwrap_or_else(|_| member.reader.members());
    match !is_in_effect(change, &before) && is_in_effect(change, &after) {
        true => Ok(after),
        false => Err(Refusal::Timeout.into()),
    }
}

/// Waits for a leader, and returns the applied members. A removed member never receives the entry
/// that removes it, but the others report the removal once they have applied it.
async fn committed_members(member: &LocalMember) -> Vec<Member> {
    let mut was_removed = member.was_removed.clone();
    let is_removed = tokio::select! {
        biased;
        Ok(_) = was_removed.wait_for(|removed| *removed) => true,
        _ = member.consensus.read_barrier() => false,
    };
    let mut members = member.reader.members();
    members.retain(|it| !(is_removed && it.id == member.headers.member_id()));
    members
}

fn is_in_effect(change: &MemberChange, members: &[Member]) -> bool {
    let find = |id: u64| members.iter().find(|it| it.id == id);
    match change {
        MemberChange::Add(added) => {
            find(added.id).is_some_and(|it| it.is_learner == added.is_learner)
        }
        MemberChange::Remove(id) => find(*id).is_none(),
        MemberChange::Promote(id) => find(*id).is_some_and(|it| !it.is_learner),
        MemberChange::Update { id, peer_urls } => {
            find(*id).is_some_and(|it| it.peer_urls == *peer_urls)
        }
    }
}
