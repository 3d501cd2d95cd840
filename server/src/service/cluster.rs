//! The Cluster service: lists and changes the members.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use keystead_bootstrap::{added_member_id, peer_urls};
use keystead_proto::etcdserverpb::{
    Member, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse,
    MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse,
    MemberUpdateRequest, MemberUpdateResponse, ResponseHeader,
};
use keystead_raft::MemberChange;
use keystead_state::Refusal;

use super::audit;
use super::unary::to_the_end;
use crate::cluster::member_changes;
use crate::error::GrpcStatus;
use crate::gate;
use crate::member::local_member::LocalMember;
use crate::member::serving::Needs;
use crate::net::grpc::Metadata;

/// The Cluster service.
#[derive(Clone)]
pub(super) struct Cluster {
    local: Arc<LocalMember>,
}

impl Cluster {
    pub(super) fn new(local: Arc<LocalMember>) -> Self {
        Self { local }
    }

    pub(super) async fn member_list(
        &self,
        metadata: &Metadata,
        request: MemberListRequest,
    ) -> Result<MemberListResponse, GrpcStatus> {
        if may_replace_endpoints(metadata, &request) {
            self.local.require_role(Needs::Primary)?;
        }
        let consensus = &self.local.consensus;
        let members = if request.linearizable {
            gate::check(&self.local, Needs::Log, metadata).map_err(|it| it.status)?;
            consensus.read_barrier().await?;
            self.local.reader.members()
        } else {
            consensus.members()
        };
        self.local.require_user(metadata).await?;
        let header = self.header();
        Ok(MemberListResponse { header, members })
    }

    pub(super) async fn member_add(
        &self,
        metadata: &Metadata,
        request: MemberAddRequest,
    ) -> Result<MemberAddResponse, GrpcStatus> {
        let peer_urls = peer_urls::checked(&request.peer_urls)?;
        self.local.require_current_root(metadata).await?;
        let added = Member {
            id: added_member_id(&peer_urls, unix_secs()),
            peer_urls,
            is_learner: request.is_learner,
            ..Member::default()
        };
        let members = self
            .change(metadata, MemberChange::Add(added.clone()))
            .await?;
        Ok(MemberAddResponse {
            header: self.header(),
            member: Some(added),
            members,
        })
    }

    pub(super) async fn member_remove(
        &self,
        metadata: &Metadata,
        request: MemberRemoveRequest,
    ) -> Result<MemberRemoveResponse, GrpcStatus> {
        let caller = self.local.require_current_root(metadata).await?;
        let (service, metadata) = (self.clone(), metadata.clone());
        to_the_end(async move {
            let revocations = service.local.revoke_on_removal(&caller, request.id).await?;
            let removal = MemberChange::Remove(request.id);
            let removed = service.change(&metadata, removal).await;
            if removed.as_ref().is_err_and(is_refused_removal) {
                for revocation in &revocations {
                    service.local.withdraw(&caller, revocation).await;
                }
            }
            let (header, members) = (service.header(), removed?);
            Ok(MemberRemoveResponse { header, members })
        })
        .await
    }

    pub(super) async fn member_update(
        &self,
        metadata: &Metadata,
        request: MemberUpdateRequest,
    ) -> Result<MemberUpdateResponse, GrpcStatus> {
        self.local.require_current_root(metadata).await?;
        let update = MemberChange::Update {
            id: request.id,
            peer_urls: peer_urls::checked(&request.peer_urls)?,
        };
        let members = self.change(metadata, update).await?;
        let header = self.header();
        Ok(MemberUpdateResponse { header, members })
    }

    pub(super) async fn member_promote(
        &self,
        metadata: &Metadata,
        request: MemberPromoteRequest,
    ) -> Result<MemberPromoteResponse, GrpcStatus> {
        self.local.require_current_root(metadata).await?;
        let promotion = MemberChange::Promote(request.id);
        let members = self.change(metadata, promotion).await?;
        let header = self.header();
        Ok(MemberPromoteResponse { header, members })
    }

    /// Like etcd, the Cluster service responds with revision 0.
    fn header(&self) -> Option<ResponseHeader> {
        Some(self.local.headers.at(0))
    }

    async fn change(
        &self,
        metadata: &Metadata,
        change: MemberChange,
    ) -> Result<Vec<Member>, GrpcStatus> {
        let audited = audit::Change::of_members(metadata, &change);
        let outcome = member_changes::change(&self.local, change).await;
        audited.end(&outcome);
        outcome
    }
}

/// Whether the caller may replace its endpoints with the list, as Patroni does through the gateway
/// and clientv3's `Sync` with a linearizable request. A standby's list would cut it off from the
/// primary; after a refusal it asks its next endpoint. Keystead's own clients return to their
/// configured endpoints by themselves.
fn may_replace_endpoints(metadata: &Metadata, request: &MemberListRequest) -> bool {
    let may_be_sync = metadata.library.is_go() && request.linearizable;
    (metadata.through_gateway || may_be_sync) && !metadata.accepts_any_role
}

/// Whether the leader has refused a removal to protect the quorum. After other errors the member
/// may be gone.
fn is_refused_removal(status: &GrpcStatus) -> bool {
    let refusals = [Refusal::Unhealthy, Refusal::NotEnoughStarted].map(GrpcStatus::from);
    refusals.iter().any(|it| it.message == status.message)
}

/// The current time. It gives members that are added with the same URLs at different times
/// different ids.
fn unix_secs() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_secs())
}
