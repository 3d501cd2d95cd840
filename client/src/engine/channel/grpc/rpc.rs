//! All RPCs that the client uses: path, message types, and whether they change anything. Retries
//! depend on the latter.

use std::marker::PhantomData;

use keystead_proto::etcdserverpb::*;
use keystead_proto::replication::{Batch, ChangesRequest};

/// Whether a call changes anything on the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The call changes nothing and may be repeated after any failure.
    Read,
    /// The call may change something, so it is repeated only if it certainly was not applied.
    Write,
    /// A transaction that writes, and has a read that the server may refuse. Up to etcd 3.6 only
    /// the responding member runs such reads. If it refuses one, the other members still apply the
    /// writes.
    WriteWithReads,
    /// The promotion of a learner. A follower of etcd forwards it again if the leader's response is
    /// lost, and returns the last refusal.
    Promotion,
}

/// An RPC with request type `Q` and response type `A`.
pub(crate) struct Rpc<Q, A> {
    pub(crate) path: &'static str,
    pub(crate) effect: Effect,
    messages: PhantomData<fn(Q) -> A>,
}

macro_rules! rpcs {
    ($($(#[$doc:meta])* $name:ident = $effect:ident $path:literal ($q:ty) -> $a:ty;)*) => {$(
        $(#[$doc])*
        pub(crate) const $name: Rpc<$q, $a> =
            Rpc { path: $path, effect: Effect::$effect, messages: PhantomData };
    )*};
}

rpcs! {
    RANGE = Read "/etcdserverpb.KV/Range" (RangeRequest) -> RangeResponse;
    RANGE_STREAM = Read "/etcdserverpb.KV/RangeStream" (RangeRequest) -> RangeStreamResponse;
    PUT = Write "/etcdserverpb.KV/Put" (PutRequest) -> PutResponse;
    DELETE_RANGE = Write "/etcdserverpb.KV/DeleteRange" (DeleteRangeRequest) -> DeleteRangeResponse;
    TXN = Write "/etcdserverpb.KV/Txn" (TxnRequest) -> TxnResponse;
    TXN_WITH_READS = WriteWithReads "/etcdserverpb.KV/Txn" (TxnRequest) -> TxnResponse;
    /// A transaction whose operations, including nested ones, only read.
    READ_TXN = Read "/etcdserverpb.KV/Txn" (TxnRequest) -> TxnResponse;
    COMPACT = Write "/etcdserverpb.KV/Compact" (CompactionRequest) -> CompactionResponse;
    LEASE_GRANT = Write "/etcdserverpb.Lease/LeaseGrant" (LeaseGrantRequest) -> LeaseGrantResponse;
    LEASE_REVOKE = Write "/etcdserverpb.Lease/LeaseRevoke" (LeaseRevokeRequest) -> LeaseRevokeResponse;
    /// Renewing a lease twice has the same effect as once, so it may be repeated.
    LEASE_KEEP_ALIVE = Read "/etcdserverpb.Lease/LeaseKeepAlive" (LeaseKeepAliveRequest) -> LeaseKeepAliveResponse;
    LEASE_TIME_TO_LIVE = Read "/etcdserverpb.Lease/LeaseTimeToLive" (LeaseTimeToLiveRequest) -> LeaseTimeToLiveResponse;
    LEASE_LEASES = Read "/etcdserverpb.Lease/LeaseLeases" (LeaseLeasesRequest) -> LeaseLeasesResponse;
    WATCH = Read "/etcdserverpb.Watch/Watch" (WatchRequest) -> WatchResponse;
    MEMBER_LIST = Read "/etcdserverpb.Cluster/MemberList" (MemberListRequest) -> MemberListResponse;
    MEMBER_ADD = Write "/etcdserverpb.Cluster/MemberAdd" (MemberAddRequest) -> MemberAddResponse;
    MEMBER_REMOVE = Write "/etcdserverpb.Cluster/MemberRemove" (MemberRemoveRequest) -> MemberRemoveResponse;
    MEMBER_UPDATE = Write "/etcdserverpb.Cluster/MemberUpdate" (MemberUpdateRequest) -> MemberUpdateResponse;
    MEMBER_PROMOTE = Promotion "/etcdserverpb.Cluster/MemberPromote" (MemberPromoteRequest) -> MemberPromoteResponse;
    STATUS = Read "/etcdserverpb.Maintenance/Status" (StatusRequest) -> StatusResponse;
    /// An alarm request that only lists alarms.
    ALARMS = Read "/etcdserverpb.Maintenance/Alarm" (AlarmRequest) -> AlarmResponse;
    DISARM = Write "/etcdserverpb.Maintenance/Alarm" (AlarmRequest) -> AlarmResponse;
    DEFRAGMENT = Write "/etcdserverpb.Maintenance/Defragment" (DefragmentRequest) -> DefragmentResponse;
    HASH_KV = Read "/etcdserverpb.Maintenance/HashKV" (HashKvRequest) -> HashKvResponse;
    SNAPSHOT = Read "/etcdserverpb.Maintenance/Snapshot" (SnapshotRequest) -> SnapshotResponse;
    MOVE_LEADER = Write "/etcdserverpb.Maintenance/MoveLeader" (MoveLeaderRequest) -> MoveLeaderResponse;
    DOWNGRADE = Write "/etcdserverpb.Maintenance/Downgrade" (DowngradeRequest) -> DowngradeResponse;
    VALIDATE_DOWNGRADE = Read "/etcdserverpb.Maintenance/Downgrade" (DowngradeRequest) -> DowngradeResponse;
    /// The call creates a token and changes nothing else, so it may be repeated.
    AUTHENTICATE = Read "/etcdserverpb.Auth/Authenticate" (AuthenticateRequest) -> AuthenticateResponse;
    AUTH_ENABLE = Write "/etcdserverpb.Auth/AuthEnable" (AuthEnableRequest) -> AuthEnableResponse;
    AUTH_DISABLE = Write "/etcdserverpb.Auth/AuthDisable" (AuthDisableRequest) -> AuthDisableResponse;
    AUTH_STATUS = Read "/etcdserverpb.Auth/AuthStatus" (AuthStatusRequest) -> AuthStatusResponse;
    USER_ADD = Write "/etcdserverpb.Auth/UserAdd" (AuthUserAddRequest) -> AuthUserAddResponse;
    USER_DELETE = Write "/etcdserverpb.Auth/UserDelete" (AuthUserDeleteRequest) -> AuthUserDeleteResponse;
    USER_GET = Read "/etcdserverpb.Auth/UserGet" (AuthUserGetRequest) -> AuthUserGetResponse;
    USER_LIST = Read "/etcdserverpb.Auth/UserList" (AuthUserListRequest) -> AuthUserListResponse;
    USER_CHANGE_PASSWORD = Write "/etcdserverpb.Auth/UserChangePassword" (AuthUserChangePasswordRequest) -> AuthUserChangePasswordResponse;
    USER_GRANT_ROLE = Write "/etcdserverpb.Auth/UserGrantRole" (AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse;
    USER_REVOKE_ROLE = Write "/etcdserverpb.Auth/UserRevokeRole" (AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse;
    ROLE_ADD = Write "/etcdserverpb.Auth/RoleAdd" (AuthRoleAddRequest) -> AuthRoleAddResponse;
    ROLE_DELETE = Write "/etcdserverpb.Auth/RoleDelete" (AuthRoleDeleteRequest) -> AuthRoleDeleteResponse;
    ROLE_GET = Read "/etcdserverpb.Auth/RoleGet" (AuthRoleGetRequest) -> AuthRoleGetResponse;
    ROLE_LIST = Read "/etcdserverpb.Auth/RoleList" (AuthRoleListRequest) -> AuthRoleListResponse;
    ROLE_GRANT_PERMISSION = Write "/etcdserverpb.Auth/RoleGrantPermission" (AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse;
    ROLE_REVOKE_PERMISSION = Write "/etcdserverpb.Auth/RoleRevokePermission" (AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse;
    SALVAGE = Read "/keystead.history.History/Salvage" (SnapshotRequest) -> SnapshotResponse;
    SNAPSHOT_WITH_AUTHORS = Read "/keystead.history.History/Snapshot" (SnapshotRequest) -> SnapshotResponse;
    CHANGES = Read "/keystead.replication.Replication/Changes" (ChangesRequest) -> Batch;
}
