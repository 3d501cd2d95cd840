//! The types with which this crate uses openraft, and short names for them.
//!
//! Leader ids are openraft's standard ones: a term has one leader, so (term, index) identifies a
//! log entry. These types are private to the crate.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use keystead_state::Outcome;
use openraft::RaftTypeConfig;
use openraft::raft::responder::Responder;
use openraft::vote::RaftLeaderId;

use crate::types::member_info::MemberInfo;
pub(crate) use crate::types::member_info::Membership;
use crate::types::runtime::CoreRuntime;

/// No member has this id. A vote for it only raises the term.
pub(crate) const NO_MEMBER: u64 = 0;

/// Keystead's configuration of openraft's types.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TypeConfig;

type LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>;
type CommittedLeaderId = <LeaderId as RaftLeaderId>::Committed;

impl RaftTypeConfig for TypeConfig {
    type D = Proposal;
    type R = Vec<Outcome>;
    type NodeId = u64;
    /// Stored with each membership entry. When the entry is applied, it becomes the member's record
    /// in the replicated state.
    type Node = MemberInfo;
    type Term = u64;
    type LeaderId = LeaderId;
    type Vote = openraft::impls::Vote<LeaderId>;
    type Membership = openraft::Membership<u64, MemberInfo>;
    type MembershipEdit = openraft::ChangeMembers<u64, MemberInfo>;
    type Payload = openraft::EntryPayload<Proposal, Self::Membership>;
    type Entry = openraft::impls::Entry<CommittedLeaderId, Self::Payload>;
    type AsyncRuntime = CoreRuntime;
    type Responder<T: Send + 'static> = Callback<T>;
    type Batch<T: Send + 'static> = openraft::impls::InlineBatch<T>;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

pub(crate) type LogId = openraft::type_config::alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = openraft::type_config::alias::VoteOf<TypeConfig>;
pub(crate) type Entry = openraft::type_config::alias::EntryOf<TypeConfig>;
pub(crate) type Payload = openraft::type_config::alias::PayloadOf<TypeConfig>;
pub(crate) type StoredMembership = openraft::type_config::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotOf<D> = openraft::type_config::alias::SnapshotOf<TypeConfig, D>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;

/// Travels with an entry to the log. When the last clone is dropped, the entry is on disk or was
/// refused, and the next entry may be proposed.
pub(crate) type InFlightPermit = Arc<dyn Send + Sync>;

/// The payload of a normal log entry: its encoded bytes (see `encoding::command`). On the member
/// that proposed it, it also holds the permit that delays the next proposal until this one is on
/// disk or committed.
#[derive(Clone)]
pub(crate) struct Proposal {
    pub(crate) stored: Bytes,
    pub(crate) permit: Option<InFlightPermit>,
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "proposal of {} bytes", self.stored.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Called on the core thread when an entry was applied or rejected. It replaces a channel.
pub(crate) struct Callback<T>(Box<dyn FnOnce(T) + Send>);

impl<T> Callback<T> {
    pub(crate) fn new(call: impl FnOnce(T) + Send + 'static) -> Self {
        Self(Box::new(call))
    }
}

impl<T: Send + 'static> Responder<TypeConfig, T> for Callback<T> {
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}
