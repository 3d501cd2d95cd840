//! All unary RPCs. Each request type knows its service and its response type, and masks the fields
//! of the response that differ between any two servers.

use keystead_proto::etcdserverpb::auth_client::AuthClient;
use keystead_proto::etcdserverpb::cluster_client::ClusterClient;
use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::lease_client::LeaseClient;
use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::*;
use keystead_proto::health::health_client::HealthClient;
use keystead_proto::health::{HealthCheckRequest, HealthCheckResponse};
use keystead_proto::v3electionpb::election_client::ElectionClient;
use keystead_proto::v3electionpb::*;
use keystead_proto::v3lockpb::lock_client::LockClient;
use keystead_proto::v3lockpb::*;
use tonic::transport::Channel;
use tonic::{Request, Status};

/// Responses may exceed tonic's default limit of 4 MB. etcd sets no limit.
const RESPONSE_BYTES: usize = usize::MAX;

/// A request of a unary RPC.
#[allow(async_fn_in_trait)]
pub trait Unary: std::fmt::Debug {
    /// What the server responds.
    type Response: std::fmt::Debug;
    /// Calls the RPC with an auth token if there is one.
    async fn send_as(self, channel: Channel, token: Option<&str>)
    -> Result<Self::Response, Status>;
    /// Calls the RPC.
    async fn send(self, channel: Channel) -> Result<Self::Response, Status>
    where
        Self: Sized,
    {
        self.send_as(channel, None).await
    }
    /// Replaces values that differ between any two servers with constants. Values that are not set
    /// stay unset.
    fn mask(response: &mut Self::Response);
}

macro_rules! unary {
    ($($request:ty => $client:ident.$method:ident -> $response:ty { $mask:expr })*) => {$(
        impl Unary for $request {
            type Response = $response;
            async fn send_as(self, channel: Channel, token: Option<&str>) -> Result<$response, Status> {
                let mut client = $client::new(channel).max_decoding_message_size(RESPONSE_BYTES);
                client.$method(with_token(self, token)).await.map(tonic::Response::into_inner)
            }
            fn mask(response: &mut $response) {
                let mask: fn(&mut $response) = $mask;
                mask(response);
            }
        }
    )*};
}

