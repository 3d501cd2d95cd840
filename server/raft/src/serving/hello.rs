//! The listener's half of the handshake: whether to accept a member's connection, and the response
//! to an inquiry.

use keystead_proto::etcdserverpb::Member;
use keystead_proto::peer::{ConnectionPurpose, Hello, LogId, MemberList, Welcome};
use keystead_state::Format;
use prost::Message as _;

use super::PeerServer;
use crate::peers::handshake::{OTHER_CLUSTER, OTHER_MEMBER, refusal, welcome};
use crate::peers::histories::Conflict;

impl PeerServer {
    /// Decides whether to accept a connection. Resolve the conflict after the response was sent,
    /// because it may stop this member.
    pub(super) async fn respond_to_hello(&self, hello: &Hello) -> (Welcome, Option<Conflict>) {
        let (response, conflict) = match refusal(hello, self.shared.me) {
            Some(refusal) => self.refuse(hello, refusal),
            None if hello.purpose() == ConnectionPurpose::Inquiry => {
                (self.member_list(hello).await, None)
            }
            None => self.meet(hello).await,
        };
        if !response.refusal.is_empty() {
            let peer = format!("{:016x}", hello.from);
            // Start scripts search for etcd's text to learn that the member was replaced.
            let message = match response.refusal.starts_with(OTHER_MEMBER) {
                true => "ignored streaming request; ID mismatch",
                false => "refused a connection from a peer",
            };
            tracing::warn!(peer, refusal = response.refusal, "{message}");
        }
        (response, conflict)
    }

    fn refuse(&self, hello: &Hello, refusal: String) -> (Welcome, Option<Conflict>) {
        let histories = &self.shared.histories;
        let is_listed_there =
            refusal.starts_with(OTHER_CLUSTER) && hello.to == self.shared.me.member_id;
        let theirs = hello.claim.filter(|_| is_listed_there);
        let response = Welcome {
            claim: theirs.map(|_| histories.claim(hello.from)),
            ..welcome(Some(refusal))
        };
        (
            response,
            theirs.map(|it| histories.meet_other_cluster(hello.from, it)),
        )
    }

    async fn meet(&self, hello: &Hello) -> (Welcome, Option<Conflict>) {
        let (agreement, histories) = (&self.shared.agreement, &self.shared.histories);
        let removed = self.context.reader.was_removed(hello.from);
        let conflict = match hello.purpose() {
            // A request for a hash has no claim, and is no Raft message.
            ConnectionPurpose::Hash => None,
            _ if removed => histories.check_removal(hello.from, hello.claim).err(),
            _ => histories.meet(hello.from, hello.claim).await.err(),
        };
        // A release before 0.2.0 obeys a removal without comparing the histories.
        let has_own_leader = conflict.is_some() && hello.claim.is_some_and(|it| it.has_leader);
        let met = match conflict {
            Some(_) => Err(Conflict::REFUSAL.to_owned()),
            None => agreement.meet(hello.from, Format::numbered(hello.newest_format)),
        };
        let response = Welcome {
            removed: removed && !has_own_leader,
            cluster_format: agreement.in_use().number(),
            seen: self.shared.older_copy_check.seen(hello.from),
            claim: Some(histories.claim(hello.from)),
            ..welcome(met.err())
        };
        (response, conflict)
    }

    /// The member list for a caller outside the cluster. It comes from the log, not from the
    /// applied state: the entry that adds a member may be committed only when that member runs, and
    /// it asks for the list before it starts.
    async fn member_list(&self, hello: &Hello) -> Welcome {
        let (shared, members) = (&self.shared, &self.context.members);
        let admission = match Member::decode(hello.join.clone()) {
            Ok(candidate) if candidate.id != 0 => members.admit(candidate).await,
            _ => None,
        };
        let listed = members.list().into_iter();
        let last = self.context.log.wal().last();
        let member_list = MemberList {
            cluster_id: shared.me.cluster_id,
            format: shared.agreement.in_use().number(),
            members: listed.map(|it| it.encode_to_vec().into()).collect(),
            member_id: shared.me.member_id,
            process: shared.process,
            has_leader: shared.member_state.has_leader(shared.timing.election),
            last: last.map(|it| LogId {
                term: it.term,
                index: it.index,
            }),
            admitted: admission.clone().and_then(Result::ok).unwrap_or(0),
            not_admitted: admission.and_then(Result::err).unwrap_or_default(),
        };
        Welcome {
            member_list: Some(member_list),
            ..welcome(None)
        }
    }
}
