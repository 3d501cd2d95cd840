//! The calls that report and change the cluster's role. Any member serves them.

use std::sync::Arc;
use std::time::Duration;

use keystead_mvcc::Read;
use keystead_proto::internal::role_step::Step;
use keystead_proto::internal::{Role, Stage};
use keystead_proto::replication::{
    AbortRequest, AbortResponse, DemoteRequest, DemoteResponse, HandOverRequest, HandOverResponse,
    PromoteRequest, PromoteResponse, ResumeRequest, ResumeResponse, StatusRequest, StatusResponse,
};
use keystead_state::{Conflict, Refusal};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use super::promotion::{self, refused};
use crate::cluster::leader_request;
use crate::error::{Code, GrpcStatus};
use crate::member::local_member::LocalMember;
use crate::net::grpc::Metadata;
use crate::standby::ticket;
use crate::threads::task::spawn_local;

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
        let (role_status, lineage) = (member.role_status(), member.reader.lineage());
        let report = role_status.report;
        Ok(StatusResponse {
            role: member.role().into(),
            revision: member.reader.store().current(),
            source: report.source,
            source_revision: report.source_revision,
            lag_ms: report
                .lag
                .map(|lag| u64::try_from(lag.as_millis()).unwrap_or(u64::MAX)),
            problem: role_status.problem.unwrap_or_default(),
            timeline: member.reader.timeline(),
            promotion: lineage.promotion.clone(),
            successor: lineage.successor.clone(),
            held: lineage.is_held(),
            two_primaries: role_status.two_primaries,
            ticket: Some(ticket::issue(&lineage)),
        })
    }

    pub(in crate::service) async fn demote(
        &self,
        metadata: &Metadata,
        _: DemoteRequest,
    ) -> Result<DemoteResponse, GrpcStatus> {
        match self.current_role(metadata).await? {
            Role::Primary => self.member.change_role(Role::Demoted, 0).await?,
            Role::Demoted => {}
            Role::Standby | Role::Loading => return Err(Refusal::NotDemotable.into()),
        }
        self.last_write().await
    }

    pub(in crate::service) async fn hand_over(
        &self,
        metadata: &Metadata,
        request: HandOverRequest,
    ) -> Result<HandOverResponse, GrpcStatus> {
        let role = self.current_role(metadata).await?;
        let Some(promotion) = request.promotion.filter(|it| it.id != 0) else {
            return Err(GrpcStatus::new(
                Code::InvalidArgument,
                "the request does not specify a promotion",
            ));
        };
        // The replicated state takes a standby that awaits its first data for a primary.
        if role == Role::Loading && promotion.stage() != Stage::Aborted {
            return Err(Refusal::Conflict(Conflict::NotSource).into());
        }
        let lineage = self.member.reader.lineage();
        if request
            .ticket
            .is_some_and(|it| !ticket::is_valid(&it, &lineage) && !failpoint!(SwitchOverTwice))
        {
            return Ok(HandOverResponse {
                expired: true,
                ..HandOverResponse::default()
            });
        }
        let stops_writes = promotion.stage() == Stage::Begun;
        match self.member.step(Step::Successor(promotion)).await {
            // The standby then does what it does with a build of 0.1.0 before format 4.
            Err(Refusal::NotUnderstood(cause)) => {
                return Err(GrpcStatus::new(Code::Unimplemented, cause.to_string()));
            }
            stepped => stepped?,
        }
        if !stops_writes {
            return Ok(HandOverResponse::default());
        }
        let DemoteResponse { position, revision } = self.last_write().await?;
        Ok(HandOverResponse {
            position,
            revision,
            expired: false,
        })
    }

    pub(in crate::service) async fn promote(
        &self,
        metadata: &Metadata,
        request: PromoteRequest,
    ) -> Result<PromoteResponse, GrpcStatus> {
        let role = self.current_role(metadata).await?;
        let (member, (response, responded)) = (self.member.clone(), oneshot::channel());
        // Once the source has stopped, no cluster accepts writes. So the promotion goes on if its
        // client leaves.
        spawn_local(async move {
            let promoted = promotion::promote(&member, role, request).await;
            if let Err(Err(status)) = response.send(promoted) {
                tracing::warn!(reason = %status.message, "a promotion failed after its client had disconnected");
            }
        });
        responded.await.map_err(|_| Refusal::Stopped)?
    }

    pub(in crate::service) async fn abort(
        &self,
        metadata: &Metadata,
        _: AbortRequest,
    ) -> Result<AbortResponse, GrpcStatus> {
        let role = self.current_role(metadata).await?;
        promotion::abort(&self.member, role).await
    }

    pub(in crate::service) async fn resume(
        &self,
        metadata: &Metadata,
        _: ResumeRequest,
    ) -> Result<ResumeResponse, GrpcStatus> {
        let role = self.current_role(metadata).await?;
        let lineage = self.member.reader.lineage();
        // An interrupted request leaves the cluster demoted.
        let is_superseded =
            matches!(role, Role::Primary | Role::Demoted) && lineage.has_forced_successor();
        if !is_superseded && self.member.role_status().is_superseded {
            return Err(refused(
                "the other cluster was made the primary later, and accepts writes; stop it, or use `keystead standby \
                 demote` there, and this one accepts writes again",
            ));
        }
        if is_superseded {
            promotion::overrule(&self.member).await?;
        } else if lineage.is_held() {
            self.member.step(Step::Resume(true)).await?;
        }
        let resumed = is_superseded || lineage.is_held();
        Ok(ResumeResponse { resumed })
    }

    /// Waits until the demoted cluster changes nothing more, and tells where its writes end.
    async fn last_write(&self) -> Result<DemoteResponse, GrpcStatus> {
        let member = &self.member;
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

    /// Checks the caller, and returns the role after all changes that got a response before.
    async fn current_role(&self, metadata: &Metadata) -> Result<Role, Refusal> {
        self.member.consensus.read_barrier().await?;
        self.member.require_root(metadata).await?;
        Ok(self.member.role())
    }
}

/// This member may apply a demotion before the leader does, which renews leases without the log. A
/// leader that has applied it responds to no question about leases.
async fn leader_stops_renewing(member: &LocalMember) {
    let max_wait = member.config.consensus.election_timeout;
    while leader_request::remaining(&member.consensus, 0, max_wait)
        .await
        .is_ok()
    {
        sleep(LEADER_INTERVAL).await;
    }
}
