//! Tells the balancer where a connection leads and what works there: from the responses and failures
//! of calls, and from probes of idle connections.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use keystead_proto::etcdserverpb::{LeaseRevokeResponse, MemberListResponse};

use super::attempts::Attempt;
use crate::channel::grpc::classification::Classification;
use crate::channel::policy::{Fault, Member, Policy, Probe, Proof};
use crate::channel::transport::connection::{Connection, Head};
use crate::channel::{Channel, Effect, Failure, frame, rpc};

/// What a standby does not serve, apart from serializable reads.
const PRIMARY_SERVICES: [&str; 2] = ["/etcdserverpb.KV/", "/etcdserverpb.Lease/"];

impl Channel {
    pub(super) fn record_response(
        &self,
        connection: &Arc<Connection>,
        head: &Head,
        response: &Bytes,
    ) {
        let has_leader = head.requires_leader || head.path == rpc::LEASE_KEEP_ALIVE.path;
        if !connection.is_settled.load(Relaxed) {
            let proof = match PRIMARY_SERVICES.iter().any(|it| head.path.starts_with(it)) {
                _ if !has_leader => Proof::Responds,
                false => Proof::HasLeader,
                true => Proof::IsPrimary,
            };
            let has_header = head.path.starts_with("/etcdserverpb.");
            let member = has_header.then(|| member_of(response.clone())).flatten();
            if let Some(member) = member.filter(|_| !connection.has_responded()) {
                let check = &self.balancer.dialler.cluster_check;
                check.reached(member.cluster, connection.name());
            }
            self.balancer.responded(connection, proof, member);
        }
        connection.record_response();
        self.balancer.routes.worked(head.path);
        self.balancer.record_service(has_leader);
    }

    /// Reports a failure for which the endpoint is at fault.
    pub(super) fn record_fault(&self, connection: &Arc<Connection>, failure: &Failure) {
        let fault = match failure {
            it if it.is_refused_by_role() || it.is_refused_by_alarm() => Fault::WrongCluster,
            it if it.is_refused_without_leader() => Fault::NoLeader,
            _ => Fault::Failed,
        };
        self.balancer.eject(connection, fault, failure.message());
    }

    /// Makes a call that needs no permission, and that only a healthy member of a primary serves.
    pub(in crate::channel) async fn probe(self, connection: Arc<Connection>) -> Probe {
        let member = match self.ask(&connection, rpc::LEASE_TIME_TO_LIVE.path).await {
            Ok(response) => member_of(response),
            Err(failure) if failure.is_refused_by_role() => return Probe::WrongCluster,
            Err(_) => return Probe::Failed,
        };
        if member == self.balancer.read(Policy::active_member) {
            let list = self.ask(&connection, rpc::MEMBER_LIST.path).await;
            if list
                .and_then(frame::decode)
                .is_ok_and(|it: MemberListResponse| it.members.len() == 1)
            {
                return Probe::OnlyMember;
            }
        }
        member.map_or(Probe::Failed, Probe::Serves)
    }

    /// Sends an empty request. The token may have expired, or be unknown to a member that has
    /// restarted, so it logs in once more if necessary.
    async fn ask(&self, connection: &Connection, path: &'static str) -> Result<Bytes, Failure> {
        let mut may_log_in = true;
        loop {
            let token = self.token(path, &mut Attempt::default()).await?;
            let head = Head {
                path,
                requires_leader: true,
                token: self.token_header(token.as_ref()),
            };
            match (
                connection
                    .unary(&head, frame::prefixed(&[])?, &mut false, None)
                    .await,
                token,
            ) {
                (Err(failure), Some((auth, token)))
                    if may_log_in && Classification::of(&failure, Effect::Read).stale_token =>
                {
                    auth.invalidate(&token);
                    may_log_in = false;
                }
                (response, _) => return response,
            }
        }
    }
}

fn member_of(response: Bytes) -> Option<Member> {
    // This message has only the header, with which all responses of etcd's API begin.
    let LeaseRevokeResponse { header } = frame::decode(response).ok()?;
    let header = header.filter(|it| it.member_id != 0)?;
    Some(Member {
        cluster: header.cluster_id,
        id: header.member_id,
    })
}
