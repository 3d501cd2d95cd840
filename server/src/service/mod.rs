//! The services of one shard. `routes.rs` maps the path of a call to its method, and each service
//! has a file of its own. Services only translate requests; the replicated state executes them.

mod admission;
mod audit;
mod auth;
mod budgeted_read;
mod client_requests;
mod cluster;
mod downgrade;
mod election;
mod health;
mod history;
mod keepalive_reports;
mod kv;
mod lease;
mod lock;
mod lock_queue;
mod maintenance;
mod pending_reads;
mod range_response;
mod range_stream;
mod replication;
mod role_refusals;
mod routes;
mod snapshot_stream;
mod store_reads;
mod top;
mod unary;
mod waiting_call;
mod watch;
mod withdrawn;

#[cfg(test)]
mod tests;

use std::future::{Future, poll_fn};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use keystead_state::Refusal;
use prost::Message;
use tokio::time::Instant;

use crate::auth::Caller;
use crate::error::{Code, GrpcStatus};
use crate::lease::Lessor;
use crate::member::local_member::LocalMember;
use crate::member::proposals::Proposals;
use crate::metrics::{ClientMeter, ShardMetrics};
use crate::net::grpc::Metadata;
use crate::net::{Call, Handler, HttpRequest, Responder, ResponseBody};
use crate::threads::task::spawn_local;
use crate::top::ShardLoad;
use crate::watch::{Hub, HubQueue, Limits, StoredHistory};

use admission::Admission;
use auth::Auth;
use cluster::Cluster;
use election::Election;
use history::History;
use kv::Kv;
use lease::Lease;
use lock::Lock;
use maintenance::Maintenance;
use replication::Replication;
use role_refusals::RoleRefusals;
use routes::Route;
pub(crate) use routes::rpcs;
use top::Top;
use watch::Watch;

/// The services of one shard.
pub struct Services {
    member: Arc<LocalMember>,
    metrics: Arc<ShardMetrics>,
    load: Arc<ShardLoad>,
    top: Top,
    role_refusals: Rc<RoleRefusals>,
    admission: Admission,
    kv: Kv,
    watch: Watch,
    lease: Lease,
    lock: Lock,
    election: Election,
    history: History,
    auth: Auth,
    cluster: Cluster,
    maintenance: Maintenance,
    replication: Replication,
}

impl Services {
    /// Starts the services on the current thread, which must be the shard's. `hub_queue`,
    /// `metrics` and `load` are those of this shard.
    pub(crate) fn start(
        member: &Arc<LocalMember>,
        lessor: &Arc<Lessor>,
        hub_queue: Arc<HubQueue>,
        metrics: Arc<ShardMetrics>,
        load: Arc<ShardLoad>,
    ) -> Self {
        let proposals = Proposals::start(member.clone(), metrics.clone());
        let hub = start_hub(member, hub_queue);
        let changes = hub.changes();
        metrics.watch.get_or_init(|| hub.metrics());
        let role_refusals = RoleRefusals::new(lessor.clone());
        Self {
            role_refusals: role_refusals.clone(),
            admission: Admission::new(member.consensus.clone(), member.budget.clone()),
            kv: Kv::new(member.clone(), proposals.clone(), role_refusals),
            watch: Watch::new(member.clone(), hub),
            lease: Lease::new(member.clone(), lessor.clone(), proposals),
            lock: Lock::new(member.clone(), changes.clone()),
            election: Election::new(member.clone(), changes),
            history: History::new(member.clone()),
            auth: Auth::new(member.clone()),
            cluster: Cluster::new(member.clone()),
            maintenance: Maintenance::new(member.clone()),
            replication: Replication::new(member.clone()),
            metrics,
            load,
            top: Top::new(member.clone()),
            member: member.clone(),
        }
    }
}

impl Handler for Services {
    fn connected(&self, remote: Option<SocketAddr>) -> Rc<ClientMeter> {
        let warn_after = self.member.config.warn_after;
        let traces = self.member.traces.clone();
        let (calls, load) = (self.metrics.calls.clone(), self.load.clone());
        ClientMeter::new(calls, load, remote, warn_after, traces)
    }

    fn handle(self: &Rc<Self>, mut call: Call) {
        call.note_credential();
        self.member.name_user(&call.metadata);
        let route = routes::find(call.path());
        if let Some(route) = route
            && let Err(refusal) = self.check_role(route)
        {
            return self
                .role_refusals
                .refuse(call, route.rpc.streaming, refusal);
        }
        if let Err(status) = self.check(route, &call) {
            return call.refuse(&status);
        }
        let Some(route) = route else {
            let text = routes::describe_unknown(call.path());
            return call.refuse(&GrpcStatus::new(Code::Unimplemented, text));
        };
        if !route.while_unconfirmed && !self.member.is_auth_confirmed() {
            spawn_local(self.clone().handle_once_confirmed(call));
            return;
        }
        let Some(priority) = self.admission.must_wait(route, &mut call) else {
            return (route.serve)(self, call);
        };
        let services = self.clone();
        spawn_local(async move {
            match services.admission.wait(route, &mut call, priority).await {
                Ok(_turn) => (route.serve)(&services, call),
                Err(status) => call.refuse(&status),
            }
        });
    }

