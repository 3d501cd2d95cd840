//! The validated configuration of a member. The command line builds it, so the member itself never
//! sees an invalid option. The defaults stand here, or in the configuration of the crate that reads
//! them; the flags and their help take them from [`Config::default`].

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use keystead_bootstrap::SelfSigned;
pub use keystead_bootstrap::{
    ClusterState, DEFAULT_PEER_URL, Discovery, Registry, RegistryEndpoint, SrvRecords,
};
use keystead_raft::{self as raft, Identity};
use keystead_state::{Limits, quota};
use keystead_tls as tls;

use crate::auth::{DEFAULT_BCRYPT_COST, TokenKind};
use crate::budget;
use crate::replicator::Replicator;
pub use crate::traces::Config as Traces;

/// The etcd release that this member behaves like and reports by default.
pub const REPORTED_VERSION: &str = "3.6.16";
/// The version of etcd's storage schema that the data corresponds to. Status reports it.
pub(crate) const STORAGE_VERSION: &str = "3.6.0";

/// The URL at which a member serves clients, unless it is given another.
pub const DEFAULT_CLIENT_URL: &str = "http://localhost:2379";

/// The default storage quota.
pub const DEFAULT_QUOTA_BYTES: i64 = quota::DEFAULT_BYTES as i64;

/// The default lifetime of an unused simple token: five minutes, as in etcd.
pub const DEFAULT_TOKEN_TTL: Duration = Duration::from_secs(300);

