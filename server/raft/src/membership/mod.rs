//! Membership changes. The leader checks each change and writes it as one log entry, which contains
//! all members. After the cluster was created, the membership changes in no other way.
//!
//! A membership is in force as soon as its entry is in the log. If the change adds a voter that is
//! not running yet, the entry may not be committed until it runs. The request therefore succeeds as
//! soon as a quorum of the previous voters has the entry on disk. That is safe: the next leader
//! needs the vote of one of them, by the old membership and by the new one, so it has the entry.

mod automatic;
mod rules;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::etcdserverpb::Member;
use keystead_state::{Reader, Refusal};
use keystead_storage::position_after;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::Precondition;
use openraft::{ChangeMembers, Instant as _, RaftMetrics, ServerState};
use tokio::sync::Mutex;

use crate::config::Config;
use crate::peers::Peers;
use crate::raft_handle::Raft;
use crate::types::member_info::{MemberInfo, published_members};
use crate::types::type_config::{Membership, Payload, StoredMembership, TypeConfig};
use rules::Facts;

pub use rules::MemberChange;

/// The pause before a change is tried again because an earlier one is still in progress.
const RETRY: Duration = Duration::from_millis(10);

/// Lists and changes the members.
pub(crate) struct Members {
    raft: Raft,
    reader: Reader,
    peers: Peers,
    /// See [`Config::permanent_peer_urls`].
    permanent_peer_urls: Option<Vec<String>>,
    strict: bool,
    max_learners: usize,
    heartbeat: Duration,
    /// A member that did not respond for this long counts as unavailable.
    silence: Duration,
    deadline: Duration,
    /// Held during a change, because the next change must be checked against its result.
    turn: Mutex<()>,
}

/// Why a change was not written.
enum WriteError {
    /// An earlier change is still in progress.
    Retry,
    Refused(Refusal),
}

impl Members {
    pub(crate) fn new(raft: Raft, reader: Reader, peers: Peers, config: &Config) -> Self {
        Self {
            raft,
            reader,
            peers,
            permanent_peer_urls: config.permanent_peer_urls.clone(),
            strict: config.strict_reconfig_check,
            max_learners: config.max_learners,
            heartbeat: config.heartbeat,
            silence: config.election_timeout,
            deadline: config.proposal_deadline(),
            turn: Mutex::new(()),
        }
    }

    /// The members in the latest membership, with the names and client URLs that they published, as
    /// far as they are applied here.
    pub(crate) fn list(&self) -> Vec<Member> {
        let membership = self.metrics().membership_config;
        published_members(membership.membership(), &self.reader)
    }

    /// Makes a change and returns the new members.
    ///
    /// # Errors
    /// [`Refusal::NotLeader`] and the refusals in `rules`: nothing was changed.
    /// [`Refusal::Timeout`], [`Refusal::LeaderLost`] and [`Refusal::Stopped`]: the change may have
    /// been made, or may still be.
    pub(crate) async fn change(&self, change: &MemberChange) -> Result<Vec<Member>, Refusal> {
        let changing = async {
            let _turn = self.turn.lock().await;
            loop {
                let metrics = self.metrics();
                let before = metrics.membership_config.clone();
                self.check(change, &metrics)?;
                let held = self.on_quorum_of(before.clone());
                let written = tokio::select! {
                    written = self.write(change, &before) => written,
                    () = held => Ok(()),
                };
                match written {
                    Ok(()) => return Ok(self.list()),
                    Err(WriteError::Retry) => tokio::time::sleep(RETRY).await,
                    Err(WriteError::Refused(refusal)) => return Err(refusal),
                }
            }
        };
        let changed = tokio::time::timeout(self.deadline, changing).await;
        changed.unwrap_or(Err(Refusal::Timeout))
    }

    fn metrics(&self) -> RaftMetrics<TypeConfig> {
        self.raft.metrics().borrow_watched().clone()
    }

    fn check(
        &self,
        change: &MemberChange,
        metrics: &RaftMetrics<TypeConfig>,
    ) -> Result<(), Refusal> {
        let (ServerState::Leader, Some(heard), Some(progress)) =
            (metrics.state, &metrics.heartbeat, &metrics.replication)
        else {
            return Err(Refusal::NotLeader);
        };
        let facts = Facts {
            members: &published_members(metrics.membership_config.membership(), &self.reader),
            was_removed: &|id| self.reader.was_removed(id),
            connected_for: &|id| match heard.get(&id) {
                Some(Some(at)) if at.elapsed() < self.silence => self.peers.connected_for(id),
                _ => None,
            },
            entries: &|id| match progress.get(&id) {
                Some(Some(last)) => position_after(last.index),
                _ => 0,
            },
            grade: &|id| {
                self.peers
                    .shared
                    .member_state
                    .table
                    .lock()
                    .condition(id)
                    .grade()
            },
            leader: metrics.id,
            strict: self.strict,
            max_learners: self.max_learners,
        };
        rules::check(change, &facts)
    }

