//! Tells the balancer where a connection leads and what works there: from the responses and failures
//! of calls, and from probes of idle connections.

use std::sync::Arc;

use bytes::Bytes;
use keystead_proto::etcdserverpb::{LeaseRevokeResponse, MemberListResponse};

use super::attempts::Attempt;
use crate::engine::channel::policy::{Event, Fault, Member, Policy, Probe, Proof};
use crate::engine::channel::transport::connection::{Connection, Head};
use crate::engine::channel::{Balancer, Channel, Failure, frame, rpc};

/// What a standby does not serve, apart from serializable reads.
const PRIMARY_SERVICES: [&str; 2] = ["/etcdserverpb.KV/", "/etcdserverpb.Lease/"];

impl Balancer {
    pub(super) fn record_response(
        self: &Arc<Self>,
        connection: &Connection,
        head: &Head,
        response: &Bytes,
    ) {
        let has_leader = head.requires_leader || head.path == rpc::LEASE_KEEP_ALIVE.path;
        let is_first = !std::mem::replace(&mut connection.state().has_responded, true);
        if is_first || !self.read(|it| it.is_settled(connection.id)) {
            let proof = match PRIMARY_SERVICES.iter().any(|it| head.path.starts_with(it)) {
                _ if !has_leader => Proof::Responds,
                _ if head.path == rpc::WATCH.path => Proof::HadLeader,
                false => Proof::HasLeader,
                true => Proof::IsPrimary,
            };
            let has_header = head.path.starts_with("/etcdserverpb.");
            let member = has_header.then(|| member_of(response.clone())).flatten();
            if let Some(member) = member.filter(|_| is_first) {
                let check = &self.dialler.cluster_check;
                check.reached(member.cluster, connection.name());
            }
            connection.state().is_ejected = false;
            self.handle(Event::Responded(connection.id, proof, member));
        }
        self.routes.worked(head.path);
        self.record_service(has_leader);
    }

    /// Reports a failure for which the endpoint is at fault.
    pub(super) fn record_fault(self: &Arc<Self>, connection: &Arc<Connection>, failure: &Failure) {
        let fault = match failure {
            it if it.is_refused_by_role() || it.is_refused_by_alarm() => Fault::WrongCluster,
            it if it.is_refused_without_leader() => Fault::NoLeader,
            _ => Fault::Failed,
        };
        self.eject(connection, fault, failure.message());
    }
}

impl Channel {
    /// Makes a call that needs no permission, and that only a member with a leader serves.
    pub(in crate::engine::channel) async fn probe(
        self,
        connection: Arc<Connection>,
        proof: Proof,
    ) -> Probe {
        let path = match proof {
            Proof::IsPrimary => rpc::LEASE_TIME_TO_LIVE.path,
            Proof::HasLeader | Proof::HadLeader | Proof::Responds => rpc::MEMBER_LIST.path,
        };
        let member = match self.ask(&connection, path).await {
            Ok(response) => member_of(response),
            Err(failure) if failure.is_refused_by_role() => return Probe::WrongCluster,
            Err(_) => return Probe::Failed,
        };
        if member == self.balancer.read(Policy::active_member) {
            let list = self.ask(&connection, rpc::MEMBER_LIST.path).await;
            let list = list.and_then(frame::decode::<MemberListResponse>);
            if list.is_ok_and(|it| it.members.len() == 1) {
                return Probe::OnlyMember;
            }
        }
        member.map_or(Probe::Failed, Probe::Serves)
    }

    /// Sends an empty request. The token may have expired, or be unknown to a member that has
    /// restarted, so it logs in once more if necessary.
    pub(super) async fn ask(
        &self,
        connection: &Connection,
        path: &'static str,
    ) -> Result<Bytes, Failure> {
        let mut head = Head::new(path, true);
        let token = self.authorize(&mut head, &mut Attempt::default()).await?;
        match connection.ask(&head).await {
            Err(failure) if token.is_some_and(|it| it.discard_after(&failure)) => {
                self.authorize(&mut head, &mut Attempt::default()).await?;
                connection.ask(&head).await
            }
            response => response,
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
