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
mod kv;
mod lease;
mod lock;
mod lock_queue;
mod maintenance;
mod pending_reads;
mod range_response;
mod range_stream;
mod replication;
mod routes;
mod snapshot_stream;
mod store_reads;
mod top;
mod unary;
mod waiting_call;
mod watch;

#[cfg(test)]
mod tests;

use std::future::Future;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use http::Response;
use keystead_state::Refusal;
use prost::Message;

use crate::auth::Caller;
use crate::error::{Code, GrpcStatus};
use crate::gate::refusals::Refusals;
use crate::gate::{self, Refused};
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
    refusals: Rc<Refusals>,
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
        let refusals = Refusals::new(member.clone(), lessor.clone());
        Self {
            refusals: refusals.clone(),
            admission: Admission::new(member.clone()),
            kv: Kv::new(member.clone(), proposals.clone(), refusals),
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
        let Some(route) = routes::find(call.path()) else {
            let status = self.unknown_method(&call);
            return call.refuse(&status);
        };
        if let Err(refused) = self.check(route, &call.metadata) {
            return self.refusals.refuse(call, route.rpc.streaming, refused);
        }
        if let Err(refusal) = self.member.require_leader(&call.metadata) {
            return call.refuse(&refusal.into());
        }
        if gate::must_wait(&self.member, route.needs) {
            spawn_local(self.clone().handle_once_trusted(call));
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
    async fn handle_once_trusted(self: Rc<Self>, mut call: Call) {
        match gate::until_trusted(&self.member, &mut call).await {
            Ok(()) => self.handle(call),
            Err(status) => call.refuse(&status),
        }
    }

    fn check(&self, route: &Route, metadata: &Metadata) -> Result<(), Refused> {
        gate::check(&self.member, route.needs, metadata)?;
        match self.member.consensus.is_learner() && !route.on_learners {
            true => Err(Refusal::LearnerUnsupported.into()),
            false => Ok(()),
        }
    }

    /// The errors come in etcd's order.
    fn unknown_method(&self, call: &Call) -> GrpcStatus {
        match self.member.require_leader(&call.metadata) {
            _ if self.member.consensus.is_learner() => Refusal::LearnerUnsupported.into(),
            Err(refusal) => refusal.into(),
            Ok(()) => GrpcStatus::new(Code::Unimplemented, routes::describe_unknown(call.path())),
        }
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
