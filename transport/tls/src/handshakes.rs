//! Performs the server's handshakes on separate threads. A signature takes up to a millisecond. Two
//! thousand clients that connect at once would delay all other connections of a shard, or the
//! heartbeats between members.

use std::future::poll_fn;
use std::io;
use std::net::{SocketAddr, TcpStream as StdTcpStream};
use std::os::unix::net::UnixStream as StdUnixStream;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use rustix::net::{RecvFlags, recv};
use tokio::io::{Interest, Ready};
use tokio::net::{TcpStream, UnixStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};
use tokio_util::either::Either;

use crate::acceptor::{Acceptor, ClientIdentity, ServerStream, Session};
use crate::validity::Validity;

/// How long a client may take for its part of a handshake, as in etcd. The wait for a [`Turn`] does
/// not count.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte of every TLS connection. No unencrypted request begins with it.
const HANDSHAKE_RECORD: u8 = 0x16;

/// A socket that is not registered with a runtime, so it can move to another thread.
#[derive(Debug)]
pub enum Socket {
    /// A TCP connection.
    Tcp(StdTcpStream),
    /// A connection to a Unix socket.
    Unix(StdUnixStream),
}

/// A socket that is registered with a runtime.
pub type RegisteredSocket = Either<TcpStream, UnixStream>;

/// Completes when the server may compute a handshake, or with None if it never may.
pub type Turn = Pin<Box<dyn Future<Output = Option<OwnedSemaphorePermit>> + Send>>;

/// An accepted connection whose handshake is complete.
pub struct AcceptedSocket {
    /// The socket.
    pub socket: Socket,
    /// The TLS session. None if the connection is not encrypted.
    pub session: Option<Box<Session>>,
}

impl AcceptedSocket {
    /// Wraps a connection without encryption.
    pub fn plain(socket: Socket) -> Self {
        let session = None;
        Self { socket, session }
    }
}

/// The threads for handshakes. Dropping this cancels the handshakes in progress.
pub struct Handshakes {
    acceptor: Arc<Acceptor>,
    runtime: Option<Runtime>,
}

