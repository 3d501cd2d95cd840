//! The messages of xDS v3, with only the fields that this server uses. Names and tags are those of
//! Envoy's `.proto` files, with which `tests/ecosystem/xds` decodes them. A `oneof` appears as its
//! used fields, and a message of type `u32` is a `google.protobuf.UInt32Value`.

use bytes::Bytes;
use prost::Message;

pub(crate) const DISCOVERY_TYPE_EDS: i32 = 3;
pub(crate) const API_VERSION_V3: i32 = 2;
pub(crate) const HEALTH_STATUS_HEALTHY: i32 = 1;

#[derive(Message)]
pub(crate) struct DiscoveryRequest {
    #[prost(message, optional, tag = "2")]
    pub node: Option<Node>,
    #[prost(string, repeated, tag = "3")]
    pub resource_names: Vec<String>,
    #[prost(string, tag = "4")]
    pub type_url: String,
    #[prost(string, tag = "5")]
    pub response_nonce: String,
    #[prost(message, optional, tag = "6")]
    pub error_detail: Option<ErrorDetail>,
}

#[derive(Message)]
pub(crate) struct DiscoveryResponse {
    #[prost(string, tag = "1")]
    pub version_info: String,
    #[prost(message, repeated, tag = "2")]
    pub resources: Vec<Any>,
    #[prost(string, tag = "4")]
    pub type_url: String,
    #[prost(string, tag = "5")]
    pub nonce: String,
}

#[derive(Message)]
pub(crate) struct Node {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(message, optional, tag = "4")]
    pub locality: Option<Locality>,
}

#[derive(Message)]
pub(crate) struct Locality {
    #[prost(string, tag = "2")]
    pub zone: String,
    #[prost(string, tag = "3")]
    pub sub_zone: String,
}

/// A `google.rpc.Status`.
#[derive(Message)]
pub(crate) struct ErrorDetail {
    #[prost(string, tag = "2")]
    pub message: String,
}

#[derive(Message)]
pub(crate) struct Any {
    #[prost(string, tag = "1")]
    pub type_url: String,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
}

#[derive(Message)]
pub(crate) struct Listener {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, required, tag = "19")]
    pub api_listener: ApiListener,
}

#[derive(Message)]
pub(crate) struct ApiListener {
    #[prost(message, required, tag = "1")]
    pub api_listener: Any,
}

#[derive(Message)]
pub(crate) struct HttpConnectionManager {
    #[prost(string, tag = "2")]
    pub stat_prefix: String,
    #[prost(message, required, tag = "4")]
    pub route_config: RouteConfiguration,
    #[prost(message, repeated, tag = "5")]
    pub http_filters: Vec<HttpFilter>,
}

#[derive(Message)]
pub(crate) struct HttpFilter {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, required, tag = "4")]
    pub typed_config: Any,
}

#[derive(Message)]
pub(crate) struct RouteConfiguration {
    #[prost(message, repeated, tag = "2")]
    pub virtual_hosts: Vec<VirtualHost>,
}

#[derive(Message)]
pub(crate) struct VirtualHost {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, repeated, tag = "2")]
    pub domains: Vec<String>,
    #[prost(message, repeated, tag = "3")]
    pub routes: Vec<Route>,
}

#[derive(Clone, Message)]
pub(crate) struct Route {
    #[prost(message, required, tag = "1")]
    pub r#match: RouteMatch,
    #[prost(message, required, tag = "2")]
    pub route: RouteAction,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct RouteMatch {
    #[prost(string, tag = "1")]
    pub prefix: String,
    #[prost(string, tag = "2")]
    pub path: String,
}

#[derive(Clone, Message)]
pub(crate) struct RouteAction {
    #[prost(string, tag = "1")]
    pub cluster: String,
    #[prost(message, optional, tag = "9")]
    pub retry_policy: Option<RetryPolicy>,
    #[prost(message, optional, tag = "36")]
    pub max_stream_duration: Option<MaxStreamDuration>,
}

#[derive(Clone, Message)]
pub(crate) struct RetryPolicy {
    #[prost(string, tag = "1")]
    pub retry_on: String,
    #[prost(message, required, tag = "2")]
    pub num_retries: u32,
    #[prost(message, required, tag = "8")]
    pub retry_back_off: RetryBackOff,
}

#[derive(Clone, Message)]
pub(crate) struct RetryBackOff {
    #[prost(message, required, tag = "1")]
    pub base_interval: Duration,
    #[prost(message, required, tag = "2")]
    pub max_interval: Duration,
}

#[derive(Clone, Message)]
pub(crate) struct MaxStreamDuration {
    #[prost(message, required, tag = "1")]
    pub max_stream_duration: Duration,
}

/// A `google.protobuf.Duration` that is not negative.
#[derive(Clone, Copy, PartialEq, PartialOrd, Message)]
pub(crate) struct Duration {
    #[prost(uint64, tag = "1")]
    pub seconds: u64,
    #[prost(uint32, tag = "2")]
    pub nanos: u32,
}

#[derive(Message)]
pub(crate) struct Cluster {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(int32, tag = "2")]
    pub r#type: i32,
    #[prost(message, required, tag = "3")]
    pub eds_cluster_config: EdsClusterConfig,
    #[prost(message, required, tag = "10")]
    pub circuit_breakers: CircuitBreakers,
    #[prost(message, optional, tag = "19")]
    pub outlier_detection: Option<OutlierDetection>,
}

