//! Connections between members, on the peer port.
//!
//! ```text
//!  openraft's tasks ──► Peer ──► PeerConnection ──► one connection for each member and purpose
//!                       network  connection, handshake
//!
//!  RaftCore ◄────── Raft's handle ◄── serving ◄───── connections that other members dialled
//! ```
//!
//! A member dials every other member for calls (votes, heartbeats, pings, forwarded requests).
//! While it leads, it also dials them for the log, so that a heartbeat never waits behind a
//! megabyte of entries. Responses return on the connection of the request. A member that cannot be
//! dialled is asked to dial back (`dial_back.rs`). All connections are tasks on the core thread, so
//! a message reaches openraft, and leaves it, without waking another thread. For a single write
//! those wake-ups were most of a cluster's cost.

pub(crate) mod agreement;
pub(crate) mod batching;
pub(crate) mod clone_check;
pub(crate) mod connect;
mod connection;
pub(crate) mod dial;
mod dial_back;
pub(crate) mod encryption;
#[cfg(feature = "simulation")]
pub(crate) mod faulty_connection;
pub(crate) mod frame;
pub(crate) mod handshake;
mod heartbeats;
pub(crate) mod histories;
mod history_rules;
mod inbound;
pub(crate) mod link_probe;
pub(crate) mod member_list;
mod network;
mod older_copy;
mod outbox;
pub(crate) mod progress;
mod revocable;
mod snapshot_send;
pub(crate) mod socket;
pub(crate) mod translate;
mod window;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use keystead_proto::peer::{self, LeaderLoss, Ping, Pong, peer_request, peer_response};
use keystead_state::Reader;
use keystead_storage::data_dir::Identity;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;

pub(crate) use connection::{ConnectionError, Turn};
pub(crate) use member_list::is_from_etcd;
pub use member_list::{MemberList, MemberListError, fetch_member_list};

use crate::callbacks::Observer;
use crate::config::{Config, PeerTls};
use crate::log_storage::LogReader;
use crate::member_state::MemberState;
use crate::member_state::incarnation::random_id;
use crate::task::boxed;
use agreement::Agreement;
use connection::PeerConnection;
use dial::Dialler;
use dial_back::DialBacks;
use histories::Histories;
use inbound::Inbound;
use older_copy::OlderCopyCheck;

/// How long a peer may be silent on the log's connection, where a congested link causes
/// retransmission timeouts.
const LOG_RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a peer may take for one step of a dial, such as the TLS handshake.
pub(crate) const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Time limits that follow from the configuration.
pub(crate) struct Timing {
    heartbeat: Duration,
    pub(crate) election: Duration,
}

/// What all connections use.
pub(crate) struct Shared {
    pub(crate) me: Identity,
    pub(crate) tls: Option<PeerTls>,
    pub(crate) timing: Timing,
    pub(crate) member_state: Arc<MemberState>,
    pub(crate) observer: Arc<dyn Observer>,
    pub(crate) agreement: Agreement,
    pub(crate) dial_backs: DialBacks,
    pub(crate) older_copy_check: OlderCopyCheck,
    pub(crate) histories: Histories,
    /// Distinguishes this process from one that runs on a clone of its data.
    pub(crate) process: u64,
    pub(crate) inbound: Inbound,
    dialler: Dialler,
    /// What this member reports in its responses to pings; see `leading/failover.rs`.
    pub(crate) leader_loss: Mutex<Option<LeaderLoss>>,
}

