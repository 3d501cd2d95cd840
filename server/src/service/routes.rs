//! The table of the gRPC methods that the member serves, one row for each. Routing, admission, the
//! metrics and the JSON gateway all read it, so no other file names a method.

use keystead_raft::Priority::{self, Bulk, Normal};

use super::auth::Auth;
use super::cluster::Cluster;
use super::history::History;
use super::maintenance::Maintenance;
use super::replication::Replication;
use super::top::Top;
use super::unary::serve;
use super::{Services, health, range_stream, replication, snapshot_stream};
use crate::member::serving::Needs;
use crate::net::Call;
use crate::rpc::{KvOperation, Rpc, Streaming, split_path};

/// A method, and how its calls are served.
pub(super) struct Route {
    pub(super) rpc: Rpc,
    pub(super) serve: Serve,
    /// The priority of the records that the method may propose. None if it proposes none.
    pub(super) priority: Option<Priority>,
    /// Whether a learner serves the method, as in etcd.
    pub(super) on_learners: bool,
    /// Decides in which states the member serves the method. Some of its requests may need more.
    pub(super) needs: Needs,
}

type Serve = fn(&Services, Call);

/// The table is searched from the top, so the frequent methods come first. A second path in the
/// gateway is that of older etcd releases.
#[rustfmt::skip]
static ROUTES: &[Route] = &[
    unary("/etcdserverpb.KV/Range", |s, call| s.kv.range(call))
        .gateway(&["kv/range"]).operation(KvOperation::Range).on_learners().needs(Needs::WholeState),
    unary("/etcdserverpb.KV/Put", |s, call| s.kv.put(call))
        .gateway(&["kv/put"]).proposes(Bulk).operation(KvOperation::Put),
    unary("/etcdserverpb.KV/DeleteRange", |s, call| s.kv.delete_range(call))
        .gateway(&["kv/deleterange"]).proposes(Normal).operation(KvOperation::DeleteRange),
    unary("/etcdserverpb.KV/Txn", |s, call| s.kv.txn(call))
        .gateway(&["kv/txn"]).proposes(Bulk).operation(KvOperation::Txn).needs(Needs::Data),
    unary("/etcdserverpb.KV/Compact", |s, call| s.kv.compact(call))
        .gateway(&["kv/compaction"]).proposes(Normal),
    server_stream("/etcdserverpb.KV/RangeStream", |s, call| range_stream::serve(&s.member, call)).needs(Needs::Data),

    bidi_stream("/etcdserverpb.Watch/Watch", |s, call| s.watch.watch(call))
        .gateway(&["watch"]).needs(Needs::Events),

    unary("/etcdserverpb.Lease/LeaseGrant", |s, call| s.lease.grant(call))
        .gateway(&["lease/grant"]).proposes(Normal),
    unary("/etcdserverpb.Lease/LeaseRevoke", |s, call| s.lease.revoke(call))
        .gateway(&["lease/revoke", "kv/lease/revoke"]).proposes(Normal),
    bidi_stream("/etcdserverpb.Lease/LeaseKeepAlive", |s, call| s.lease.keep_alive(call))
        .gateway(&["lease/keepalive"]).needs(Needs::Leases),
    unary("/etcdserverpb.Lease/LeaseTimeToLive", |s, call| s.lease.time_to_live(call))
        .gateway(&["lease/timetolive", "kv/lease/timetolive"]),
    unary("/etcdserverpb.Lease/LeaseLeases", |s, call| s.lease.leases(call))
        .gateway(&["lease/leases", "kv/lease/leases"]).needs(Needs::Data),

    unary("/etcdserverpb.Cluster/MemberAdd", |s, call| serve(call, &s.cluster, Cluster::member_add))
        .gateway(&["cluster/member/add"]).needs(Needs::Cluster),
    unary("/etcdserverpb.Cluster/MemberRemove", |s, call| serve(call, &s.cluster, Cluster::member_remove))
        .gateway(&["cluster/member/remove"]).needs(Needs::Cluster),
    unary("/etcdserverpb.Cluster/MemberUpdate", |s, call| serve(call, &s.cluster, Cluster::member_update))
        .gateway(&["cluster/member/update"]).needs(Needs::Cluster),
    unary("/etcdserverpb.Cluster/MemberList", |s, call| serve(call, &s.cluster, Cluster::member_list))
        .gateway(&["cluster/member/list"]).needs(Needs::Nothing),
    unary("/etcdserverpb.Cluster/MemberPromote", |s, call| serve(call, &s.cluster, Cluster::member_promote))
        .gateway(&["cluster/member/promote"]).needs(Needs::Cluster),

    unary("/etcdserverpb.Maintenance/Alarm", |s, call| serve(call, &s.maintenance, Maintenance::alarm))
        .gateway(&["maintenance/alarm"]).proposes(Normal).needs(Needs::Member),
    unary("/etcdserverpb.Maintenance/Status", |s, call| serve(call, &s.maintenance, Maintenance::status))
        .gateway(&["maintenance/status"]).on_learners().needs(Needs::Nothing),
    unary("/etcdserverpb.Maintenance/Defragment", |s, call| serve(call, &s.maintenance, Maintenance::defragment))
        .gateway(&["maintenance/defragment"]).needs(Needs::Member),
    unary("/etcdserverpb.Maintenance/Hash", |s, call| serve(call, &s.maintenance, Maintenance::hash))
        .gateway(&["maintenance/hash"]).needs(Needs::Cluster),
    unary("/etcdserverpb.Maintenance/HashKV", |s, call| serve(call, &s.maintenance, Maintenance::hash_kv))
        .gateway(&["maintenance/hashkv"]).needs(Needs::Cluster),
    server_stream("/etcdserverpb.Maintenance/Snapshot", |s, call| snapshot_stream::serve(&s.member, call))
        .gateway(&["maintenance/snapshot"]).on_learners().needs(Needs::Cluster),
    unary("/etcdserverpb.Maintenance/MoveLeader", |s, call| serve(call, &s.maintenance, Maintenance::move_leader))
        .gateway(&["maintenance/transfer-leadership"]).needs(Needs::Cluster),
    unary("/etcdserverpb.Maintenance/Downgrade", |s, call| serve(call, &s.maintenance, Maintenance::downgrade))
        .gateway(&["maintenance/downgrade"]).proposes(Normal).needs(Needs::Cluster),

    unary("/etcdserverpb.Auth/AuthEnable", |s, call| serve(call, &s.auth, Auth::auth_enable))
        .gateway(&["auth/enable"]).proposes(Normal),
    unary("/etcdserverpb.Auth/AuthDisable", |s, call| serve(call, &s.auth, Auth::auth_disable))
        .gateway(&["auth/disable"]).proposes(Normal),
    unary("/etcdserverpb.Auth/AuthStatus", |s, call| serve(call, &s.auth, Auth::auth_status))
        .gateway(&["auth/status"]).proposes(Normal).needs(Needs::Cluster),
    unary("/etcdserverpb.Auth/Authenticate", |s, call| serve(call, &s.auth, Auth::authenticate))
        .gateway(&["auth/authenticate"]).proposes(Normal).needs(Needs::Log),
    unary("/etcdserverpb.Auth/UserAdd", |s, call| serve(call, &s.auth, Auth::user_add))
        .gateway(&["auth/user/add"]).proposes(Normal),
    unary("/etcdserverpb.Auth/UserGet", |s, call| serve(call, &s.auth, Auth::user_get))
        .gateway(&["auth/user/get"]).proposes(Normal),
    unary("/etcdserverpb.Auth/UserList", |s, call| serve(call, &s.auth, Auth::user_list))
        .gateway(&["auth/user/list"]).proposes(Normal),
    unary("/etcdserverpb.Auth/UserDelete", |s, call| serve(call, &s.auth, Auth::user_delete))
        .gateway(&["auth/user/delete"]).proposes(Normal),
    unary("/etcdserverpb.Auth/UserChangePassword", |s, call| serve(call, &s.auth, Auth::user_change_password))
        .gateway(&["auth/user/changepw"]).proposes(Normal),
    unary("/etcdserverpb.Auth/UserGrantRole", |s, call| serve(call, &s.auth, Auth::user_grant_role))
        .gateway(&["auth/user/grant"]).proposes(Normal),
    unary("/etcdserverpb.Auth/UserRevokeRole", |s, call| serve(call, &s.auth, Auth::user_revoke_role))
        .gateway(&["auth/user/revoke"]).proposes(Normal),
    unary("/etcdserverpb.Auth/RoleAdd", |s, call| serve(call, &s.auth, Auth::role_add))
        .gateway(&["auth/role/add"]).proposes(Normal),
    unary("/etcdserverpb.Auth/RoleGet", |s, call| serve(call, &s.auth, Auth::role_get))
        .gateway(&["auth/role/get"]).proposes(Normal),
    unary("/etcdserverpb.Auth/RoleList", |s, call| serve(call, &s.auth, Auth::role_list))
        .gateway(&["auth/role/list"]).proposes(Normal),
    unary("/etcdserverpb.Auth/RoleDelete", |s, call| serve(call, &s.auth, Auth::role_delete))
        .gateway(&["auth/role/delete"]).proposes(Normal),
    unary("/etcdserverpb.Auth/RoleGrantPermission", |s, call| serve(call, &s.auth, Auth::role_grant_permission))
        .gateway(&["auth/role/grant"]).proposes(Normal),
    unary("/etcdserverpb.Auth/RoleRevokePermission", |s, call| serve(call, &s.auth, Auth::role_revoke_permission))
        .gateway(&["auth/role/revoke"]).proposes(Normal),

    unary("/v3lockpb.Lock/Lock", |s, call| s.lock.lock(call))
        .gateway(&["lock/lock"]).proposes(Bulk),
    unary("/v3lockpb.Lock/Unlock", |s, call| s.lock.unlock(call))
        .gateway(&["lock/unlock"]).proposes(Normal),

    unary("/v3electionpb.Election/Campaign", |s, call| s.election.campaign(call))
        .gateway(&["election/campaign"]).proposes(Bulk),
    unary("/v3electionpb.Election/Proclaim", |s, call| s.election.proclaim(call))
        .gateway(&["election/proclaim"]).proposes(Bulk),
    unary("/v3electionpb.Election/Leader", |s, call| s.election.leader(call))
        .gateway(&["election/leader"]),
    server_stream("/v3electionpb.Election/Observe", |s, call| s.election.observe(call))
        .gateway(&["election/observe"]),
    unary("/v3electionpb.Election/Resign", |s, call| s.election.resign(call))
        .gateway(&["election/resign"]).proposes(Normal),

    unary("/keystead.history.History/Changes", |s, call| serve(call, &s.history, History::changes))
        .gateway(&["keystead/history/changes"]).needs(Needs::Data),
    unary("/keystead.history.History/RevisionAt", |s, call| serve(call, &s.history, History::revision_at))
        .gateway(&["keystead/history/revision"]).needs(Needs::Data),
    unary("/keystead.history.History/Enable", |s, call| serve(call, &s.history, History::enable))
        .proposes(Normal).needs(Needs::Cluster),
    server_stream("/keystead.history.History/Snapshot", |s, call| snapshot_stream::serve_with_authors(&s.member, call))
        .on_learners().needs(Needs::Cluster),
    server_stream("/keystead.history.History/Salvage", |s, call| snapshot_stream::serve_salvage(&s.member, call))
        .on_learners().needs(Needs::Cluster),

    server_stream("/keystead.replication.Replication/Changes", |s, call| replication::changes::serve(&s.member, call))
        .needs(Needs::Cluster),
    unary("/keystead.replication.Replication/Status", |s, call| serve(call, &s.replication, Replication::status))
        .on_learners().needs(Needs::Nothing),
    unary("/keystead.replication.Replication/Demote", |s, call| serve(call, &s.replication, Replication::demote))
        .needs(Needs::Cluster),
    unary("/keystead.replication.Replication/Promote", |s, call| serve(call, &s.replication, Replication::promote))
        .needs(Needs::Cluster),
    unary("/keystead.replication.Replication/Abort", |s, call| serve(call, &s.replication, Replication::abort))
        .needs(Needs::Cluster),
    unary("/keystead.replication.Replication/Resume", |s, call| serve(call, &s.replication, Replication::resume))
        .needs(Needs::Cluster),
    unary("/keystead.replication.Replication/HandOver", |s, call| serve(call, &s.replication, Replication::hand_over))
        .needs(Needs::Cluster),

    unary("/keystead.top.Top/Load", |s, call| serve(call, &s.top, Top::load))
        .gateway(&["keystead/top/load"]).on_learners().needs(Needs::Clients),
    unary("/keystead.top.Top/Space", |s, call| serve(call, &s.top, Top::space))
        .gateway(&["keystead/top/space"]).on_learners().needs(Needs::Clients),
    unary("/keystead.top.Top/Disconnect", |s, call| s.top.disconnect(call))
        .gateway(&["keystead/top/disconnect"]).on_learners().needs(Needs::Clients),

    unary("/grpc.health.v1.Health/Check", |_, call| health::check(call)).needs(Needs::Nothing),
    server_stream("/grpc.health.v1.Health/Watch", |_, call| health::watch(call)).needs(Needs::Nothing),
];

