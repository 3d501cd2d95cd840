//! The bootstrap configuration of a new member: its own identity and its initial cluster.

use std::net::SocketAddr;
use std::time::Duration;

use keystead_tls as tls;

/// The URL at which a member is reached by the others, unless it is given another.
pub const DEFAULT_PEER_URL: &str = "http://localhost:2380";

/// The options that determine the cluster of a new member.
#[derive(Clone, Debug)]
pub struct Config {
    /// The member's name.
    pub name: String,
    /// The member's sorted peer URLs.
    pub advertise_peer_urls: Vec<String>,
    /// The value of `--initial-cluster`. Without it and without `discovery`, the member is alone.
    pub initial_cluster: Option<String>,
    /// Replaces `initial_cluster`.
    pub discovery: Option<Discovery>,
    /// Whether the member creates the cluster or joins it.
    pub state: ClusterState,
    /// The value of `--join-peer-urls`.
    pub join_peer_urls: Vec<String>,
    /// Whether the data directory keeps the data of a removed member, which must not bootstrap a
    /// second cluster.
    pub was_removed: bool,
    /// The value of `--initial-cluster-token`, from which the ids are derived.
    pub cluster_token: String,
}

/// The value of `--initial-cluster-state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterState {
    /// The member is an initial member of a new cluster.
    New,
    /// An operator has added the member to a running cluster.
    Existing,
    /// The member finds out whether the cluster exists, and adds itself if so.
    Auto,
}

/// Where a new member finds the initial members of its cluster.
#[derive(Clone, Debug)]
pub enum Discovery {
    /// In DNS, as with etcd's `--discovery-srv`.
    Srv(SrvRecords),
    /// In another etcd or Keystead, as with etcd's `--discovery-endpoints`. The cluster token is
    /// then the discovery token.
    Registry(Box<Registry>),
}

/// Another cluster, in whose keys the initial members register.
#[derive(Clone, Debug)]
pub struct Registry {
    /// Its endpoints, which are tried in turn.
    pub endpoints: Vec<RegistryEndpoint>,
    /// The name and password for its users.
    pub user: Option<(String, String)>,
    /// The certificates for encrypted endpoints.
    pub tls: tls::ConnectorSettings,
    /// How long a connection may take.
    pub dial_timeout: Duration,
    /// How long a request may take, once connected.
    pub request_timeout: Duration,
    /// The time between two pings on a connection in use.
    pub keepalive_interval: Duration,
    /// How long to wait for the response to a keepalive ping.
    pub keepalive_timeout: Duration,
}

/// An endpoint of a [`Registry`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegistryEndpoint {
    /// `host:port`.
    pub address: String,
    /// Whether connections use TLS.
    pub encrypted: bool,
}

/// DNS SRV records that list the initial members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SrvRecords {
    /// The domain of the records.
    pub domain: String,
    /// Distinguishes several clusters in one domain. It is appended to the service name after a
    /// dash, and may be empty.
    pub service_name: String,
    /// The DNS servers to ask. If empty, those of this machine.
    pub nameservers: Vec<SocketAddr>,
}

impl Default for Config {
    /// etcd's defaults.
    fn default() -> Self {
        Self {
            name: "default".into(),
            advertise_peer_urls: vec![DEFAULT_PEER_URL.into()],
            initial_cluster: None,
            discovery: None,
            state: ClusterState::New,
            join_peer_urls: Vec::new(),
            was_removed: false,
            cluster_token: "etcd-cluster".into(),
        }
    }
}