unary! {
    RangeRequest => KvClient.range -> RangeResponse { |response| header(&mut response.header) }
    PutRequest => KvClient.put -> PutResponse { |response| header(&mut response.header) }
    DeleteRangeRequest => KvClient.delete_range -> DeleteRangeResponse { |response| header(&mut response.header) }
    TxnRequest => KvClient.txn -> TxnResponse { |response| header(&mut response.header) }
    CompactionRequest => KvClient.compact -> CompactionResponse { |response| header(&mut response.header) }
    LeaseGrantRequest => LeaseClient.lease_grant -> LeaseGrantResponse { |response| header(&mut response.header) }
    LeaseRevokeRequest => LeaseClient.lease_revoke -> LeaseRevokeResponse { |response| header(&mut response.header) }
    LeaseTimeToLiveRequest => LeaseClient.lease_time_to_live -> LeaseTimeToLiveResponse { |response| {
        header(&mut response.header);
        if (1..=response.granted_ttl).contains(&response.ttl) {
            response.ttl = response.granted_ttl;
        }
        // etcd returns the keys in the random order of a hash map.
        response.keys.sort();
    } }
    LeaseLeasesRequest => LeaseClient.lease_leases -> LeaseLeasesResponse { |response| header(&mut response.header) }
    MemberListRequest => ClusterClient.member_list -> MemberListResponse { |response| {
        header(&mut response.header);
        members(&mut response.members);
    } }
    MemberAddRequest => ClusterClient.member_add -> MemberAddResponse { |response| {
        header(&mut response.header);
        response.member.iter_mut().for_each(member);
        members(&mut response.members);
    } }
    MemberRemoveRequest => ClusterClient.member_remove -> MemberRemoveResponse { |response| {
        header(&mut response.header);
        members(&mut response.members);
    } }
    MemberUpdateRequest => ClusterClient.member_update -> MemberUpdateResponse { |response| {
        header(&mut response.header);
        members(&mut response.members);
    } }
    MemberPromoteRequest => ClusterClient.member_promote -> MemberPromoteResponse { |response| {
        header(&mut response.header);
        members(&mut response.members);
    } }
    MoveLeaderRequest => MaintenanceClient.move_leader -> MoveLeaderResponse { |response| header(&mut response.header) }
    DowngradeRequest => MaintenanceClient.downgrade -> DowngradeResponse { |response| header(&mut response.header) }
    StatusRequest => MaintenanceClient.status -> StatusResponse { |response| {
        header(&mut response.header);
        response.version.truncate(3);
        // A new etcd reports version 3.5 until its version monitor has run once.
        response.storage_version.truncate(2);
        response.db_size = i64::from(response.db_size > 0);
        // A new Keystead uses no space yet; a new etcd already has pages for its empty buckets.
        response.db_size_in_use = 1;
        response.leader = response.leader.min(1);
        response.raft_index = response.raft_index.min(1);
        response.raft_term = response.raft_term.min(1);
        response.raft_applied_index = response.raft_applied_index.min(1);
    } }
    AlarmRequest => MaintenanceClient.alarm -> AlarmResponse { |response| {
        header(&mut response.header);
        response.alarms.iter_mut().for_each(|alarm| alarm.member_id = alarm.member_id.min(1));
    } }
    HashRequest => MaintenanceClient.hash -> HashResponse { |response| {
        header(&mut response.header);
        response.hash = 1;
    } }
    HashKvRequest => MaintenanceClient.hash_kv -> HashKvResponse { |response| header(&mut response.header) }
    DefragmentRequest => MaintenanceClient.defragment -> DefragmentResponse { |response| header(&mut response.header) }
    LockRequest => LockClient.lock -> LockResponse { |response| header(&mut response.header) }
    UnlockRequest => LockClient.unlock -> UnlockResponse { |response| header(&mut response.header) }
    CampaignRequest => ElectionClient.campaign -> CampaignResponse { |response| header(&mut response.header) }
    ProclaimRequest => ElectionClient.proclaim -> ProclaimResponse { |response| header(&mut response.header) }
    LeaderRequest => ElectionClient.leader -> LeaderResponse { |response| header(&mut response.header) }
    ResignRequest => ElectionClient.resign -> ResignResponse { |response| header(&mut response.header) }
    AuthEnableRequest => AuthClient.auth_enable -> AuthEnableResponse { |response| header(&mut response.header) }
    AuthDisableRequest => AuthClient.auth_disable -> AuthDisableResponse { |response| header(&mut response.header) }
    AuthStatusRequest => AuthClient.auth_status -> AuthStatusResponse { |response| header(&mut response.header) }
    AuthenticateRequest => AuthClient.authenticate -> AuthenticateResponse { |response| {
        header(&mut response.header);
        response.token.truncate(0);
    } }
    AuthUserAddRequest => AuthClient.user_add -> AuthUserAddResponse { |response| header(&mut response.header) }
    AuthUserGetRequest => AuthClient.user_get -> AuthUserGetResponse { |response| header(&mut response.header) }
    AuthUserListRequest => AuthClient.user_list -> AuthUserListResponse { |response| header(&mut response.header) }
    AuthUserDeleteRequest => AuthClient.user_delete -> AuthUserDeleteResponse { |response| header(&mut response.header) }
    AuthUserChangePasswordRequest => AuthClient.user_change_password -> AuthUserChangePasswordResponse { |response| {
        header(&mut response.header);
    } }
    AuthUserGrantRoleRequest => AuthClient.user_grant_role -> AuthUserGrantRoleResponse { |response| {
        header(&mut response.header);
    } }
    AuthUserRevokeRoleRequest => AuthClient.user_revoke_role -> AuthUserRevokeRoleResponse { |response| {
        header(&mut response.header);
    } }
    AuthRoleAddRequest => AuthClient.role_add -> AuthRoleAddResponse { |response| header(&mut response.header) }
    AuthRoleGetRequest => AuthClient.role_get -> AuthRoleGetResponse { |response| header(&mut response.header) }
    AuthRoleListRequest => AuthClient.role_list -> AuthRoleListResponse { |response| header(&mut response.header) }
    AuthRoleDeleteRequest => AuthClient.role_delete -> AuthRoleDeleteResponse { |response| header(&mut response.header) }
    AuthRoleGrantPermissionRequest => AuthClient.role_grant_permission -> AuthRoleGrantPermissionResponse { |response| {
        header(&mut response.header);
    } }
    AuthRoleRevokePermissionRequest => AuthClient.role_revoke_permission -> AuthRoleRevokePermissionResponse { |response| {
        header(&mut response.header);
    } }
    HealthCheckRequest => HealthClient.check -> HealthCheckResponse { |_| () }
}

/// Adds an auth token to a request.
pub(crate) fn with_token<T>(message: T, token: Option<&str>) -> Request<T> {
    let mut request = Request::new(message);
    if let Some(token) = token {
        let token = token.parse().expect("a token is visible ASCII");
        request.metadata_mut().insert("token", token);
    }
    request
}

/// Replaces ids and terms with 1 if they are set.
pub(crate) fn header(header: &mut Option<ResponseHeader>) {
    if let Some(header) = header {
        header.cluster_id = header.cluster_id.min(1);
        header.member_id = header.member_id.min(1);
        header.raft_term = header.raft_term.min(1);
    }
}

/// Sorts members in a way that does not depend on their random ids.
fn members(members: &mut [Member]) {
    members.iter_mut().for_each(member);
    members.sort_by_key(|member| (member.is_learner, member.name.is_empty()));
}

fn member(member: &mut Member) {
    member.id = member.id.min(1);
    for url in member.peer_urls.iter_mut().chain(&mut member.client_urls) {
        if let Some(port) = url.rfind(':') {
            url.truncate(port);
        }
    }
}
