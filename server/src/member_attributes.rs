//! Announces a starting member to its cluster: its name and addresses, and the version of a new
//! cluster. `RunningMember` calls it before it serves clients.

use bytes::Bytes;
use keystead_proto::etcdserverpb::Member;
use keystead_proto::internal::RecordKind;
use keystead_state::Refusal;
use prost::Message;

use crate::local_member::LocalMember;

/// The cluster version that a new cluster starts with.
pub(crate) const CLUSTER_VERSION: &str = "3.6.0";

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
        let record = record.encode_to_vec().into();
        propose_until_accepted(member, RecordKind::MemberAttributes, record).await?;
    }
    if member.reader.cluster_version().is_none() {
        propose_until_accepted(member, RecordKind::ClusterVersion, CLUSTER_VERSION.into()).await?;
    }
    Ok(())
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
                | Refusal::NoLeader
                | Refusal::LeaderChanged,
            ) => {
                tracing::warn!(
                    "no leader yet; check that a majority of the cluster's members is running"
                );
            }
            Err(refusal) => return Err(refusal),
        }
    }
}
