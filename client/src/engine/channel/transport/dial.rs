//! Establishes one connection to one address: TCP or Unix socket, TLS, HTTP/2 handshake, and the
//! first data from the server. The balancer chooses the address, and decides about time limits and
//! retries.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use http::HeaderValue;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::activity::Activity;
use super::cluster_check::ClusterCheck;
use super::connection::Connection;
use super::connection_task::{ConnectionTask, Http2};
use super::keepalive::{Keepalive, observe};
use super::send_queue::SendQueue;
use super::socket::SingleWrites;
use super::tls::{Encryption, Validity};
use crate::config::settings::Settings;
use crate::config::telemetry::{self, ConnectionEvent, Sink};
use crate::engine::channel::endpoint::address::{Address, Target};
use crate::engine::channel::policy::Id;
use crate::engine::channel::task::Task;
use crate::platform::{self, public::RegisteredDescriptor};
use crate::types::error::Result;
use crate::types::mutex::Mutex;

/// HTTP/2 window of a stream: the most unread data that a stream may hold.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// HTTP/2 window of a connection: enough that many full streams do not block the others.
const CONNECTION_WINDOW_BYTES: u32 = 256 << 20;
/// Larger frames need fewer wake-ups for a large response.
const FRAME_BYTES: u32 = 256 << 10;
/// The most cancelled calls whose late responses are ignored. On a slow link thousands may be on
/// their way, and h2 treats responses to calls that it has forgotten as connection errors.
const RESET_STREAMS: usize = 1 << 20;
/// Limits a trial of a changed client certificate, and is the pause after one that has failed.
const TRIAL_PERIOD: Duration = Duration::from_secs(60);

/// The options for new connections.
pub(crate) struct Dialler {
    keepalive: Arc<Mutex<Keepalive>>,
    encryption: Encryption,
    /// How `keystead top` names the application. `None` if the name has control characters.
    user_agent: Option<HeaderValue>,
    pub cluster_check: ClusterCheck,
    pub sink: Sink,
}

impl Dialler {
    /// # Errors
    /// See [`Encryption::new`].
    pub(crate) fn new(settings: &Settings) -> Result<Dialler> {
        let (interval, timeout) = (settings.keepalive_interval, settings.keepalive_timeout);
        let program = settings.program.replace(' ', "_");
        let user_agent = format!("{program} keystead-client/{}", env!("CARGO_PKG_VERSION"));
        Ok(Dialler {
            keepalive: Arc::new(Mutex::new(Keepalive { interval, timeout })),
            encryption: Encryption::new(settings.tls.clone(), &settings.extras, "h2")?,
            user_agent: HeaderValue::from_bytes(user_agent.trim_start().as_bytes()).ok(),
            cluster_check: ClusterCheck::new(settings.extras.profile.clone()),
            sink: settings.telemetry.clone(),
        })
    }

    /// Connects to `address` and spawns the task that drives the connection. Calls `accepted`
    /// before the handshakes.
    pub(crate) async fn dial(
        self: Arc<Self>,
        id: Id,
        address: &Address,
        accepted: impl FnOnce(),
    ) -> io::Result<Arc<Connection>> {
        let (socket, queue, certificate) = open_socket(address, &self.encryption, accepted).await?;
        let activity = Arc::<Activity>::default();
        let (requests, http2) = handshake(socket, &activity).await?;

        telemetry::connection(&self.sink, address.name(), ConnectionEvent::Up, "");
        let rotation = certificate.map(|used| {
            let (dialler, address, activity) = (self.clone(), address.clone(), activity.clone());
            tokio::spawn(async move {
                dialler.certificate_replaced(&used, &address).await;
                activity.retire();
            })
        });
        let task = ConnectionTask {
            http2,
            keepalive: self.keepalive.clone(),
            sink: self.sink.clone(),
            activity: activity.clone(),
            endpoint: address.name().to_owned(),
            _rotation: rotation.map(|it| Task(it.abort_handle())),
        };
        let connection = Connection {
            id,
            address: address.clone(),
            established: Instant::now(),
            activity,
            write_holds: watch::Sender::new(()),
            requests,
            task: tokio::spawn(task.run(queue)).abort_handle(),
            user_agent: self.user_agent.clone(),
        };
        self.cluster_check.admit(&connection).await?;
        Ok(Arc::new(connection))
    }

    /// Members report the certificate of a connection until that closes, so the client moves when
    /// it has a new one. A trial comes first, so that a wrong file never costs a working connection.
    async fn certificate_replaced(&self, used: &Validity, address: &Address) {
        loop {
            self.encryption.certificate_changed(used).await;
            let trial = timeout(TRIAL_PERIOD, async {
                let (socket, ..) = open_socket(address, &self.encryption, || ()).await?;
                // Without its sender of requests, the connection closes in an orderly way.
                let (_, http2) = handshake(socket, &Arc::default()).await?;
                io::Result::Ok(http2.await)
            });
            let Err(error) = trial.await.unwrap_or_else(|late| Err(late.into())) else {
                return;
            };
            tracing::warn!(%error, "cannot connect with the changed client certificate; keeping the current connection");
            sleep(TRIAL_PERIOD).await;
        }
    }
}