    /// Writes the entry, if `before` is still in force. Returns when it was applied.
    async fn write(
        &self,
        change: &MemberChange,
        before: &StoredMembership,
    ) -> Result<(), WriteError> {
        let unchanged = [Precondition::LastMembershipLogId {
            last_membership_log_id: *before.log_id(),
        }];
        let written = match after(change, before.membership()).map_err(WriteError::Refused)? {
            After::Members(membership) => {
                let append = self
                    .raft
                    .append_membership(membership, Payload::Blank, unchanged);
                append.await
            }
            After::Updated(id, node) => {
                let nodes = ChangeMembers::SetNodes(BTreeMap::from([(id, node)]));
                self.raft.change_membership_if(nodes, true, unchanged).await
            }
        };
        written.map(drop).map_err(write_error)
    }

    /// Waits until a quorum of the previous voters has the change on disk but a quorum of the new
    /// voters does not. If the new voters have it too, it will be applied soon, and `write`
    /// returns.
    fn on_quorum_of(&self, before: Arc<StoredMembership>) -> impl Future<Output = ()> {
        let mut metrics = self.raft.metrics();
        let grace = 2 * self.heartbeat;
        async move {
            while !is_on_quorum(&metrics.borrow_watched(), &before) {
                if metrics.changed().await.is_err() {
                    // The core has ended. `write` returns the error.
                    std::future::pending::<()>().await;
                }
            }
            // Gives the new voters time to respond.
            tokio::time::sleep(grace).await;
        }
    }
}

fn is_on_quorum(metrics: &RaftMetrics<TypeConfig>, before: &StoredMembership) -> bool {
    let (Some(progress), after) = (&metrics.replication, &metrics.membership_config) else {
        return false;
    };
    let has = |voter: &u64| {
        let matched = progress.get(voter);
        matched.is_some_and(|matched| matched >= after.log_id())
    };
    let by_quorum = |membership: &Membership| {
        let voters = membership.voter_ids();
        voters.filter(has).count() > membership.voter_ids().count() / 2
    };
    after.log_id() > before.log_id()
        && by_quorum(before.membership())
        && !by_quorum(after.membership())
}

/// The result of a change.
enum After {
    Members(Membership),
    /// The same members, with new peer URLs for one of them.
    Updated(u64, MemberInfo),
}

fn after(change: &MemberChange, before: &Membership) -> Result<After, Refusal> {
    let mut voters: BTreeSet<u64> = before.voter_ids().collect();
    let nodes = before.nodes().map(|(id, node)| (*id, node.clone()));
    let mut nodes: BTreeMap<u64, MemberInfo> = nodes.collect();
    match change {
        MemberChange::Add(member) => {
            nodes.insert(member.id, MemberInfo::of(member));
            if !member.is_learner {
                voters.insert(member.id);
            }
        }
        MemberChange::Remove(id) => {
            nodes.remove(id);
            voters.remove(id);
        }
        MemberChange::Promote(id) => {
            voters.insert(*id);
        }
        MemberChange::Update { id, peer_urls } => {
            let mut node = nodes.remove(id).unwrap_or_default();
            node.peer_urls = peer_urls.as_slice().into();
            return Ok(After::Updated(*id, node));
        }
    }
    // Without the strict check, a request may remove the last voter.
    if voters.is_empty() {
        return Err(Refusal::NotEnoughStarted);
    }
    assert!(
        (&voters ^ &before.voter_ids().collect()).len() <= 1,
        "an entry changes more than one vote"
    );
    let membership = Membership::new(vec![voters], nodes);
    membership
        .map(After::Members)
        .map_err(|_| Refusal::NotEnoughStarted)
}

fn write_error(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> WriteError {
    use ChangeMembershipError::{InProgress, UncommittedLeaderLog};
    WriteError::Refused(match error {
        RaftError::Fatal(_) => Refusal::Stopped,
        RaftError::APIError(error) => match error {
            ClientWriteError::ForwardToLeader(_) => Refusal::NotLeader,
            ClientWriteError::LogEntryDiscarded(_) => Refusal::LeaderLost,
            ClientWriteError::PreconditionFailed(_)
            | ClientWriteError::ChangeMembershipError(InProgress(_) | UncommittedLeaderLog(_)) => {
                return WriteError::Retry;
            }
            ClientWriteError::ChangeMembershipError(other) => {
                tracing::error!(error = %other, "openraft refused a membership change for an unexpected reason");
                Refusal::Unhealthy
            }
        },
    })
}
