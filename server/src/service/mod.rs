//! The services of one shard. This file maps the path of a call to its method, and each service has
//! a file of its own. Services only translate requests; the replicated state executes them.

mod admission;
mod auth;
mod client_requests;
mod cluster;
mod downgrade;
mod election;
mod health;
mod kv;
mod lease;
mod lock;
mod lock_queue;
mod maintenance;
mod pending_reads;
mod range_answer;
mod range_stream;
mod snapshot_stream;
mod stream_monitor;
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
use keystead_mvcc::Store;
use keystead_state::Refusal;
use prost::Message;

use crate::auth::Caller;
use crate::error::{Code, GrpcStatus};
use crate::lease::Lessor;
use crate::local_member::LocalMember;
use crate::metrics::{ClientMeter, ShardMetrics};
use crate::net::grpc::Metadata;
use crate::net::{Call, Handler, HttpRequest, Responder, ResponseBody};
use crate::proposals::Proposals;
use crate::task::spawn_local;
use crate::watch::{Hub, HubQueue, Limits};

use admission::Admission;
use auth::Auth;
use cluster::Cluster;
use election::Election;
use kv::Kv;
use lease::Lease;
use lock::Lock;
use maintenance::Maintenance;
pub(crate) use maintenance::STORAGE_VERSION;
use stream_monitor::StreamMonitor;
use watch::Watch;

/// All methods of etcd's services.
pub(crate) const METHODS: [(&str, &[&str]); 9] = [
    (
        "etcdserverpb.KV",
        &[
            "Range",
            "Put",
            "DeleteRange",
            "Txn",
            "Compact",
            "RangeStream",
        ],
    ),
    ("etcdserverpb.Watch", &["Watch"]),
    (
        "etcdserverpb.Lease",
        &[
            "LeaseGrant",
            "LeaseRevoke",
            "LeaseKeepAlive",
            "LeaseTimeToLive",
            "LeaseLeases",
        ],
    ),
    (
        "etcdserverpb.Cluster",
        &[
            "MemberAdd",
            "MemberRemove",
            "MemberUpdate",
            "MemberList",
            "MemberPromote",
        ],
    ),
    (
        "etcdserverpb.Maintenance",
        &[
            "Alarm",
            "Status",
            "Defragment",
            "Hash",
            "HashKV",
            "Snapshot",
            "MoveLeader",
            "Downgrade",
        ],
    ),
    (
        "etcdserverpb.Auth",
        &[
            "AuthEnable",
            "AuthDisable",
            "AuthStatus",
            "Authenticate",
            "UserAdd",
            "UserGet",
            "UserList",
            "UserDelete",
            "UserChangePassword",
            "UserGrantRole",
            "UserRevokeRole",
            "RoleAdd",
            "RoleGet",
            "RoleList",
            "RoleDelete",
            "RoleGrantPermission",
            "RoleRevokePermission",
        ],
    ),
    ("v3lockpb.Lock", &["Lock", "Unlock"]),
    (
        "v3electionpb.Election",
        &["Campaign", "Proclaim", "Leader", "Observe", "Resign"],
    ),
    ("grpc.health.v1.Health", &["Check", "Watch"]),
];

/// The methods that a learner serves, as in etcd. It serves a range only if the request is
/// serializable.
const LEARNERS: [&str; 3] = [
    RANGE,
    "/etcdserverpb.Maintenance/Status",
    "/etcdserverpb.Maintenance/Snapshot",
];
const RANGE: &str = "/etcdserverpb.KV/Range";

/// The services of one shard.
pub struct Services {
    member: Arc<LocalMember>,
    metrics: Arc<ShardMetrics>,
    admission: Admission,
    kv: Kv,
    watch: Watch,
    lease: Lease,
    lock: Lock,
    election: Election,
    auth: Auth,
    cluster: Cluster,
    maintenance: Maintenance,
}

impl Services {
    /// Starts the services on the current thread, which must be the shard's. `hub_queue` and
    /// `metrics` are those of this shard.
    pub(crate) fn start(
        member: &Arc<LocalMember>,
        lessor: &Arc<Lessor>,
        hub_queue: Arc<HubQueue>,
        metrics: Arc<ShardMetrics>,
    ) -> Self {
        let proposals = Proposals::start(member.clone(), metrics.clone());
        let stream_monitor = StreamMonitor::start(member.clone());
        let hub = start_hub(member, hub_queue);
        let changes = hub.changes();
        metrics.watch.get_or_init(|| hub.metrics());
        Self {
            admission: Admission::new(member.consensus.clone()),
            kv: Kv::new(member.clone(), proposals.clone()),
            watch: Watch::new(member.clone(), hub, stream_monitor.clone()),
            lease: Lease::new(
                member.clone(),
                lessor.clone(),
                proposals,
                stream_monitor.clone(),
            ),
            lock: Lock::new(member.clone(), changes.clone()),
            election: Election::new(member.clone(), changes, stream_monitor),
            auth: Auth::new(member.clone()),
            cluster: Cluster::new(member.clone()),
            maintenance: Maintenance::new(member.clone()),
            metrics,
            member: member.clone(),
        }
    }