/// The configuration of a member.
#[derive(Clone, Debug)]
pub struct Config {
    /// The member's name.
    pub name: String,
    /// The data directory. If it does not exist, it is created with mode 0700.
    pub data_dir: PathBuf,
    /// The directory of the write-ahead log. By default it is inside `data_dir`.
    pub wal_dir: Option<PathBuf>,
    /// The addresses to listen on for clients. Port 0 chooses a free port; see
    /// `RunningMember::client_addresses`.
    pub listen_client: Vec<Listen>,
    /// The addresses that serve clients over HTTP only. If there are any, `listen_client` serves
    /// gRPC only.
    pub listen_client_http: Vec<Listen>,
    /// The addresses that serve health and metrics only.
    pub listen_metrics: Vec<Listen>,
    /// The addresses to listen on for other members.
    pub listen_peer: Vec<Listen>,
    /// Whether other processes may listen on the same TCP ports.
    pub share_ports: bool,
    /// The certificates for connections with clients. Required if an address in `listen_client` is
    /// encrypted.
    pub client_tls: Option<tls::Settings>,
    /// The certificates for connections between members. Required if an address in `listen_peer` is
    /// encrypted.
    pub peer_tls: Option<tls::Settings>,
    /// The address from which the member connects to others. Used only with `peer_tls`.
    pub peer_local_ip: Option<IpAddr>,
    /// Certificates that the member creates before it uses them.
    pub self_signed: Vec<SelfSigned>,
    /// Whether the common name in a client's certificate is the user of its calls without a token.
    pub users_from_certificates: bool,
    /// Whether the member turns authentication on before it serves clients, and refuses to turn it
    /// off.
    pub requires_auth: bool,
    /// The client URLs in the member list.
    pub advertise_client_urls: Vec<String>,
    /// The sorted peer URLs in the member list. The member's id is derived from them and the
    /// cluster token.
    pub advertise_peer_urls: Vec<String>,
    /// The initial members of a new cluster, as in etcd's `--initial-cluster`: `name=url`,
    /// separated by commas. Only used while the data directory is new.
    pub initial_cluster: Option<String>,
    /// Where the member finds the initial members, in place of `initial_cluster`. Only used while
    /// the data directory is new.
    pub discovery: Option<Discovery>,
    /// Whether a new member creates its cluster or joins it.
    pub cluster_state: ClusterState,
    /// Unless empty, the only peer URLs with which members other than the initial ones join in the
    /// start mode `auto`.
    pub join_peer_urls: Vec<String>,
    /// Whether the member, if it is a learner, asks for a vote as soon as it has caught up.
    pub auto_promote: bool,
    /// Distinguishes clusters whose members have the same URLs.
    pub cluster_token: String,
    /// How often the leader compares the history of all members. None turns the check off.
    pub corrupt_check_interval: Option<Duration>,
    /// How often the member verifies its whole store. None turns the scrub off.
    pub scrub_interval: Option<Duration>,
    /// How often the leader compares the hashes that compactions store. None turns the check off.
    pub compact_hash_check_interval: Option<Duration>,
    /// The time between two checkpoints of a lease's remaining time. None turns checkpoints off: a
    /// new leader then gives every lease its whole TTL again.
    pub lease_checkpoint_interval: Option<Duration>,
    /// The logical size of the data at which the alarm NOSPACE is raised. None means no limit.
    pub quota_bytes: Option<i64>,
    /// The most operations in one transaction.
    pub max_txn_ops: usize,
    /// The largest request in bytes, measured as a log entry.
    pub max_request_bytes: usize,
    /// The memory for requests, responses and events in flight. With 0 it is derived from the
    /// memory of the container or machine.
    pub memory_budget_bytes: usize,
    /// The most concurrent streams on one connection.
    pub max_concurrent_streams: u32,
    /// How often an idle watch gets a progress notification, if it asked for them.
    pub watch_progress_interval: Duration,
    /// Automatic compaction.
    pub auto_compaction: AutoCompaction,
    /// Whether the member compacts the oldest history when its store nears the quota.
    pub compacts_early: bool,
    /// Whether the member disarms its alarm NOSPACE when it has room again.
    pub auto_disarm_nospace: bool,
    /// Whether a standby, and a member that lags or has no leader, sends all clients away at once.
    pub prefer_failover: bool,
    /// How long a stopping member waits for its clients to move. With the default, the whole stop
    /// fits into Docker's grace period of 10 s.
    pub drain_timeout: Duration,
    /// The etcd version that Status and `/version` report.
    pub reported_version: String,
    /// The commit of the binary, or empty. The binary provides it, so that a new commit does not
    /// rebuild this crate.
    pub commit: &'static str,
    /// How idle connections are checked with pings.
    pub keepalive: Keepalive,
    /// Whether the JSON gateway serves the gRPC services over HTTP.
    pub grpc_gateway: bool,
    /// Whether to serve the web UI at `/ui/`. See [`Config::serves_ui`].
    pub ui: bool,
    /// The origins besides the cluster's own whose web pages may call the member. `*` allows all.
    pub cors: Vec<String>,
    /// The host names that HTTP requests without TLS may ask for. `*` allows all, and an empty list
    /// the member's own.
    pub host_whitelist: Vec<String>,
    /// The number of network threads. 0 means one per CPU core.
    pub shards: usize,
    /// The tokens that users get for their passwords.
    pub tokens: TokenKind,
    /// Whether the metrics include the duration of calls: `--metrics=extensive`.
    pub extensive_metrics: bool,
    /// Where to send OpenTelemetry traces. None turns them off.
    pub traces: Option<Traces>,
    /// Requests that take longer than this are logged as warnings.
    pub warn_after: WarnAfter,
    /// The bcrypt cost of password hashes, from [`crate::auth::MIN_BCRYPT_COST`] to
    /// [`crate::auth::MAX_BCRYPT_COST`].
    pub bcrypt_cost: u32,
    /// Follows the source, if the member is a standby. With it, a member without data serves none
    /// until it has copied those of the source.
    pub replicator: Option<Arc<dyn Replicator>>,
    /// The PEM files with the certificates that the replicator sends or trusts. The member reports
    /// when they end.
    pub replicator_certificates: Vec<PathBuf>,
    /// The settings of consensus and storage. The start replaces those that follow from the fields
    /// above or from the data directory, such as the paths, ids and certificates.
    pub consensus: raft::Config,
}

/// An address to listen on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listen {
    /// The address.
    pub address: ListenAddress,
    /// Whether connections use TLS.
    pub encryption: Encryption,
}

impl From<ListenAddress> for Listen {
    /// Listens without TLS.
    fn from(address: ListenAddress) -> Self {
        let encryption = Encryption::Off;
        Self {
            address,
            encryption,
        }
    }
}

/// Whether connections to an address are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encryption {
    /// Only connections without TLS.
    Off,
    /// Only connections with TLS.
    On,
    /// Both, as in etcd when an `http` and an `https` URL name the same port.
    Either,
}

/// An address to listen on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListenAddress {
    /// A TCP port.
    Tcp(SocketAddr),
    /// A Unix socket. Its file is created at the start and removed when the member stops.
    Unix(PathBuf),
}

