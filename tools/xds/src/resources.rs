//! The kinds of resources, and the two that follow from a name alone.

use bytes::Bytes;
use prost::Message;

use crate::messages::{
    API_VERSION_V3, Any, ApiListener, Cluster, ConfigSource, DISCOVERY_TYPE_EDS, EdsClusterConfig,
    HttpConnectionManager, HttpFilter, Listener, Route, RouteAction, RouteConfiguration,
    RouteMatch, VirtualHost,
};

const ROUTER: &str = "type.googleapis.com/envoy.extensions.filters.http.router.v3.Router";
const CONNECTION_MANAGER: &str = "type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager";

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

/// A gRPC client's listener, which routes every call to the cluster of the same name.
pub(crate) fn listener(name: &str) -> Bytes {
    let host = VirtualHost {
        name: name.into(),
        domains: vec!["*".into()],
        routes: vec![Route {
            r#match: RouteMatch { prefix: "/".into() },
            route: RouteAction {
                cluster: name.into(),
            },
        }],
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
pub(crate) fn cluster(name: &str) -> Bytes {
    let eds_config = ConfigSource {
        ads: (),
        resource_api_version: API_VERSION_V3,
    };
    let cluster = Cluster {
        name: name.into(),
        r#type: DISCOVERY_TYPE_EDS,
        eds_cluster_config: EdsClusterConfig { eds_config },
    };
    cluster.encode_to_vec().into()
}

pub(crate) fn any(type_url: &str, value: Bytes) -> Any {
    let type_url = type_url.into();
    Any { type_url, value }
}