    fn respond(
        &self,
        request: HttpRequest,
    ) -> impl Future<Output = Response<ResponseBody>> + use<> {
        crate::http::respond(self.member.clone(), request, routes::by_gateway_path)
    }
}

impl Services {
    /// Holds a call until the member has confirmed its users and roles, and then checks it from the beginning.
    async fn handle_once_confirmed(self: Rc<Self>, mut call: Call) {
        let (arrived, limit) = (Instant::now(), self.member.call_timeout(&call.metadata));
        let confirmed = tokio::select! {
            confirmed = self.member.auth_confirmed(limit) => confirmed,
            _ = poll_fn(|cx| call.poll_closed(cx)) => return call.refuse(&GrpcStatus::cancelled()),
        };
        if let Err(refusal) = confirmed {
            return call.refuse(&refusal.into());
        }
        // The member may have learned of a revocation just now, and not have closed the connection yet.
        let holder = call.metadata.holder.as_deref();
        if holder.is_some_and(|it| self.member.revocations.is_revoked(it)) {
            return call.refuse(&Refusal::PermissionDenied.into());
        }
        let timeout = &mut call.metadata.timeout;
        *timeout = timeout.map(|it| it.saturating_sub(arrived.elapsed()));
        self.handle(call);
    }

    fn check_role(&self, route: &Route) -> Result<(), Refusal> {
        self.member.require_role(route.needs)?;
        match self.member.consensus.is_learner() && !route.on_learners {
            true => Err(Refusal::LearnerUnsupported),
            false => Ok(()),
        }
    }

    /// Checks the rules that apply to all calls, in etcd's order.
    fn check(&self, route: Option<&Route>, call: &Call) -> Result<(), GrpcStatus> {
        if route.is_none() && self.member.consensus.is_learner() {
            return Err(Refusal::LearnerUnsupported.into());
        }
        let consensus = &self.member.consensus;
        if let (Some(route), Some(fault)) = (route, consensus.withdrawn()) {
            if !route.while_withdrawn {
                return Err(withdrawn::refusal(
                    &fault,
                    &call.metadata,
                    route.rpc.streaming,
                ));
            }
            if route.priority.is_some() {
                withdrawn::require_log(consensus, &call.metadata)?;
            }
        }
        Ok(self.member.require_leader(&call.metadata)?)
    }
}

/// Starts the shard's watch hub.
fn start_hub(member: &Arc<LocalMember>, hub_queue: Arc<HubQueue>) -> Rc<Hub<StoredHistory>> {
    let history = StoredHistory::new(member.reader.store().clone(), member.readers.clone());
    let limits = Limits {
        previous_bytes: member.budget.largest_revision_bytes(),
        ..Limits::new(member.config.max_request_bytes)
    };
    let hub = Hub::new(
        history,
        Box::new(member.headers.clone()),
        hub_queue,
        member.shared_events.clone(),
        limits,
    );
    let running = hub.clone();
    spawn_local(async move { running.run().await });
    hub
}

/// Identifies the caller and passes the call to `then`, at once if the caller is already known. An
/// invalid token is refused.
fn identify<S: Clone + 'static>(
    service: &S,
    member: &Arc<LocalMember>,
    metadata: Metadata,
    responder: Responder,
    then: impl FnOnce(&S, Caller, Responder) + 'static,
) {
    match member.caller_now(&metadata) {
        Some(Ok(caller)) => then(service, caller, responder),
        Some(Err(refusal)) => responder.refuse(&refusal.into()),
        None => {
            let (service, member) = (service.clone(), member.clone());
            spawn_local(async move {
                match member.caller(&metadata).await {
                    Ok(caller) => then(&service, caller, responder),
                    Err(refusal) => responder.refuse(&refusal.into()),
                }
            });
        }
    }
}

/// Decodes a message of a stream. grpc-go has another error text for these.
fn decode_in_stream<M: Message + Default>(message: &Bytes) -> Result<M, GrpcStatus> {
    M::decode(message.clone()).map_err(|error| GrpcStatus::undecodable_in_stream(&error))
}

/// Decodes the message of a unary request.
fn decode<M: Message + Default>(message: &Bytes) -> Result<M, GrpcStatus> {
    M::decode(message.clone()).map_err(|error| GrpcStatus::undecodable(&error))
}