#[derive(Message)]
pub(crate) struct CircuitBreakers {
    #[prost(message, repeated, tag = "1")]
    pub thresholds: Vec<Thresholds>,
}

#[derive(Message)]
pub(crate) struct Thresholds {
    #[prost(message, required, tag = "2")]
    pub max_connections: u32,
    #[prost(message, required, tag = "3")]
    pub max_pending_requests: u32,
    #[prost(message, required, tag = "4")]
    pub max_requests: u32,
    #[prost(message, required, tag = "5")]
    pub max_retries: u32,
}

#[derive(Message)]
pub(crate) struct OutlierDetection {
    #[prost(message, required, tag = "2")]
    pub interval: Duration,
    #[prost(message, required, tag = "3")]
    pub base_ejection_time: Duration,
    #[prost(message, required, tag = "4")]
    pub max_ejection_percent: u32,
    #[prost(message, required, tag = "5")]
    pub enforcing_consecutive_5xx: u32,
    #[prost(message, required, tag = "6")]
    pub enforcing_success_rate: u32,
    #[prost(bool, tag = "12")]
    pub split_external_local_origin_errors: bool,
    #[prost(message, required, tag = "13")]
    pub consecutive_local_origin_failure: u32,
    #[prost(message, required, tag = "15")]
    pub enforcing_local_origin_success_rate: u32,
    #[prost(message, required, tag = "21")]
    pub max_ejection_time: Duration,
}

#[derive(Message)]
pub(crate) struct EdsClusterConfig {
    #[prost(message, required, tag = "1")]
    pub eds_config: ConfigSource,
}

#[derive(Message)]
pub(crate) struct ConfigSource {
    #[prost(message, required, tag = "3")]
    pub ads: (),
    #[prost(int32, tag = "6")]
    pub resource_api_version: i32,
}

#[derive(Message)]
pub(crate) struct ClusterLoadAssignment {
    #[prost(string, tag = "1")]
    pub cluster_name: String,
    #[prost(message, repeated, tag = "2")]
    pub endpoints: Vec<LocalityLbEndpoints>,
}

#[derive(Message)]
pub(crate) struct LocalityLbEndpoints {
    #[prost(message, required, tag = "1")]
    pub locality: Locality,
    #[prost(message, repeated, tag = "2")]
    pub lb_endpoints: Vec<LbEndpoint>,
    #[prost(message, required, tag = "3")]
    pub load_balancing_weight: u32,
    #[prost(uint32, tag = "5")]
    pub priority: u32,
}

#[derive(Message)]
pub(crate) struct LbEndpoint {
    #[prost(message, required, tag = "1")]
    pub endpoint: Endpoint,
    #[prost(int32, tag = "2")]
    pub health_status: i32,
    #[prost(message, required, tag = "4")]
    pub load_balancing_weight: u32,
}

#[derive(Message)]
pub(crate) struct Endpoint {
    #[prost(message, required, tag = "1")]
    pub address: Address,
}

#[derive(Message)]
pub(crate) struct Address {
    #[prost(message, required, tag = "1")]
    pub socket_address: SocketAddress,
}

#[derive(Message)]
pub(crate) struct SocketAddress {
    #[prost(string, tag = "2")]
    pub address: String,
    #[prost(uint32, tag = "3")]
    pub port_value: u32,
}
