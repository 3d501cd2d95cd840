//! `--auto-promote`: a learner asks for its vote as soon as it has caught up.

use std::sync::Arc;
use std::time::Duration;

use keystead_raft::MemberChange;

use super::change_queue::Changed;
use super::member_changes;
use crate::member::local_member::LocalMember;

/// The pause between two attempts.
const RETRY: Duration = Duration::from_secs(1);
/// One of this many failed attempts is logged.
const ATTEMPTS_PER_WARNING: u64 = 30;

/// Returns when this member has a vote, or at once without the flag.
pub(crate) async fn run(member: Arc<LocalMember>) {
    let id = member.headers.member_id();
    let is_learner = || {
        let members = member.consensus.members();
        members.iter().any(|it| it.id == id && it.is_learner)
    };
    for attempt in 1_u64.. {
        if !member.config.auto_promote || !is_learner() {
            return;
        }
        match promote(&member, id).await {
            Ok(_) => {
                return tracing::info!(
                    "this learner has caught up and was promoted to a voting member"
                );
            }
            Err(status) if attempt.is_multiple_of(ATTEMPTS_PER_WARNING) => {
                tracing::warn!(error = %status.message, "this learner has not been promoted yet");
            }
            Err(_) => {}
        }
        tokio::time::sleep(RETRY).await;
    }
}

async fn promote(member: &LocalMember, id: u64) -> Changed {
    // The leader asks only for nine tenths of its log. After the barrier, this member has applied
    // all of it.
    member.consensus.read_barrier().await?;
    member_changes::change(member, MemberChange::Promote(id)).await
}