/// Returns the route for the path of a call.
pub(super) fn find(path: &str) -> Option<&'static Route> {
    ROUTES.iter().find(|route| route.rpc.path == path)
}

/// Returns all methods, in the order of the table.
pub(crate) fn rpcs() -> impl Iterator<Item = &'static Rpc> {
    ROUTES.iter().map(|route| &route.rpc)
}

/// Returns the method for a path of the JSON gateway below `/v3/`.
pub(super) fn by_gateway_path(path: &str) -> Option<&'static Rpc> {
    rpcs().find(|rpc| rpc.gateway_paths.contains(&path))
}

/// grpc-go's text for a path that names no method.
pub(super) fn describe_unknown(path: &str) -> String {
    match split_path(path) {
        Some((service, method)) if rpcs().any(|rpc| rpc.names().0 == service) => {
            format!("unknown method {method} for service {service}")
        }
        Some((service, _)) => format!("unknown service {service}"),
        None => format!("malformed method name: {path:?}"),
    }
}

const fn unary(path: &'static str, serve: Serve) -> Route {
    Route::new(path, Streaming::Neither, serve)
}

const fn server_stream(path: &'static str, serve: Serve) -> Route {
    Route::new(path, Streaming::Server, serve)
}

const fn bidi_stream(path: &'static str, serve: Serve) -> Route {
    Route::new(path, Streaming::Both, serve)
}

