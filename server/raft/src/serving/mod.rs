//! Serves the connections that other members dialled: checks the handshake, then passes the
//! connection on by its purpose.

pub(crate) mod bootstrap_listener;
mod calls;
mod connection_limit;
mod forwards;
mod hash;
mod hello;
mod listener;
mod log;
mod pong;
mod responses;
mod snapshot;

use std::io;
use std::pin::pin;
use std::sync::{Arc, Once};
use std::time::Duration;

use futures::future::{Either, select};
use keystead_proto::peer::{ConnectionPurpose, Hello, Welcome};
use keystead_storage::data_dir::InstallMarker;
use keystead_storage::flusher;
use tokio::io::ReadHalf;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::disks::Disks;
use crate::log_storage::LogReader;
use crate::membership::Members;
use crate::metrics::InProgress;
use crate::peers::encryption::Accepted;
use crate::peers::frame::FrameReader;
use crate::peers::handshake::{self, send};
use crate::peers::socket::{OpenConnection, Socket};
use crate::peers::{Peers, Shared, connect, is_from_etcd};
use crate::proposing::queue::ProposalQueue;
use crate::raft_handle::{Raft, member_ids};
use crate::reading::reads::Reads;
use crate::task::boxed;

/// Responses of one connection that may wait for the socket.
const WAITING_RESPONSES: usize = 1024;
/// The pause after a failed accept, and between checks of the unflushed bytes.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

use connection_limit::{ConnectionLimit, ConnectionPermit};
pub use listener::PeerListener;
use listener::{HANDSHAKE_TIMEOUT, Port};
use responses::DEFERRED_RESPONSE_DELAY;
use snapshot::PartialSnapshot;

/// The parts of this member that respond to other members.
pub(crate) struct ServerContext {
    pub(crate) raft: Raft,
    pub(crate) log: LogReader,
    pub(crate) queue: Arc<ProposalQueue>,
    pub(crate) reads: Reads,
    pub(crate) members: Arc<Members>,
    pub(crate) reader: keystead_state::Reader,
    pub(crate) flusher: flusher::Handle,
    pub(crate) disks: Arc<Disks>,
    pub(crate) install_marker: Arc<InstallMarker>,
    /// While more than this waits for a flush, appends wait.
    pub(crate) unflushed_limit_bytes: u64,
}

struct PeerServer {
    shared: Arc<Shared>,
    peers: Peers,
    context: ServerContext,
    /// Held while a hash is computed, so that only one runs at a time.
    hashing: tokio::sync::Mutex<()>,
    /// A snapshot that was received in part. At most one snapshot is received at a time.
    partial_snapshot: tokio::sync::Mutex<Option<PartialSnapshot>>,
    /// The number of snapshots that were started. When it grows, the transfer in progress stops in
    /// favour of the new one.
    snapshots_started: watch::Sender<u64>,
    connection_limit: Arc<ConnectionLimit>,
    /// etcd dials many times a second, so it is reported only once.
    etcd_warning: Once,
}

/// Serves all connections. Runs until it is dropped.
pub(crate) async fn all(peers: Peers, context: ServerContext, listeners: Vec<PeerListener>) {
    let server = Arc::new(PeerServer {
        shared: peers.shared.clone(),
        peers,
        context,
        hashing: tokio::sync::Mutex::default(),
        partial_snapshot: tokio::sync::Mutex::default(),
        snapshots_started: watch::Sender::default(),
        connection_limit: Arc::default(),
        etcd_warning: Once::new(),
    });
    let mut ports = JoinSet::new();
    for listener in listeners {
        match Port::of(listener).await {
            Ok(port) => drop(ports.spawn(boxed(accept_all(server.clone(), port)))),
            Err(error) => tracing::error!(%error, "cannot listen on a peer port"),
        }
    }
    dial_back_all(server).await;
}

