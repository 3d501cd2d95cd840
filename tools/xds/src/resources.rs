//! The kinds of resources, and the two that do not depend on the registry.

use bytes::Bytes;
use prost::Message;

use crate::messages::{
    API_VERSION_V3, Any, ApiListener, CircuitBreakers, Cluster, ConfigSource, DISCOVERY_TYPE_EDS,
    Duration, EdsClusterConfig, HttpConnectionManager, HttpFilter, Listener, OutlierDetection,
    Route, RouteConfiguration, Thresholds, VirtualHost,
};

const ROUTER: &str = "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router";
const CONNECTION_MANAGER: &str = "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";
/// Without a threshold, clients limit themselves to 1,024 calls. Some read it as a signed integer.
const UNLIMITED: u32 = i32::MAX as u32;
/// The default TTL of a registration, after which a killed endpoint has left the registry.
const EJECTION_TIME: Duration = Duration {
    seconds: 10,
    nanos: 0,
};

/// A type of resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Cluster,
    Assignment,
    Listener,
}

impl Kind {
    /// In the order in which the specification wants updates to be sent.
    pub(crate) const ALL: [Kind; 3] = [Kind::Cluster, Kind::Assignment, Kind::Listener];

    pub(crate) fn type_url(self) -> &'static str {
        match self {
            Kind::Cluster => "type.googleapis.com/envoy.config.cluster.v3.Cluster",
            Kind::Assignment => {
                "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"
            }
            Kind::Listener => "type.googleapis.com/envoy.config.listener.v3.Listener",
        }
    }
}

/// A gRPC client's listener.
pub(crate) fn listener(name: &str, routes: Vec<Route>) -> Bytes {
    let host = VirtualHost {
        name: name.into(),
        domains: vec!["*".into()],
        routes,
    };
    let manager = HttpConnectionManager {
        stat_prefix: "keystead".into(),
        route_config: RouteConfiguration {
            virtual_hosts: vec![host],
        },
        http_filters: vec![HttpFilter {
            name: "router".into(),
            typed_config: any(ROUTER, Bytes::new()),
        }],
    };
    let api_listener = any(CONNECTION_MANAGER, manager.encode_to_vec().into());
    let listener = Listener {
        name: name.into(),
        api_listener: ApiListener { api_listener },
    };
    listener.encode_to_vec().into()
}

/// A round-robin cluster, which gets the assignment of the same name on the same stream.
pub(crate) fn cluster(name: &str, is_for_envoy: bool) -> Bytes {
    let eds_config = ConfigSource {
        ads: (),
        resource_api_version: API_VERSION_V3,
    };
    let cluster = Cluster {
        name: name.into(),
        r#type: DISCOVERY_TYPE_EDS,
        eds_cluster_config: EdsClusterConfig { eds_config },
        circuit_breakers: CircuitBreakers {
            thresholds: vec![Thresholds {
                max_connections: UNLIMITED,
                max_pending_requests: UNLIMITED,
                max_requests: UNLIMITED,
                max_retries: UNLIMITED,
            }],
        },
        outlier_detection: is_for_envoy.then(eject_unreachable),
    };
    cluster.encode_to_vec().into()
}

/// Makes Envoy avoid the endpoints to which it cannot connect, as gRPC does by itself. An error
/// response ejects none, because its cause may be the request.
fn eject_unreachable() -> OutlierDetection {
    OutlierDetection {
        interval: Duration {
            seconds: 1,
            nanos: 0,
        },
        base_ejection_time: EJECTION_TIME,
        max_ejection_time: EJECTION_TIME,
        max_ejection_percent: 100,
        split_external_local_origin_errors: true,
        consecutive_local_origin_failure: 2,
        enforcing_consecutive_5xx: 0,
        enforcing_success_rate: 0,
        enforcing_local_origin_success_rate: 0,
    }
}

pub(crate) fn any(type_url: &str, value: Bytes) -> Any {
    let type_url = type_url.into();
    Any { type_url, value }
}