impl fmt::Display for ListenAddress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(out),
            Self::Unix(path) => path.display().fmt(out),
        }
    }
}

/// HTTP/2 pings, as in etcd's `--grpc-keepalive-*`.
#[derive(Clone, Copy, Debug)]
pub struct Keepalive {
    /// The time between two pings on one connection.
    pub interval: Duration,
    /// How long a client may take to respond to a ping. Then its connection is closed.
    pub timeout: Duration,
    /// The shortest time between two pings of a client. Clients that ping more often are
    /// disconnected.
    pub min_time: Duration,
}

/// The durations above which a request is logged as a warning, as in etcd's
/// `--warning-*-duration`.
#[derive(Clone, Copy, Debug)]
pub struct WarnAfter {
    /// The timeout of a unary call, from its arrival to its response.
    pub unary: Duration,
    /// The limit of a read and of applying a log entry.
    pub apply: Duration,
}

/// Automatic compaction, as in etcd's `--auto-compaction-mode` and `--auto-compaction-retention`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoCompaction {
    /// Nothing is compacted on a schedule.
    Off,
    /// Keeps the history of this much time.
    Periodic(Duration),
    /// Keeps this many revisions.
    Revision(i64),
}

/// How much larger than [`Config::max_request_bytes`] a gRPC message may be, as in etcd.
const MESSAGE_OVERHEAD_BYTES: usize = 512 * 1024;

impl Config {
    /// Whether the member serves the web UI, which cannot work without the gateway.
    pub fn serves_ui(&self) -> bool {
        self.ui && self.grpc_gateway
    }

    /// How long the server may take for a request, as in etcd: 5 s for the disk plus two election
    /// timeouts.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_secs(5) + 2 * self.consensus.election_timeout
    }

    /// The largest gRPC message that a client may send.
    pub fn max_message_bytes(&self) -> usize {
        self.max_request_bytes + MESSAGE_OVERHEAD_BYTES
    }

    /// The memory that the deletions of one request may take until they are flushed.
    pub(crate) fn max_deletion_bytes(&self) -> u64 {
        self.memory_budget_bytes as u64 + self.consensus.unflushed_limit_bytes
    }

    /// The number of threads that serve clients.
    pub(crate) fn shard_count(&self) -> usize {
        match self.shards {
            0 => std::thread::available_parallelism().map_or(1, usize::from),
            count => count,
        }
    }

    /// Chooses the memory budget if none is set. Beside a small one, the buffers that have their
    /// default sizes shrink.
    pub(crate) fn fit_to_memory(&mut self, memory_bytes: u64) {
        if self.memory_budget_bytes == 0 {
            self.memory_budget_bytes = budget::default_bytes(memory_bytes);
        }
        let (budget_bytes, defaults) = (self.memory_budget_bytes, default_consensus());
        let consensus = &mut self.consensus;
        if consensus.ring_bytes == defaults.ring_bytes {
            consensus.ring_bytes = defaults.ring_bytes.min(budget_bytes / 4);
        }
        if consensus.unflushed_limit_bytes == defaults.unflushed_limit_bytes {
            let max_bytes = budget_bytes as u64 / 2;
            consensus.unflushed_limit_bytes = defaults.unflushed_limit_bytes.min(max_bytes);
        }
    }

    /// The shortest TTL of a lease: one and a half election timeouts, rounded up to whole
    /// heartbeats and then to whole seconds.
    pub fn min_lease_ttl_secs(&self) -> i64 {
        let heartbeat = self.consensus.heartbeat.as_millis().max(1);
        let ticks = self.consensus.election_timeout.as_millis() / heartbeat;
        let millis = (3 * ticks).div_ceil(2) * heartbeat;
        i64::try_from(millis.div_ceil(1000)).unwrap_or(i64::MAX)
    }

    /// The part that determines the cluster of a new data directory.
    pub(crate) fn bootstrap(&self) -> keystead_bootstrap::Config {
        keystead_bootstrap::Config {
            name: self.name.clone(),
            advertise_peer_urls: self.advertise_peer_urls.clone(),
            initial_cluster: self.initial_cluster.clone(),
            discovery: self.discovery.clone(),
            state: self.cluster_state,
            join_peer_urls: self.join_peer_urls.clone(),
            was_removed: false,
            cluster_token: self.cluster_token.clone(),
        }
    }
}

