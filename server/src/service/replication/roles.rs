//! Status, Demote and Promote: the calls that tell and change the cluster's role. Any member serves them.

use std::sync::Arc;
use std::time::Duration;

use keystead_mvcc::Read;
use keystead_proto::internal::{Record, RecordKind, Role, RoleChange};
use keystead_proto::replication::{
    DemoteRequest, DemoteResponse, PromoteRequest, PromoteResponse, StatusRequest, StatusResponse,
};
use keystead_state::Refusal;
use prost::Message;
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::error::{Code, GrpcStatus};
use crate::follower::HandedOver;
use crate::leader_request;
use crate::local_member::LocalMember;
use crate::net::grpc::Metadata;
use crate::task::spawn_local;

/// How often to ask whether the leader has applied a demotion.
const LEADER_INTERVAL: Duration = Duration::from_millis(10);

/// The calls about the cluster's role.
#[derive(Clone)]
pub(in crate::service) struct Replication {
    member: Arc<LocalMember>,
}

impl Replication {
    pub(in crate::service) fn new(member: Arc<LocalMember>) -> Self {
        Self { member }
    }

    pub(in crate::service) async fn status(
        &self,
        metadata: &Metadata,
        _: StatusRequest,
    ) -> Result<StatusResponse, GrpcStatus> {
        let member = &self.member;
        member.require_root(metadata).await?;
        let follower = member.config.follower.as_ref();
        let report = follower
            .map(|follower| follower.report())
            .unwrap_or_default();
        Ok(StatusResponse {
            role: member.role().into(),
            revision: member.reader.store().current(),
            source: report.source,
            source_revision: report.source_revision,
            lag_ms: report
                .lag
                .map(|lag| u64::try_from(lag.as_millis()).unwrap_or(u64::MAX)),
            problem: report.problem.unwrap_or_default(),
        })
    }

    pub(in crate::service) async fn demote(
        &self,
        metadata: &Metadata,
        _: DemoteRequest,
    ) -> Result<DemoteResponse, GrpcStatus> {
        let member = &self.member;
        match self.current_role(metadata).await? {
            Role::Primary => change_role(member, Role::Demoted, 0).await?,
            Role::Demoted => {}
            Role::Standby | Role::Loading => return Err(Refusal::NotDemotable.into()),
        }
        let stopped = timeout(
            member.config.request_timeout(),
            leader_stops_renewing(member),
        );
        stopped.await.map_err(|_| Refusal::Timeout)?;
        let revision = member.reader.store().current();
        match member.reader.role_state().demoted_at {
            Some(position) => Ok(DemoteResponse { position, revision }),
            None => Err(refused(
                "the cluster was demoted, but has been promoted or has begun to follow since",
            )),
        }
    }

    pub(in crate::service) async fn promote(
        &self,
        metadata: &Metadata,
        request: PromoteRequest,
    ) -> Result<PromoteResponse, GrpcStatus> {
        let role = self.current_role(metadata).await?;
        let (member, (answer, answered)) = (self.member.clone(), oneshot::channel());
        // Once the source has stopped, no cluster accepts writes. So the promotion goes on if its client leaves.
        spawn_local(async move {
            let promoted = promote(&member, role, request).await;
            if let Err(Err(status)) = answer.send(promoted) {
                tracing::warn!(reason = %status.message, "a promotion failed after its client had left");
            }
        });
        answered.await.map_err(|_| Refusal::Stopped)?
    }

    /// Checks the caller, and returns the role after all changes that were answered before.
    async fn current_role(&self, metadata: &Metadata) -> Result<Role, Refusal> {
        self.member.consensus.read_barrier().await?;
        self.member.require_root(metadata).await?;
        Ok(self.member.role())
    }
}

async fn promote(
    member: &LocalMember,
    role: Role,
    request: PromoteRequest,
) -> Result<PromoteResponse, GrpcStatus> {
    let mut handed_over = HandedOver::default();
    match role {
        // A repeated request.
        Role::Primary if member.reader.role_state().promoted_at > 0 => {}
        Role::Primary => {
            return Err(refused(
                "the cluster is a primary, and has never been a standby",
            ));
        }
        Role::Loading => return Err(Refusal::StillLoading.into()),
        Role::Standby | Role::Demoted if request.force => {
            change_role(member, Role::Primary, request.bump_revision).await?;
        }
        Role::Demoted => {
            return Err(refused(
                "the cluster is demoted, and another one may have taken over; if none has, promote it with --force",
            ));
        }
        Role::Standby => {
            let Some(follower) = &member.config.follower else {
                return Err(refused(
                    "this member cannot stop the source, because it runs without --standby-of; ask another member, or use \
                     --force if the source is gone",
                ));
            };
            handed_over = follower.hand_over().await.map_err(refused)?;
            change_role(member, Role::Primary, 0).await?;
        }
    }
    Ok(PromoteResponse {
        source_revision: member.reader.role_state().source_revision,
        revision: member.reader.store().current(),
        source_alarmed: handed_over.source_alarmed,
    })
}

async fn change_role(member: &LocalMember, role: Role, bump_revision: u64) -> Result<(), Refusal> {
    let role = role.into();
    let record = Record {
        kind: RecordKind::RoleChange.into(),
        payload: RoleChange {
            role,
            bump_revision,
        }
        .encode_to_vec()
        .into(),
        own: true,
        ..Record::default()
    };
    member.consensus.propose_one(record).await.map(drop)
}

/// This member may apply a demotion before the leader does, which renews leases without the log. A leader that has
/// applied it answers no question about leases.
async fn leader_stops_renewing(member: &LocalMember) {
    let patience = member.config.consensus.election_timeout;
    while leader_request::remaining(&member.consensus, 0, patience)
        .await
        .is_ok()
    {
        sleep(LEADER_INTERVAL).await;
    }
}

fn refused(reason: impl Into<String>) -> GrpcStatus {
    GrpcStatus::new(Code::FailedPrecondition, reason.into())
}
