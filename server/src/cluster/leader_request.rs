//! Requests that only the leader can serve: lease renewals, remaining lease times and membership
//! changes. A member that does not lead forwards them for its clients. It also exchanges its auth
//! tokens with the leader.
//!
//! This file encodes and handles the requests. Consensus carries them as plain bytes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::Member;
use keystead_proto::peer::{
    self, LeaderRequest, LeaderResponse, LeaseRemaining, MemberUrls, Members, Status, TokenList,
    leader_request, leader_response, member_change,
};
use keystead_raft::{Consensus, MemberChange, Urgency};
use keystead_state::Refusal;
use prost::Message;

use super::change_queue::{ChangeQueue, Changed};
use crate::auth::Tokens;
use crate::error::{Code, GrpcStatus};
use crate::lease::{Lessor, Remaining, Renewal};

/// Responds to a request of another member. Returns None if this member does not lead or does not
/// know the request.
pub(crate) async fn respond(
    lessor: Arc<Lessor>,
    changes: ChangeQueue,
    tokens: Arc<Tokens>,
    request: Bytes,
) -> Option<Bytes> {
    let body = Some(match LeaderRequest::decode(request.clone()).ok()?.body? {
        leader_request::Body::Change(change) => {
            encode_result(changes.submit(read_change(change)?).await)
        }
        leader_request::Body::Tokens(list) => {
            let tokens = tokens.simple().filter(|it| it.has_recent_contact())?;
            tokens.merge(list, Duration::ZERO);
            leader_response::Body::Tokens(tokens.list())
        }
        _ => return respond_about_leases(lessor, request).await,
    });
    Some(LeaderResponse { body }.encode_to_vec().into())
}

/// Handles a lease request. Returns None if this member is not the leader or the request is not
/// about leases.
pub async fn respond_about_leases(lessor: Arc<Lessor>, request: Bytes) -> Option<Bytes> {
    let body = match LeaderRequest::decode(request).ok()?.body? {
        leader_request::Body::Renew(id) => match lessor.renew(id).await {
            Renewal::Alive { ttl_secs } => leader_response::Body::Renewed(ttl_secs),
            Renewal::Gone => leader_response::Body::Renewed(0),
            Renewal::NotLeading => return None,
        },
        leader_request::Body::Change(_) | leader_request::Body::Tokens(_) => return None,
        leader_request::Body::Remaining(_) if !lessor.is_leading() => return None,
        leader_request::Body::Remaining(id) => {
            let remaining = lessor.remaining(id);
            leader_response::Body::Remaining(remaining.map_or_else(LeaseRemaining::default, |it| {
                LeaseRemaining {
                    exists: true,
                    remaining_secs: it.remaining_secs,
                    granted_secs: it.granted_secs,
                }
            }))
        }
    };
    let body = Some(body);
    Some(LeaderResponse { body }.encode_to_vec().into())
}

/// Encodes the result of a membership change.
fn encode_result(changed: Result<Vec<Member>, GrpcStatus>) -> leader_response::Body {
    match changed {
        Ok(members) => {
            let members = members.iter().map(|member| member.encode_to_vec().into());
            leader_response::Body::Changed(Members {
                members: members.collect(),
            })
        }
        Err(status) => leader_response::Body::Refused(Status {
            code: status.code.into(),
            text: status.message.into_owned(),
        }),
    }
}

fn read_change(change: peer::MemberChange) -> Option<MemberChange> {
    Some(match change.kind? {
        member_change::Kind::Add(record) => MemberChange::Add(Member::decode(record).ok()?),
        member_change::Kind::Remove(id) => MemberChange::Remove(id),
        member_change::Kind::Update(MemberUrls { id, peer_urls }) => {
            MemberChange::Update { id, peer_urls }
        }
        member_change::Kind::Promote(id) => MemberChange::Promote(id),
    })
}