impl Default for Config {
    /// One member named `default` on etcd's usual ports of this host.
    fn default() -> Self {
        let bootstrap = keystead_bootstrap::Config::default();
        Self {
            data_dir: format!("{}.keystead", bootstrap.name).into(),
            name: bootstrap.name,
            wal_dir: None,
            listen_client: vec![on_loopback(DEFAULT_CLIENT_URL)],
            listen_peer: vec![on_loopback(DEFAULT_PEER_URL)],
            share_ports: false,
            client_tls: None,
            peer_tls: None,
            peer_local_ip: None,
            self_signed: Vec::new(),
            users_from_certificates: false,
            requires_auth: false,
            listen_client_http: Vec::new(),
            listen_metrics: Vec::new(),
            advertise_client_urls: vec![DEFAULT_CLIENT_URL.into()],
            advertise_peer_urls: bootstrap.advertise_peer_urls,
            initial_cluster: bootstrap.initial_cluster,
            discovery: bootstrap.discovery,
            cluster_state: bootstrap.state,
            join_peer_urls: bootstrap.join_peer_urls,
            auto_promote: false,
            cluster_token: bootstrap.cluster_token,
            corrupt_check_interval: None,
            scrub_interval: Some(Duration::from_secs(24 * 60 * 60)),
            compact_hash_check_interval: None,
            lease_checkpoint_interval: None,
            quota_bytes: Some(DEFAULT_QUOTA_BYTES),
            max_txn_ops: 128,
            max_request_bytes: 1_572_864,
            memory_budget_bytes: 0,
            max_concurrent_streams: u32::MAX,
            watch_progress_interval: Duration::from_secs(600),
            auto_compaction: AutoCompaction::Off,
            compacts_early: true,
            auto_disarm_nospace: true,
            prefer_failover: false,
            drain_timeout: Duration::from_secs(5),
            reported_version: REPORTED_VERSION.into(),
            commit: "",
            keepalive: Keepalive::default(),
            grpc_gateway: true,
            ui: true,
            cors: Vec::new(),
            host_whitelist: Vec::new(),
            shards: 0,
            tokens: TokenKind::Simple {
                ttl: DEFAULT_TOKEN_TTL,
            },
            extensive_metrics: false,
            traces: None,
            warn_after: WarnAfter::default(),
            bcrypt_cost: DEFAULT_BCRYPT_COST,
            replicator: None,
            replicator_certificates: Vec::new(),
            consensus: default_consensus(),
        }
    }
}

/// Listens on 127.0.0.1 at the port of a default URL.
fn on_loopback(url: &str) -> Listen {
    let port = url.rsplit(':').next().and_then(|port| port.parse().ok());
    let port = port.expect("the default URLs end with a port");
    ListenAddress::Tcp(([127, 0, 0, 1], port).into()).into()
}

/// The defaults of consensus, for a member whose directory and ids are not known yet.
fn default_consensus() -> raft::Config {
    let unknown = Identity {
        cluster_id: 0,
        member_id: 0,
    };
    raft::Config::at(PathBuf::new(), unknown, Limits::default())
}

impl Default for Keepalive {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(2 * 60 * 60),
            timeout: Duration::from_secs(20),
            min_time: Duration::from_secs(5),
        }
    }
}

impl Default for WarnAfter {
    fn default() -> Self {
        Self {
            unary: Duration::from_millis(300),
            apply: default_consensus().slow_apply,
        }
    }
}

/// Whether the value of a flag of `keystead serve` may contain a password or a token, so that
/// nothing may show it.
pub fn is_secret_flag(name: &str) -> bool {
    let endings = ["password", "password-file", "-user", "discovery-token"];
    endings.iter().any(|ending| name.ends_with(ending))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reported_version_is_the_etcd_version_that_tests_compare_with() {
        let oracle = include_str!("../../tests/oracle/go.mod");
        let server = format!("go.etcd.io/etcd/server/v3 v{REPORTED_VERSION} ");
        assert!(oracle.contains(&server), "{server}is not in go.mod");
    }

    #[test]
    fn the_shortest_lease_is_two_seconds_by_default() {
        assert_eq!(Config::default().min_lease_ttl_secs(), 2);
        let mut slow = Config::default();
        slow.consensus.election_timeout = Duration::from_secs(5);
        assert_eq!(slow.min_lease_ttl_secs(), 8);
    }
}
