//! Establishes one connection to one address: TCP or Unix socket, TLS, HTTP/2 handshake, and the
//! first data from the server. The balancer chooses the address, and decides about time limits and
//! retries.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::task::Poll;

use http::HeaderValue;
use tokio::net::TcpStream;

use super::activity::Activity;
use super::cluster_check::ClusterCheck;
use super::connection::Connection;
use super::keepalive::{Driver, Keepalive, PingBackoff};
use super::socket::{BufferedSocket, Socket};
use super::tls::Encryption;
use crate::channel::endpoint::address::{Address, Target};
use crate::platform::{self, Descriptor, public::RegisteredDescriptor};
use crate::telemetry::Sink;

/// HTTP/2 window of a stream: the most unread data that a stream may hold.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// HTTP/2 window of a connection: enough that many full streams do not block the others.
const CONNECTION_WINDOW_BYTES: u32 = 256 << 20;
/// Larger frames need fewer wake-ups for a large response.
const FRAME_BYTES: u32 = 256 << 10;
/// The most cancelled calls whose late responses are ignored. On a slow link thousands may be on
/// their way, and h2 treats responses to calls that it has forgotten as connection errors.
const RESET_STREAMS: usize = 1 << 20;

/// A connected socket.
pub(crate) struct Dialled {
    /// Dropped before the socket, whose number the application may reuse as soon as it is closed.
    registered: RegisteredDescriptor,
    pub socket: Box<dyn Socket>,
    tcp: Option<Descriptor>,
    activity: Arc<Activity>,
}

impl Dialled {
    fn new(socket: impl Socket + 'static, registered: RegisteredDescriptor) -> Dialled {
        Dialled {
            socket: Box::new(socket),
            tcp: None,
            activity: Arc::default(),
            registered,
        }
    }
}

/// The options for new connections.
pub(crate) struct Dialler {
    pub keepalive: Keepalive,
    pub ping_backoff: PingBackoff,
    pub encryption: Encryption,
    pub cluster_check: ClusterCheck,
    pub sink: Sink,
    pub user_agent: Option<HeaderValue>,
}

impl Dialler {
    /// Connects to `address` and spawns the task that drives the connection. Calls `accepted`
    /// before the handshakes.
    pub(crate) async fn dial(
        &self,
        address: &Address,
        accepted: impl FnOnce(),
    ) -> io::Result<Connection> {
        #[cfg(all(test, unix))]
        if let Some((network, resolved)) = super::in_memory::network().zip(address.resolved) {
            let socket = network.connect(address.name(), resolved).await?;
            accepted();
            let dialled = Dialled::new(socket, RegisteredDescriptor::new(&-1));
            return self.handshake(dialled, address).await;
        }
        let dialled = open_socket(address, &self.encryption, accepted).await?;
        let connection = self.handshake(dialled, address).await?;
        self.cluster_check.admit(&connection).await?;
        Ok(connection)
    }

    async fn handshake(&self, dialled: Dialled, address: &Address) -> io::Result<Connection> {
        handshake(
            dialled,
            address,
            self.keepalive,
            &self.ping_backoff,
            &self.sink,
            self.user_agent.clone(),
        )
        .await
    }
}

/// Connects a socket, calls `accepted`, and encrypts the socket if the endpoint says so.
pub(crate) async fn open_socket(
    address: &Address,
    encryption: &Encryption,
    accepted: impl FnOnce(),
) -> io::Result<Dialled> {
    match &address.target {
        Target::Unix(path) => {
            let socket = platform::connect_unix(path).await?;
            accepted();
            let registered = RegisteredDescriptor::new(&socket);
            Ok(Dialled::new(socket, registered))
        }
        Target::Tcp {
            host,
            port,
            encrypted,
        } => {
            let socket = match address.resolved {
                Some(resolved) => TcpStream::connect(resolved).await?,
                None => TcpStream::connect((host.as_str(), *port)).await?,
            };
            socket.set_nodelay(true)?;
            accepted();
            let descriptor = platform::descriptor(&socket);
            // Only after the handshake, because a failed one closes the socket.
            let register = || RegisteredDescriptor::new(&descriptor);
            let activity = Arc::<Activity>::default();
            let retiring = activity.clone();
            let retire = move || retiring.retire();
            let dialled = match *encrypted {
                true => Dialled::new(encryption.wrap(host, socket, retire).await?, register()),
                false => Dialled::new(socket, register()),
            };
            Ok(Dialled {
                tcp: Some(descriptor),
                activity,
                ..dialled
            })
        }
    }
}

async fn handshake(
    dialled: Dialled,
    address: &Address,
    keepalive: Keepalive,
    ping_backoff: &PingBackoff,
    sink: &Sink,
    user_agent: Option<HeaderValue>,
) -> io::Result<Connection> {
    let activity = dialled.activity;
    let (requests, connection) = h2::client::Builder::new()
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .max_header_list_size(keystead_proto::MOVES_STREAMS)
        .enable_push(false)
        .max_concurrent_reset_streams(RESET_STREAMS)
        .max_local_error_reset_streams(None)
        .handshake(BufferedSocket::new(
            dialled.socket,
            dialled.registered,
            activity.clone(),
        ))
        .await
        .map_err(io::Error::other)?;
    let mut driver = Driver::new(
        connection,
        dialled.tcp,
        activity.clone(),
        keepalive,
        ping_backoff,
    );
    // The kernel accepts connections even if the server process hangs, so wait for data from the
    // server itself.
    poll_fn(|context| match driver.poll_until_first_read(context) {
        Poll::Ready(Ok(())) => Poll::Ready(Ok(())),
        Poll::Ready(Err(error)) => Poll::Ready(Err(not_a_client_port(error))),
        Poll::Pending => Poll::Pending,
    })
    .await?;
    driver.report_to(sink, address.name());
    activity.set_driver(tokio::spawn(driver).abort_handle());
    Ok(Connection::new(requests, activity, address, user_agent))
}

/// The error for a port that serves something else. Keystead closes a client's connection to the
/// peer port, etcd responds to it with HTTP/1.1, and TLS servers respond to plain text with an
/// alert or close the connection.
fn not_a_client_port(error: h2::Error) -> io::Error {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset};
    let closed = [BrokenPipe, ConnectionAborted, ConnectionReset];
    let was_closed = error.reason() == Some(h2::Reason::NO_ERROR)
        || error
            .get_io()
            .is_some_and(|error| closed.contains(&error.kind()));
    // h2 reads the text of other protocols as a frame that is too long.
    if was_closed || error.reason() == Some(h2::Reason::FRAME_SIZE_ERROR) {
        io::Error::other(
            "this port does not serve clients in plain text: it may be a peer port (clients use another, 2379 by default) or need \
             https://",
        )
    } else {
        let kind = error.get_io().map_or(io::ErrorKind::Other, io::Error::kind);
        io::Error::new(kind, error)
    }
}