fn write_change(change: MemberChange) -> peer::MemberChange {
    let kind = match change {
        MemberChange::Add(record) => member_change::Kind::Add(record.encode_to_vec().into()),
        MemberChange::Remove(id) => member_change::Kind::Remove(id),
        MemberChange::Update { id, peer_urls } => {
            member_change::Kind::Update(MemberUrls { id, peer_urls })
        }
        MemberChange::Promote(id) => member_change::Kind::Promote(id),
    };
    peer::MemberChange { kind: Some(kind) }
}

/// Asks the leader to change the membership. Returns the members after the change, or the leader's
/// refusal. Returns None if the leader did not respond; it may have made the change.
pub(crate) async fn change(
    consensus: &Consensus,
    change: MemberChange,
    timeout: Duration,
) -> Option<Changed> {
    let body = leader_request::Body::Change(write_change(change));
    match call_leader(consensus, body, Urgency::Immediate, timeout)
        .await
        .ok()?
    {
        leader_response::Body::Changed(Members { members }) => {
            let members: Result<_, _> = members.into_iter().map(Member::decode).collect();
            members.ok().map(Ok)
        }
        leader_response::Body::Refused(Status { code, text }) => {
            Some(Err(GrpcStatus::new(Code::from_i32(code), text)))
        }
        _ => None,
    }
}

/// Asks the leader to renew a lease for its whole TTL.
///
/// # Errors
/// [`Refusal::NoLeader`] when no leader responded. The lease may have been renewed.
pub(crate) async fn renew(
    consensus: &Consensus,
    id: i64,
    urgency: Urgency,
    timeout: Duration,
) -> Result<Renewal, Refusal> {
    match call_leader(consensus, leader_request::Body::Renew(id), urgency, timeout).await? {
        leader_response::Body::Renewed(0) => Ok(Renewal::Gone),
        leader_response::Body::Renewed(ttl_secs) => Ok(Renewal::Alive { ttl_secs }),
        _ => Err(Refusal::NoLeader),
    }
}

/// Asks the leader for the remaining time of a lease. Returns None if the lease does not exist.
///
/// # Errors
/// [`Refusal::NoLeader`] when no leader responded.
pub(crate) async fn remaining(
    consensus: &Consensus,
    id: i64,
    timeout: Duration,
) -> Result<Option<Remaining>, Refusal> {
    let body = leader_request::Body::Remaining(id);
    match call_leader(consensus, body, Urgency::Immediate, timeout).await? {
        leader_response::Body::Remaining(it) => Ok(it.exists.then_some(Remaining {
            remaining_secs: it.remaining_secs,
            granted_secs: it.granted_secs,
        })),
        _ => Err(Refusal::NoLeader),
    }
}

/// Sends this member's tokens to the leader. Returns the leader's, or None if it did not respond.
pub(crate) async fn exchange_tokens(
    consensus: &Consensus,
    own: TokenList,
    timeout: Duration,
) -> Option<TokenList> {
    let body = leader_request::Body::Tokens(own);
    match call_leader(consensus, body, Urgency::Immediate, timeout).await {
        Ok(leader_response::Body::Tokens(list)) => Some(list),
        _ => None,
    }
}

async fn call_leader(
    consensus: &Consensus,
    body: leader_request::Body,
    urgency: Urgency,
    timeout: Duration,
) -> Result<leader_response::Body, Refusal> {
    let body = Some(body);
    let request = LeaderRequest { body }.encode_to_vec();
    let response = consensus
        .call_leader(request.into(), urgency, timeout)
        .await?;
    let response = LeaderResponse::decode(response).ok();
    response
        .and_then(|response| response.body)
        .ok_or(Refusal::NoLeader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_change_survives_encoding() {
        let added = Member {
            id: 7,
            peer_urls: vec!["http://127.0.0.1:1".to_owned()],
            is_learner: true,
            ..Member::default()
        };
        for change in [
            MemberChange::Add(added),
            MemberChange::Remove(u64::MAX),
            MemberChange::Update {
                id: 3,
                peer_urls: vec!["http://127.0.0.1:2".to_owned()],
            },
            MemberChange::Promote(9),
        ] {
            assert_eq!(read_change(write_change(change.clone())), Some(change));
        }
        assert_eq!(read_change(peer::MemberChange::default()), None);
    }
}
