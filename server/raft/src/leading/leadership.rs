//! Follows the elections and publishes who leads.
//!
//! For observers, this member becomes the leader only after it has applied an entry of its own
//! term. Then everything that was acknowledged in earlier terms is applied too.

use std::sync::Arc;

use openraft::async_runtime::WatchReceiver as _;
use tokio::sync::watch;

use crate::callbacks::Observer;
use crate::member_state::MemberState;
use crate::raft_handle::Raft;

/// The leader, as far as this member knows. It may have failed in the meantime.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Leader {
    /// No leader is known for this term.
    #[default]
    Unknown,
    /// This member leads.
    Me {
        /// The term of the election.
        term: u64,
    },
    /// Another member leads.
    Other {
        /// The leader's id.
        id: u64,
        /// The term of the election.
        term: u64,
    },
}

/// The known leader, and the term of the last applied entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) leader: Leader,
    /// The term of the last applied entry. No entry of an earlier term can follow.
    pub(crate) applied_term: u64,
}

impl Leadership {
    /// The term, if this member leads in it and has applied everything from earlier terms.
    pub(crate) fn term(&self) -> Option<u64> {
        match self.leader {
            Leader::Me { term } if self.applied_term == term => Some(term),
            _ => None,
        }
    }
}

/// Runs until the core ends.
pub(crate) async fn follow(
    raft: Raft,
    me: u64,
    member_state: Arc<MemberState>,
    observer: Arc<dyn Observer>,
    leading: watch::Sender<Leadership>,
) {
    let mut metrics = raft.server_metrics();
    let mut votes = member_state.vote.subscribe();
    let mut faults = member_state.faults.subscribe();
    let mut known_term = 0;
    let mut known_membership = None;
    loop {
        let (term, now) = {
            let metrics = metrics.borrow_watched();
            let term = metrics.vote.leader_id.term;
            let membership = &metrics.membership_config;
            if *membership.log_id() < known_membership {
                member_state.take_back_membership(membership.membership());
            }
            known_membership = *membership.log_id();
            let leader = match metrics.current_leader {
                _ if member_state.is_leader(metrics.state, term) => Leader::Me { term },
                Some(id) if id != me => Leader::Other { id, term },
                // After a restart, a former leader still finds itself in its stored vote.
                _ => Leader::Unknown,
            };
            let applied_term = match member_state.cannot_apply() {
                false => member_state.applied_term(),
                // A single voter has the newest state that can be had, and serves reads from it.
                true if membership.membership().voter_ids().eq([me]) => term,
                // Any other must not act as the leader, for example on leases that it does not
                // know.
                true => 0,
            };
            (
                term,
                Leadership {
                    leader,
                    applied_term,
                },
            )
        };
        let before = *leading.borrow();
        if before.leader != now.leader {
            let found = u64::from(now.leader != Leader::Unknown);
            member_state.metrics.leader_changes.add(found);
            log_change(before.leader, now.leader);
        }
        if before.term() != now.term() || known_term != term {
            known_term = term;
            member_state.set_leading(now.term().is_some());
            observer.leader_changed(now.term().is_some(), term);
        }
        if before != now {
            leading.send_replace(now);
        }
        tokio::select! {
            changed = metrics.changed() => if changed.is_err() { return },
            () = member_state.term_applied.notified() => {}
            _ = votes.changed() => {}
            _ = faults.changed() => {}
        }
    }
}

fn log_change(before: Leader, now: Leader) {
    match (before, now) {
        (_, Leader::Me { term }) => tracing::info!(term, "this member was elected leader"),
        (_, Leader::Other { id, term }) => {
            tracing::info!(term, leader = format!("{id:016x}"), "following a leader");
        }
        (Leader::Me { term }, Leader::Unknown) => {
            tracing::warn!(term, "this member is no longer the leader")
        }
        (Leader::Other { id, term }, Leader::Unknown) => {
            tracing::warn!(term, leader = format!("{id:016x}"), "lost the leader");
        }
        (Leader::Unknown, Leader::Unknown) => {}
    }
}