/// Connects a socket, calls `accepted`, and encrypts the socket if the endpoint says so. Also
/// returns its send queue, and the client certificate if it has one.
pub(super) async fn open_socket(
    address: &Address,
    encryption: &Encryption,
    accepted: impl FnOnce(),
) -> io::Result<(SingleWrites, SendQueue, Option<Validity>)> {
    #[cfg(all(test, unix))]
    if let Some((network, resolved)) = super::in_memory::network().zip(address.resolved) {
        let (socket, queue) = network.connect(address.name(), resolved).await?;
        accepted();
        return Ok((SingleWrites::new(socket), queue, None));
    }
    match &address.target {
        Target::Unix(path) => {
            let socket = platform::connect_unix(path).await?;
            accepted();
            let registered = Some(RegisteredDescriptor::new(&socket));
            let mut socket = SingleWrites::new(socket);
            socket.registered = registered;
            Ok((socket, SendQueue::Unknown, None))
        }
        Target::Tcp(host, port) => {
            let socket = match address.resolved {
                Some(resolved) => TcpStream::connect(resolved).await?,
                None => TcpStream::connect((host.as_str(), *port)).await?,
            };
            socket.set_nodelay(true)?;
            accepted();
            let descriptor = platform::descriptor(&socket);
            let (mut socket, mut certificate) = (SingleWrites::new(socket), None);
            if address.scheme == http::uri::Scheme::HTTPS {
                let (encrypted, used) = encryption.wrap(host, socket).await?;
                (socket, certificate) = (SingleWrites::new(encrypted), used);
            }
            // Only after the handshake, because a failed one closes the socket.
            socket.registered = Some(RegisteredDescriptor::new(&descriptor));
            Ok((socket, SendQueue::Tcp(descriptor), certificate))
        }
    }
}

/// Waits for data from the server. Its kernel accepts connections even if its process hangs, and in
/// TLS 1.3 nothing else shows that it has accepted the client's certificate.
async fn handshake(
    socket: SingleWrites,
    activity: &Arc<Activity>,
) -> io::Result<(SendRequest<Bytes>, Http2)> {
    let (requests, mut http2) = h2::client::Builder::new()
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .max_header_list_size(keystead_proto::MOVES_STREAMS)
        .enable_push(false)
        .max_concurrent_reset_streams(RESET_STREAMS)
        .max_local_error_reset_streams(None)
        .handshake(socket.for_h2(activity.clone()))
        .await
        .map_err(io::Error::other)?;
    tokio::select! {
        biased;
        end = &mut http2 => Err(not_a_client_port(end.err().unwrap_or(h2::Reason::NO_ERROR.into()))),
        () = observe(activity, |it| it.reads > 0) => Ok((requests, http2)),
    }
}

/// The error for a port that serves something else. Keystead closes a client's connection to the
/// peer port, etcd responds to it with HTTP/1.1, and TLS servers respond to plain text with an
/// alert or close the connection.
fn not_a_client_port(error: h2::Error) -> io::Error {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset};
    let kind = error.get_io().map_or(io::ErrorKind::Other, io::Error::kind);
    let was_closed = error.reason() == Some(h2::Reason::NO_ERROR)
        || matches!(kind, BrokenPipe | ConnectionAborted | ConnectionReset);
    // h2 reads the text of other protocols as a frame that is too long.
    if was_closed || error.reason() == Some(h2::Reason::FRAME_SIZE_ERROR) {
        io::Error::other(
            "this port does not serve clients in plain text: it may be a peer port (clients use another, 2379 by default) or need \
             https://",
        )
    } else {
        io::Error::new(kind, error)
    }
}

#[cfg(all(test, unix))]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

    use super::super::connection::Head;
    use super::super::in_memory;
    use super::*;

    /// Accepts a connection with one call, and ends it at the first ping like a gRPC server that
    /// got too many.
    async fn refuse_ping(mut socket: DuplexStream) -> io::Result<()> {
        const PREFACE_BYTES: usize = 24;
        const PING: u8 = 6;
        let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
        socket.write_all(&settings).await?;
        socket.read_exact(&mut [0; PREFACE_BYTES]).await?;
        loop {
            let mut head = [0; 9];
            socket.read_exact(&mut head).await?;
            let [_, high, low, kind, ..] = head;
            let mut payload = vec![0; usize::from(u16::from_be_bytes([high, low]))];
            socket.read_exact(&mut payload).await?;
            if kind == PING {
                let mut go_away = vec![0, 0, 22, 7, 0, 0, 0, 0, 0];
                go_away.extend([0, 0, 0, 1, 0, 0, 0, 11]);
                go_away.extend(b"too_many_pings");
                return socket.write_all(&go_away).await;
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn each_connection_closed_for_too_many_pings_doubles_the_interval_of_the_next()
    -> Result<()> {
        in_memory::install(|_: &str| {
            let (ours, theirs) = tokio::io::duplex(1024);
            tokio::spawn(refuse_ping(theirs));
            Ok(ours)
        });
        let keepalive = Keepalive {
            interval: Duration::from_millis(250),
            timeout: Duration::from_secs(60),
        };
        let dialler = Arc::new(Dialler {
            keepalive: Arc::new(Mutex::new(keepalive)),
            encryption: Encryption::new(Default::default(), &Default::default(), "h2")?,
            user_agent: None,
            cluster_check: ClusterCheck::new(None),
            sink: None,
        });
        let address = Address::parse("server:1")?.at(([192, 0, 2, 1], 1).into());
        for interval_ms in [250, 500, 1000] {
            let connection = dialler.clone().dial(Id::NONE, &address, || ()).await;
            let connection = connection.expect("the server accepts it");
            assert!(connection.ask(&Head::new("/call", false)).await.is_err());
            // The silence counts from the first check.
            assert_eq!(
                connection.established.elapsed().as_millis(),
                250 + interval_ms
            );
        }
        Ok(())
    }
}
