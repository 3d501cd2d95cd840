//! The applied state and the vote with which a restored store begins, as if the new cluster had just
//! replicated that store.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use keystead_mvcc::{Read as _, Revision, Store};
use keystead_proto::etcdserverpb::Member;
use keystead_state::Format;

use crate::lost_terms::clock_term;
use crate::types::encoding::AppliedState;
use crate::types::member_info::{MemberInfo, Membership};
use crate::types::type_config::{LogId, NO_MEMBER, StoredMembership, Vote};

/// The applied state of a store that contains the log up to `position`, in a new cluster of these
/// members. Save it with the store. `position` must be at least 2, so that a member that starts
/// without the restored data does not count as equal.
pub fn first_applied_state(initial_members: &[Member], position: u64) -> Bytes {
    let voters = initial_members.iter().map(|member| member.id);
    let voters = vec![BTreeSet::from_iter(voters)];
    let nodes = initial_members
        .iter()
        .map(|member| (member.id, MemberInfo::of(member)));
    let membership = Membership::new(voters, BTreeMap::from_iter(nodes));
    let membership = membership.expect("every voter is a member");
    // No leader had term 0, so every election begins a later term.
    let last = LogId::new_term_index(0, position - 1);
    AppliedState::new(Some(last), StoredMembership::new(Some(last), membership))
        .encode(Format::FIRST)
}

/// The vote for a member that has none, if its `store` was restored with a revision bump. It raises
/// the term above those of the lost cluster.
///
/// Without a bump the term falls, as in etcd. Revisions are reused then, and the lower term may be
/// the only sign by which a watcher notices that.
pub(super) fn first_vote(applied_state: &AppliedState, store: &Store) -> Option<Vote> {
    applied_state.last.filter(|it| it.leader_id.term == 0)?;
    let last_row = store.row(Revision::new(store.current(), 0)).ok()??;
    let is_bump = last_row.payload.is_empty() && !last_row.tombstone;
    (is_bump && !failpoint!(RestartTerms)).then(|| Vote::new(clock_term(), NO_MEMBER))
}
