//! Announces a starting member to its cluster: its name and addresses, and the version of a new
//! cluster. A member does so before it serves clients.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::etcdserverpb::Member;
use keystead_proto::internal::RecordKind;
use keystead_raft::advice::REPLACE_MEMBER;
use keystead_state::Refusal;
use prost::Message;
use tokio::time::{sleep, timeout};

use crate::config::Config;
use crate::member::local_member::LocalMember;

/// The cluster version that a new cluster starts with.
pub(crate) const CLUSTER_VERSION: &str = "3.6.0";
/// How often a starting member checks whether it has joined its cluster.
const JOIN_POLL: Duration = Duration::from_millis(5);
const NO_LEADER: &str = "no leader yet; check that a majority of the cluster's members is running";

/// The member has the name and the peer URLs of one member of the cluster, and the data of another.
#[derive(Debug, thiserror::Error)]
#[error(
    "the data directory belongs to member {owner_id:x} ({owner}), but --name and --initial-advertise-peer-urls are those of \
     member {id:x} ({name}): were volumes swapped or cloned? Give {name} its own volume back, or else {REPLACE_MEMBER}"
)]
pub struct OtherMembersData {
    owner_id: u64,
    owner: String,
    id: u64,
    name: String,
}

/// Checks that the member, whose data directory has the id `stored_id`, does not stand in the place
/// of another one. A member may change its name or its addresses, so only both together prove a
/// mistake.
pub(crate) fn check_owner(
    config: &Config,
    stored_id: u64,
    members: &[Member],
) -> Result<(), OtherMembersData> {
    let advertised = BTreeSet::from_iter(&config.advertise_peer_urls);
    let configured = members.iter().find(|member| {
        member.name == config.name && BTreeSet::from_iter(&member.peer_urls) == advertised
    });
    let owner = members.iter().find(|member| member.id == stored_id);
    match configured.zip(owner) {
        Some((configured, owner)) if configured.id != owner.id => Err(OtherMembersData {
            owner_id: owner.id,
            owner: owner.name.clone(),
            id: configured.id,
            name: configured.name.clone(),
        }),
        _ => Ok(()),
    }
}

/// Whether the cluster knows this member under another name or other client URLs, and needs other
/// members to change that.
pub(crate) fn has_moved(member: &LocalMember) -> bool {
    let (config, members) = (&member.config, member.reader.members());
    let own = members
        .iter()
        .find(|it| it.id == member.headers.member_id() && !it.client_urls.is_empty());
    !member.is_auth_confirmed()
        && own.is_some_and(|it| {
            (&it.name, &it.client_urls) != (&config.name, &config.advertise_client_urls)
        })
}

/// Proposes this member's name and addresses and the cluster version, unless the cluster already
/// knows them.
pub(crate) async fn publish(member: &LocalMember) -> Result<(), Refusal> {
    let record = Member {
        id: member.headers.member_id(),
        name: member.config.name.clone(),
        peer_urls: member.config.advertise_peer_urls.clone(),
        client_urls: member.config.advertise_client_urls.clone(),
        is_learner: false,
    };
    let known = |known: &Member| {
        (known.id, &known.name, &known.client_urls)
            == (record.id, &record.name, &record.client_urls)
    };
    if !member.reader.members().iter().any(known) {
        until_joined(member).await;
        let record = record.encode_to_vec().into();
        propose_until_accepted(member, RecordKind::MemberAttributes, record).await?;
    }
    if member.reader.cluster_version().is_none() {
        propose_until_accepted(member, RecordKind::ClusterVersion, CLUSTER_VERSION.into()).await?;
    }
    Ok(())
}

/// Waits until the member may publish its addresses.
async fn until_joined(member: &LocalMember) {
    let joined = async || {
        while !member.consensus.has_joined() {
            sleep(JOIN_POLL).await;
        }
    };
    while timeout(member.config.request_timeout(), joined())
        .await
        .is_err()
    {
        tracing::warn!("{NO_LEADER}");
    }
}

/// Proposes a record until a leader accepts it. It may be applied twice, which does no harm.
async fn propose_until_accepted(
    member: &LocalMember,
    kind: RecordKind,
    payload: Bytes,
) -> Result<(), Refusal> {
    loop {
        match member.propose(kind, payload.clone()).await {
            Ok(_) => return Ok(()),
            Err(
                Refusal::Timeout
                | Refusal::LeaderLost
                | Refusal::ConnectionLost
                | Refusal::NoLeader,
            ) => tracing::warn!("{NO_LEADER}"),
            Err(refusal) => return Err(refusal),
        }
    }
}