impl Handshakes {
    /// Starts the threads.
    ///
    /// # Errors
    /// The system refused a thread.
    pub fn start(acceptor: Acceptor, name: &str, threads: usize) -> io::Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(threads)
            .thread_name(name)
            .enable_all()
            .build()?;
        Ok(Self {
            acceptor: Arc::new(acceptor),
            runtime: Some(runtime),
        })
    }

    /// The acceptor with which the threads work.
    pub fn acceptor(&self) -> Arc<Acceptor> {
        self.acceptor.clone()
    }

    /// Performs the handshake with a client. If `may_be_plain` is true, the client may also speak
    /// without TLS. Dropping the future cancels the handshake.
    ///
    /// # Errors
    /// The client did not complete the handshake in time, has closed the connection, is not trusted
    /// or does not speak TLS.
    pub async fn accept(&self, socket: Socket, may_be_plain: bool) -> io::Result<AcceptedSocket> {
        self.accept_in_turn(socket, may_be_plain, None).await
    }

    /// Like [`Handshakes::accept`], but waits for `turn` once the client has sent its first bytes.
    /// The permit is held only while the response to those is computed, so a slow client delays no
    /// other.
    ///
    /// # Errors
    /// Also [`io::ErrorKind::UnexpectedEof`] as soon as the client leaves before its turn.
    pub async fn accept_in_turn(
        &self,
        socket: Socket,
        may_be_plain: bool,
        turn: Option<Turn>,
    ) -> io::Result<AcceptedSocket> {
        match self.spawn(socket, may_be_plain, turn).join_next().await {
            Some(accepted) => accepted.map_err(io::Error::other)?,
            None => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    /// Starts a handshake. Dropping the returned set cancels it. If this function were `async`,
    /// every calling crate would compile the task.
    fn spawn(
        &self,
        socket: Socket,
        may_be_plain: bool,
        turn: Option<Turn>,
    ) -> JoinSet<io::Result<AcceptedSocket>> {
        let acceptor = self.acceptor.clone();
        let handshake =
            async move { handshake(&acceptor, socket.register()?, may_be_plain, turn).await };
        let mut task = JoinSet::new();
        if let Some(runtime) = &self.runtime {
            task.spawn_on(handshake, runtime.handle());
        }
        task
    }
}

impl Drop for Handshakes {
    fn drop(&mut self) {
        // Within a runtime, dropping another one would panic, because it waits for its threads.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

async fn handshake(
    acceptor: &Acceptor,
    mut socket: RegisteredSocket,
    may_be_plain: bool,
    turn: Option<Turn>,
) -> io::Result<AcceptedSocket> {
    let began = Instant::now();
    let first_byte = timeout(HANDSHAKE_TIMEOUT, peek_first_byte(&socket)).await??;
    let time_left = HANDSHAKE_TIMEOUT.saturating_sub(began.elapsed());
    if may_be_plain && first_byte != HANDSHAKE_RECORD {
        return Ok(AcceptedSocket::plain(Socket::from_registered(socket)?));
    }
    let address = match &socket {
        Either::Left(socket) => Some(socket.peer_addr()?.ip()),
        Either::Right(_) => None,
    };

    let mut permit = None;
    if let Some(turn) = turn {
        let granted;
        (socket, granted) = await_turn(socket, turn).await?;
        permit = Some(granted);
    }

    let mut accepting = pin!(acceptor.accept(socket, address));
    // The first poll computes the key exchange and the signature, and then waits for the client.
    let accepting = poll_fn(|context| {
        let _computing = permit.take();
        accepting.as_mut().poll(context)
    });
    let (socket, session) = timeout(time_left, accepting).await??;
    Ok(AcceptedSocket {
        socket: Socket::from_registered(socket)?,
        session: Some(Box::new(session)),
    })
}

/// Waits for the turn of a client that has sent bytes, and fails if the client leaves.
async fn await_turn(
    socket: RegisteredSocket,
    turn: Turn,
) -> io::Result<(RegisteredSocket, OwnedSemaphorePermit)> {
    let permit = tokio::select! {
        biased;
        permit = turn => permit,
        () = closed(&socket) => None,
    };
    let permit = permit.ok_or(io::ErrorKind::UnexpectedEof)?;
    // A new registration restores the readiness that `closed` has cleared, and shows the socket's
    // current state.
    let socket = Socket::from_registered(socket)?.register()?;
    match readiness(&socket).await?.is_read_closed() {
        true => Err(io::ErrorKind::UnexpectedEof.into()),
        false => Ok((socket, permit)),
    }
}

/// Waits until the client has closed the connection, without reading its bytes. Clears the socket's
/// readiness.
async fn closed(socket: &RegisteredSocket) {
    while readiness(socket).await.is_ok_and(|it| !it.is_read_closed()) {
        let would_block = || Err::<(), _>(io::ErrorKind::WouldBlock.into());
        let _cleared = match socket {
            Either::Left(socket) => socket.try_io(Interest::READABLE, would_block),
            Either::Right(socket) => socket.try_io(Interest::READABLE, would_block),
        };
    }
}

async fn readiness(socket: &RegisteredSocket) -> io::Result<Ready> {
    match socket {
        Either::Left(socket) => socket.ready(Interest::READABLE).await,
        Either::Right(socket) => socket.ready(Interest::READABLE).await,
    }
}

/// Returns the first byte that the client sends, without removing it from the socket.
async fn peek_first_byte(socket: &RegisteredSocket) -> io::Result<u8> {
    let mut byte = [0];
    let received = match socket {
        Either::Left(socket) => {
            let peek = || Ok(recv(socket, &mut byte, RecvFlags::PEEK)?.1);
            socket.async_io(Interest::READABLE, peek).await?
        }
        Either::Right(socket) => {
            let peek = || Ok(recv(socket, &mut byte, RecvFlags::PEEK)?.1);
            socket.async_io(Interest::READABLE, peek).await?
        }
    };
    match received {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(byte[0]),
    }
}

impl Socket {
    /// Registers the socket with the current runtime.
    ///
    /// # Errors
    /// The runtime could not register the socket.
    pub fn register(self) -> io::Result<RegisteredSocket> {
        Ok(match self {
            Self::Tcp(socket) => Either::Left(TcpStream::from_std(socket)?),
            Self::Unix(socket) => Either::Right(UnixStream::from_std(socket)?),
        })
    }

    fn from_registered(socket: RegisteredSocket) -> io::Result<Self> {
        Ok(match socket {
            Either::Left(socket) => Self::Tcp(socket.into_std()?),
            Either::Right(socket) => Self::Unix(socket.into_std()?),
        })
    }

    /// Returns the client's address, or None for a Unix socket. A client of IPv4 has an address of
    /// IPv4, also at a listener for both families.
    pub fn remote_address(&self) -> Option<SocketAddr> {
        match self {
            Self::Tcp(socket) => {
                let address = socket.peer_addr().ok()?;
                Some((address.ip().to_canonical(), address.port()).into())
            }
            Self::Unix(_) => None,
        }
    }
}

impl Session {
    /// Returns the encrypted stream on the current runtime. `socket` must be the one of the
    /// handshake.
    ///
    /// # Errors
    /// The runtime could not register the socket.
    pub async fn attach(self, socket: Socket) -> io::Result<ServerStream<RegisteredSocket>> {
        self.into_stream(socket.register()?).await
    }

    /// The client's identity.
    pub fn client(&self) -> &ClientIdentity {
        &self.client
    }

    /// The validity of the client's own certificate, if it has sent one.
    pub fn client_validity(&self) -> Option<&Validity> {
        self.client_validity.as_ref()
    }
}
