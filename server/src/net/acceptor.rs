//! Accepts connections on all listeners and assigns them to the shards in turn. SO_REUSEPORT would
//! let the kernel choose a shard by hash, which is unfair when a few connections carry all the
//! load.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use keystead_tls::{AcceptedSocket, Handshakes, Socket};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::listener::{Bound, Listener};
use super::{Drain, HandshakeQueue, Traffic, rejection, thread};
use crate::config::Encryption;
use crate::threads::task::boxed;

/// The pause after a failed accept, when files or memory have run out.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(100);

/// While the limit of connections is reached, a listener warns this often.
const LIMIT_WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// While it is reached, a listener looks this often for a spare connection that can make room.
const SPARE_INTERVAL: Duration = Duration::from_millis(200);

/// The connections that a metrics port may have beyond the limit, so that clients cannot lock out
/// probes and scrapes. Their files are among those that the member keeps for itself.
const PROBE_CONNECTIONS: usize = 16;

/// Sends accepted connections to a shard.
pub(super) type Connections = mpsc::UnboundedSender<NewConnection>;

/// A connection, what its port serves, and its permit, which limits the number of open connections.
pub(super) type NewConnection = (AcceptedSocket, Traffic, OwnedSemaphorePermit);

/// Starts the thread that accepts connections until the member stops.
pub(super) fn start(
    ports: Vec<(Bound, Traffic)>,
    shards: Vec<Connections>,
    tls: Option<Arc<Handshakes>>,
    queue: Arc<HandshakeQueue>,
    connections: usize,
    drain: Arc<Drain>,
    stopping: watch::Receiver<bool>,
) -> io::Result<JoinHandle<()>> {
    let permits = Permits {
        free: Arc::new(Semaphore::new(connections.min(Semaphore::MAX_PERMITS))),
        limit: connections,
        drain,
        warned: None,
    };
    thread::spawn("acceptor".to_owned(), move |runtime| {
        runtime.block_on(accept_all(ports, shards, tls, queue, permits, stopping));
    })
}

async fn accept_all(
    ports: Vec<(Bound, Traffic)>,
    shards: Vec<Connections>,
    tls: Option<Arc<Handshakes>>,
    queue: Arc<HandshakeQueue>,
    permits: Permits,
    mut stopping: watch::Receiver<bool>,
) {
    let mut tasks = JoinSet::new();
    let listeners = ports.into_iter().flat_map(|(bound, traffic)| {
        let listeners = bound.listeners.into_iter();
        listeners.map(move |(listener, encryption)| (listener, encryption, traffic))
    });
    for (index, (listener, encryption, traffic)) in listeners.enumerate() {
        let tls = tls.clone().filter(|_| encryption != Encryption::Off);
        let tls = tls.map(|handshakes| TlsPort {
            handshakes,
            queue: (traffic != Traffic::Metrics).then(|| queue.clone()),
            may_be_plain: encryption == Encryption::Either,
            traffic,
        });
        let (shards, permits) = (shards.clone(), permits.clone());
        tasks.spawn_local(boxed(accept(
            listener, traffic, tls, shards, permits, index,
        )));
    }
    drop(shards);
    let _stopped = stopping.wait_for(|stop| *stop).await;
    tasks.shutdown().await;
}

/// Accepts connections for ever. `turn` is the shard before the first one, so that listeners start
/// at different shards.
async fn accept(
    listener: Listener,
    traffic: Traffic,
    tls: Option<TlsPort>,
    shards: Vec<Connections>,
    mut permits: Permits,
    mut turn: usize,
) {
    let listener = match listener.register() {
        Ok(listener) => listener,
        Err(error) => {
            return tracing::error!(%error, "could not register a listener with the runtime");
        }
    };
    let mut pending = JoinSet::new();
    let reserve = Arc::new(Semaphore::new(PROBE_CONNECTIONS));
    loop {
        let permit = tokio::select! {
            biased;
            permit = permits.take() => permit,
            Ok(permit) = reserve.clone().acquire_owned(), if traffic == Traffic::Metrics => permit,
        };
        match listener.accept().await {
            Ok(socket) => {
                turn = (turn + 1) % shards.len();
                let shard = &shards[turn];
                while pending.try_join_next().is_some() {}
                match &tls {
                    // This fails only if the shard has stopped.
                    None => drop(shard.send((AcceptedSocket::plain(socket), traffic, permit))),
                    Some(tls) => {
                        pending.spawn_local(boxed(tls.clone().handshake(
                            socket,
                            shard.clone(),
                            permit,
                        )));
                    }
                }
            }
            Err(error) if is_the_clients(&error) => {}
            Err(error) => {
                tracing::warn!(%error, "could not accept a connection; trying again");
                tokio::time::sleep(EXHAUSTED_PAUSE).await;
            }
        }
    }
}

/// Limits the open connections. Each listener has a clone.
#[derive(Clone)]
struct Permits {
    free: Arc<Semaphore>,
    limit: usize,
    drain: Arc<Drain>,
    warned: Option<Instant>,
}

impl Permits {
    /// Waits until another connection may be open.
    async fn take(&mut self) -> OwnedSemaphorePermit {
        let mut permit = pin!(self.free.clone().acquire_owned());
        let mut wait = Duration::ZERO;
        loop {
            if let Ok(permit) = timeout(wait, &mut permit).await {
                return permit.expect("the semaphore is never closed");
            }
            if !self.drain.dismiss_spare() {
                self.warn();
            }
            wait = SPARE_INTERVAL;
        }
    }

    /// The clients that wait see only a timeout, so the log names the cause.
    fn warn(&mut self) {
        let is_due = |warned: Instant| warned.elapsed() >= LIMIT_WARNING_INTERVAL;
        if self.warned.is_none_or(is_due) {
            self.warned = Some(Instant::now());
            tracing::warn!(
                limit = self.limit,
                "reached the limit of client connections, so new connections must wait: close some, or raise the \
                 limit on open files"
            );
        }
    }
}

/// A port that accepts TLS. Its handshakes run while further connections are accepted.
#[derive(Clone)]
struct TlsPort {
    handshakes: Arc<Handshakes>,
    /// None on the metrics port: probes and scrapes must work during an overload.
    queue: Option<Arc<HandshakeQueue>>,
    may_be_plain: bool,
    traffic: Traffic,
}

impl TlsPort {
    /// Passes the connection to its shard after the handshake. A failed handshake is logged with
    /// etcd's text.
    async fn handshake(self, socket: Socket, shard: Connections, permit: OwnedSemaphorePermit) {
        let remote = socket.remote_address();
        let turn = self.queue.map(HandshakeQueue::turn);
        match self
            .handshakes
            .accept_in_turn(socket, self.may_be_plain, turn)
            .await
        {
            // This fails only if the shard has stopped.
            Ok(accepted) => drop(shard.send((accepted, self.traffic, permit))),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                let remote = remote.map(|address| address.to_string());
                tracing::debug!("remote-addr" = remote, %error, "rejected connection on client endpoint");
            }
            Err(error) => rejection::connection(remote, &error),
        }
    }
}

/// Whether the error concerns only this connection, not the listener.
fn is_the_clients(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(
        error.kind(),
        ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted
    ) || keystead_platform::is_option_of_reset_socket(error)
}