impl Shared {
    pub(crate) fn new(
        config: &Config,
        member_state: Arc<MemberState>,
        observer: Arc<dyn Observer>,
        reader: Reader,
        log: LogReader,
    ) -> Self {
        Self {
            histories: Histories::new(
                config,
                member_state.clone(),
                observer.clone(),
                reader.clone(),
                log.clone(),
            ),
            process: random_id(),
            older_copy_check: OlderCopyCheck::new(
                config.identity.member_id,
                log,
                member_state.clone(),
            ),
            me: config.identity,
            tls: config.tls.clone(),
            timing: Timing {
                heartbeat: config.heartbeat,
                election: config.election_timeout,
            },
            member_state,
            observer,
            agreement: Agreement::new(config.identity.member_id, reader),
            dial_backs: DialBacks::new(),
            inbound: Inbound::default(),
            dialler: Dialler::new(
                config.tls.as_ref(),
                DIAL_TIMEOUT.max(2 * config.election_timeout),
            ),
            leader_loss: Mutex::default(),
        }
    }
}

/// What a connection is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Calls,
    Log,
    Snapshot,
}

impl Purpose {
    fn wire(self) -> peer::ConnectionPurpose {
        match self {
            Self::Calls => peer::ConnectionPurpose::Calls,
            Self::Log => peer::ConnectionPurpose::Log,
            Self::Snapshot => peer::ConnectionPurpose::Snapshot,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Calls => "calls",
            Self::Log => "log",
            Self::Snapshot => "snapshot",
        }
    }

    /// How long a peer may be silent while it owes a response.
    fn response_timeout(self, timing: &Timing) -> Duration {
        match self {
            Self::Calls => 2 * timing.election,
            Self::Log | Self::Snapshot => LOG_RESPONSE_TIMEOUT.max(3 * timing.election),
        }
    }
}

/// The connections to one member. Each is dialled at its first request.
pub(crate) struct PeerConnections {
    pub(crate) calls: PeerConnection,
    log: PeerConnection,
}

/// The connections to all members. Clones share them.
#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) shared: Arc<Shared>,
    connections: Arc<Mutex<BTreeMap<u64, Arc<PeerConnections>>>>,
    pub(crate) runtime: Handle,
}

impl Peers {
    /// Must be called on the runtime that is to run the connections' tasks.
    pub(crate) fn new(shared: Shared) -> Self {
        Self {
            shared: Arc::new(shared),
            connections: Arc::default(),
            runtime: Handle::current(),
        }
    }

    /// Returns the connections to a member, and creates them at the first call.
    pub(crate) fn connections(&self, target: u64) -> Arc<PeerConnections> {
        let mut connections = self.connections.lock();
        if let Some(known) = connections.get(&target) {
            return known.clone();
        }
        let calls_stalled = Arc::new(Notify::new());
        let connection = |purpose| {
            let (connection, task) =
                PeerConnection::new(target, purpose, self.shared.clone(), calls_stalled.clone());
            self.runtime.spawn(boxed(task));
            connection
        };
        let created = Arc::new(PeerConnections {
            calls: connection(Purpose::Calls),
            log: connection(Purpose::Log),
        });
        connections.insert(target, created.clone());
        created
    }

    /// Closes the connection on which a member gets the log, because it lags too far behind.
    pub(crate) fn abort_replication(&self, target: u64) {
        if let Some(connections) = self.connections.lock().get(&target) {
            connections.log.lags.notify_waiters();
        }
    }

    /// Pings a member. Returns `None` if the connection fails.
    pub(crate) async fn ping(&self, target: u64, ping: Ping) -> Option<Pong> {
        let connections = self.connections(target);
        match connections.calls.call(peer_request::Body::Ping(ping)).await {
            Ok(peer_response::Body::Pong(pong)) => Some(pong),
            _ => None,
        }
    }

    /// How long the connection to a member has been open without interruption; `None` if it is not
    /// open.
    pub(crate) fn connected_for(&self, target: u64) -> Option<Duration> {
        self.connections(target).calls.open_for()
    }

    /// The members to which a connection for calls is open.
    pub(crate) fn connected(&self) -> Vec<u64> {
        let connections = self.connections.lock();
        let open = connections
            .iter()
            .filter(|(_, it)| it.calls.open_for().is_some());
        open.map(|(id, _)| *id).collect()
    }
}
