//! A member's name and peer URLs, as stored in the log with each membership. A member that has the
//! log entry can reach all others before it applies anything.

use std::collections::BTreeSet;
use std::sync::Arc;

use keystead_proto::etcdserverpb::Member;
use keystead_state::Reader;

/// The voters and learners of a cluster.
pub(crate) type Membership = openraft::Membership<u64, MemberInfo>;

/// The facts about a member that its membership entry stores. They are shared, because a follower's
/// openraft clones those of the leader several times for each message.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MemberInfo {
    /// The name that was given when the member was added, or empty. The member publishes its own
    /// name later.
    pub(crate) name: Arc<str>,
    /// The URLs at which other members reach it.
    pub(crate) peer_urls: Arc<[String]>,
}

impl MemberInfo {
    /// Takes the facts from etcd's member record.
    pub(crate) fn of(member: &Member) -> Self {
        Self {
            name: member.name.as_str().into(),
            peer_urls: member.peer_urls.as_slice().into(),
        }
    }

    /// Creates etcd's member record from the facts. The client URLs are not known here.
    pub(crate) fn record(&self, id: u64, is_learner: bool) -> Member {
        Member {
            id,
            name: self.name.to_string(),
            peer_urls: self.peer_urls.to_vec(),
            client_urls: Vec::new(),
            is_learner,
        }
    }
}

/// etcd's records of all members, sorted by id. A member without a vote is a learner.
pub(crate) fn members_of(membership: &Membership) -> Vec<Member> {
    let voters: BTreeSet<u64> = membership.voter_ids().collect();
    let nodes = membership.nodes();
    nodes
        .map(|(id, node)| node.record(*id, !voters.contains(id)))
        .collect()
}

/// Like [`members_of`], with the names and client URLs that the members published, as far as they
/// are applied here.
pub(crate) fn published_members(membership: &Membership, reader: &Reader) -> Vec<Member> {
    let known = reader.members();
    let mut members = members_of(membership);
    for member in &mut members {
        if let Some(known) = known.iter().find(|known| known.id == member.id) {
            member.name.clone_from(&known.name);
            member.client_urls.clone_from(&known.client_urls);
        }
    }
    members
}

/// Whether `members` contain a majority of each set of voters. There are two sets during a
/// membership change.
pub(crate) fn is_quorum(voters: &[BTreeSet<u64>], members: &[u64]) -> bool {
    voters.iter().all(|voters| {
        let votes = voters.iter().filter(|voter| members.contains(voter));
        2 * votes.count() > voters.len()
    })
}