    fn route(&self, call: Call) {
        match call.path() {
            RANGE => self.kv.range(call),
            "/etcdserverpb.KV/Put" => self.kv.put(call),
            "/etcdserverpb.KV/Txn" => self.kv.txn(call),
            "/etcdserverpb.KV/DeleteRange" => self.kv.delete_range(call),
            "/etcdserverpb.KV/Compact" => self.kv.compact(call),
            "/etcdserverpb.Watch/Watch" => self.watch.watch(call),
            "/etcdserverpb.Lease/LeaseKeepAlive" => self.lease.keep_alive(call),
            "/etcdserverpb.Lease/LeaseGrant" => self.lease.grant(call),
            "/etcdserverpb.Lease/LeaseRevoke" => self.lease.revoke(call),
            "/etcdserverpb.Lease/LeaseTimeToLive" => self.lease.time_to_live(call),
            "/etcdserverpb.Lease/LeaseLeases" => self.lease.leases(call),
            "/v3lockpb.Lock/Lock" => self.lock.lock(call),
            "/v3lockpb.Lock/Unlock" => self.lock.unlock(call),
            "/v3electionpb.Election/Campaign" => self.election.campaign(call),
            "/v3electionpb.Election/Proclaim" => self.election.proclaim(call),
            "/v3electionpb.Election/Leader" => self.election.leader(call),
            "/v3electionpb.Election/Observe" => self.election.observe(call),
            "/v3electionpb.Election/Resign" => self.election.resign(call),
            "/etcdserverpb.KV/RangeStream" => range_stream::serve(&self.member, call),
            "/etcdserverpb.Maintenance/Snapshot" => snapshot_stream::serve(&self.member, call),
            "/grpc.health.v1.Health/Check" => health::check(call),
            "/grpc.health.v1.Health/Watch" => health::watch(call),
            path => match path.rsplit_once('/') {
                Some(("/etcdserverpb.Auth", _)) => self.auth.route(call),
                Some(("/etcdserverpb.Cluster", _)) => self.cluster.route(call),
                Some(("/etcdserverpb.Maintenance", _)) => self.maintenance.route(call),
                _ => refuse_unknown(call),
            },
        }
    }
}

impl Handler for Services {
    fn connected(&self, remote: Option<SocketAddr>) -> Rc<ClientMeter> {
        let warn_after = self.member.config.warn_after;
        let traces = self.member.traces.clone();
        ClientMeter::new(self.metrics.calls.clone(), remote, warn_after, traces)
    }

    fn handle(self: &Rc<Self>, mut call: Call) {
        if let Err(refusal) = self.check(&call) {
            return call.refuse(&refusal.into());
        }
        let Some(urgency) = self.admission.must_wait(&mut call) else {
            return self.route(call);
        };
        let services = self.clone();
        spawn_local(async move {
            match services.admission.wait(&mut call, urgency).await {
                Ok(_turn) => services.route(call),
                Err(status) => call.refuse(&status),
            }
        });
    }

    fn answer(&self, request: HttpRequest) -> impl Future<Output = Response<ResponseBody>> + use<> {
        crate::http::answer(self.member.clone(), request)
    }
}

impl Services {
    /// Checks the rules that apply to all calls, in etcd's order.
    fn check(&self, call: &Call) -> Result<(), Refusal> {
        if self.member.consensus.is_learner() && !LEARNERS.contains(&call.path()) {
            return Err(Refusal::LearnerUnsupported);
        }
        self.member.require_leader(&call.metadata)
    }
}

/// Starts the shard's watch hub.
fn start_hub(member: &Arc<LocalMember>, hub_queue: Arc<HubQueue>) -> Rc<Hub<Store>> {
    let history = member.reader.store().clone();
    let limits = Limits::new(member.config.max_request_bytes);
    let hub = Hub::new(history, Box::new(member.headers.clone()), hub_queue, limits);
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

fn refuse_unknown(call: Call) {
    let text = describe_unknown(call.path());
    call.refuse(&GrpcStatus::new(Code::Unimplemented, text));
}

/// grpc-go's text for a path that names no method.
fn describe_unknown(path: &str) -> String {
    let names = path
        .strip_prefix('/')
        .and_then(|path| path.rsplit_once('/'));
    match names {
        Some((service, method)) if METHODS.iter().any(|(name, _)| *name == service) => {
            format!("unknown method {method} for service {service}")
        }
        Some((service, _)) => format!("unknown service {service}"),
        None => format!("malformed method name: {path:?}"),
    }
}

#[cfg(test)]
mod path_tests {
    use super::*;

    #[test]
    fn unknown_paths_are_refused_with_the_texts_of_grpc_go() {
        for (path, text) in [
            (
                "/etcdserverpb.KV/Frob",
                "unknown method Frob for service etcdserverpb.KV",
            ),
            (
                "/etcdserverpb.KV/",
                "unknown method  for service etcdserverpb.KV",
            ),
            (
                "/grpc.reflection.v1.ServerReflection/X",
                "unknown service grpc.reflection.v1.ServerReflection",
            ),
            ("/a/b/c", "unknown service a/b"),
            ("/nothing", "malformed method name: \"/nothing\""),
        ] {
            assert_eq!(describe_unknown(path), text);
        }
    }
}