async fn accept_all(server: Arc<PeerServer>, port: Port) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        match port.accept().await {
            Ok(accepted) => {
                let opening = open(server.clone(), accepted);
                connections.spawn(boxed(serve(server.clone(), opening, false)));
            }
            Err(error) => {
                tracing::warn!(%error, "could not accept a connection from a peer");
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// Completes the TLS handshake. A caller with a revoked certificate gets only the reason, and
/// learns if it was removed.
async fn open(server: Arc<PeerServer>, accepted: Accepted) -> io::Result<OpenConnection> {
    let opened = accepted.open(server.shared.tls.as_ref()).await?;
    let mut connection = OpenConnection::over(opened.socket);
    let Some(refusal) = opened.refusal else {
        return Ok(connection);
    };
    tracing::warn!(error = refusal, "rejected connection on peer endpoint");
    if let Some(hello) = connection.frames.next::<Hello>().await? {
        let removed = hello.cluster_id == server.shared.me.cluster_id
            && server.context.reader.was_removed(hello.from);
        let refused = Welcome {
            removed,
            claim: removed.then(|| server.shared.histories.claim(hello.from)),
            ..handshake::welcome(Some(refusal))
        };
        send(&mut connection.writer, &refused).await?;
    }
    Err(io::ErrorKind::PermissionDenied.into())
}

/// Dials the members that ask for it, and serves these connections like accepted ones. Never
/// returns.
async fn dial_back_all(server: Arc<PeerServer>) {
    let mut connections = JoinSet::new();
    loop {
        let member = server.shared.dial_backs.next_request().await;
        while connections.try_join_next().is_some() {}
        let shared = server.shared.clone();
        let opening = async move {
            let dialled = connect::directly(&shared, member, ConnectionPurpose::DialBack).await;
            dialled.map_err(io::Error::other)
        };
        connections.spawn(boxed(serve(server.clone(), opening, true)));
    }
}

/// Counts a connection at once, and returns the task that opens and serves it.
fn serve(
    server: Arc<PeerServer>,
    opening: impl Future<Output = io::Result<OpenConnection>>,
    is_dial_back: bool,
) -> impl Future<Output = ()> {
    let permit = server.connection_limit.admit();
    async move {
        let serving = async { connection(server, &permit, opening.await?, is_dial_back).await };
        let ended = tokio::select! {
            ended = serving => ended,
            () = permit.displaced() => Err(io::Error::other("a newer connection replaced it")),
        };
        if let Err(error) = ended {
            tracing::debug!(%error, "a connection from a peer was closed");
        }
    }
}

type Reader = FrameReader<ReadHalf<Box<dyn Socket>>>;

async fn connection(
    server: Arc<PeerServer>,
    permit: &ConnectionPermit,
    OpenConnection {
        mut frames,
        mut writer,
    }: OpenConnection,
    is_dial_back: bool,
) -> io::Result<()> {
    let hello = timeout(HANDSHAKE_TIMEOUT, frames.next::<Hello>()).await?;
    if hello.is_err() && is_from_etcd(frames.unread()) {
        server.etcd_warning.call_once(|| {
            tracing::warn!(
                "an etcd member connects to the peer port, but Keystead and etcd cannot be members of one cluster: \
                 migrate all members at once, with `keystead snapshot save` and `keystead snapshot restore`"
            );
        });
    }
    let Some(hello) = hello? else { return Ok(()) };
    let (welcome, conflict) = server.respond_to_hello(&hello).await;
    let sent = send(&mut writer, &welcome).await;
    if let Some(conflict) = conflict {
        server.shared.histories.resolve(conflict);
    }
    sent?;
    if hello.purpose() == ConnectionPurpose::Inquiry
        || welcome.removed
        || !welcome.refusal.is_empty()
    {
        return Ok(());
    }
    // A cluster that was forced from a copy owes nothing to members that the copy does not know.
    if member_ids(&server.context.raft).contains(&hello.from) {
        server.shared.older_copy_check.check(hello.from, hello.seen);
    }
    if hello.purpose() == ConnectionPurpose::DialBack {
        let connection = OpenConnection { frames, writer };
        server.shared.dial_backs.deliver(hello.from, connection);
        return Ok(());
    }
    permit.identify(hello.from, hello.purpose());
    frames.accept_large_frames();
    let metrics = server.shared.member_state.metrics.peer(hello.from);
    frames.count(metrics.clone());
    let _connected = InProgress::begin(&metrics.connections);
    let (responses, written) = mpsc::channel(WAITING_RESPONSES);
    let shared = server.shared.clone();
    let serving = async {
        let is_lasting = matches!(
            hello.purpose(),
            ConnectionPurpose::Calls | ConnectionPurpose::Log
        );
        let _open = is_lasting.then(|| shared.inbound.open(hello.from, is_dial_back));
        match hello.purpose() {
            ConnectionPurpose::Calls => {
                calls::respond_to_all(server, &hello, frames, responses).await
            }
            ConnectionPurpose::Log => log::receive(server, frames, responses).await,
            ConnectionPurpose::Snapshot => {
                snapshot::receive(&server, &metrics, frames, responses).await
            }
            ConnectionPurpose::Hash => hash::respond_to_all(&server, frames, responses).await,
            _ => Ok(()),
        }
    };
    let writing = responses::write(
        written,
        writer,
        DEFERRED_RESPONSE_DELAY,
        &metrics.sent_bytes,
    );
    let ended = match select(pin!(serving), pin!(writing)).await {
        // Without a quorum, a forwarded batch would keep the connection open until its deadline.
        Either::Left((handled, writing)) if hello.purpose() == ConnectionPurpose::Calls => {
            let written = timeout(2 * DEFERRED_RESPONSE_DELAY, writing).await;
            handled.and(written.unwrap_or(Ok(())))
        }
        Either::Left((handled, writing)) => handled.and(writing.await),
        Either::Right((written, serving)) => serving.await.and(written),
    };
    metrics.receive_failures.add(u64::from(ended.is_err()));
    ended
}

fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

fn disconnected() -> io::Error {
    io::ErrorKind::BrokenPipe.into()
}