impl Route {
    const fn new(path: &'static str, streaming: Streaming, serve: Serve) -> Self {
        Self {
            rpc: Rpc {
                path,
                streaming,
                gateway_paths: &[],
                operation: None,
            },
            serve,
            priority: None,
            on_learners: false,
            needs: Needs::Primary,
        }
    }

    const fn gateway(mut self, paths: &'static [&'static str]) -> Self {
        self.rpc.gateway_paths = paths;
        self
    }

    const fn proposes(mut self, priority: Priority) -> Self {
        self.priority = Some(priority);
        self
    }

    const fn operation(mut self, operation: KvOperation) -> Self {
        self.rpc.operation = Some(operation);
        self
    }

    const fn on_learners(mut self) -> Self {
        self.on_learners = true;
        self
    }

    const fn needs(mut self, needs: Needs) -> Self {
        self.needs = needs;
        self
    }
}

#[cfg(test)]
mod tests {
    use prost_reflect::DescriptorPool;

    use super::*;

    #[test]
    fn the_table_has_exactly_the_methods_of_the_proto_files() {
        let pool = DescriptorPool::decode(keystead_proto::DESCRIPTORS).expect("descriptors");
        let mut declared = 0;
        for service in pool.services() {
            for method in service.methods() {
                let path = format!("/{}/{}", service.full_name(), method.name());
                let streaming = match (method.is_client_streaming(), method.is_server_streaming()) {
                    (false, false) => Streaming::Neither,
                    (false, true) => Streaming::Server,
                    (true, _) => Streaming::Both,
                };
                let listed = find(&path).map(|route| route.rpc.streaming);
                assert_eq!(listed, Some(streaming), "the row of {path}");
                declared += 1;
            }
        }
        let public = rpcs().filter(|rpc| !rpc.path.starts_with("/keystead.replication."));
        assert_eq!(public.count(), declared);
    }

    #[test]
    fn each_path_of_the_gateway_leads_to_its_own_method() {
        for rpc in rpcs() {
            for path in rpc.gateway_paths {
                assert_eq!(by_gateway_path(path).map(|it| it.path), Some(rpc.path));
            }
        }
    }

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
