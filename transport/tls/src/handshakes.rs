//! Performs the server's handshakes on separate threads. A signature takes up to a millisecond. Two
//! thousand clients that connect at once would delay all other connections of a shard, or the
//! heartbeats between members.

use std::io;
use std::net::{SocketAddr, TcpStream as StdTcpStream};
use std::os::unix::net::UnixStream as StdUnixStream;
use std::sync::Arc;
use std::time::Duration;

use rustix::net::{RecvFlags, recv};
use tokio::io::Interest;
use tokio::net::{TcpStream, UnixStream};
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::either::Either;

use crate::acceptor::{Acceptor, ClientIdentity, ServerStream, Session};

/// How long a handshake may take, as in etcd.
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
        match self.spawn(socket, may_be_plain).join_next().await {
            Some(accepted) => accepted.map_err(io::Error::other)?,
            None => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    /// Starts a handshake. Dropping the returned set cancels it. If this function were `async`, every calling crate
    /// would compile the task.
    fn spawn(&self, socket: Socket, may_be_plain: bool) -> JoinSet<io::Result<AcceptedSocket>> {
        let acceptor = self.acceptor.clone();
        let handshake = async move {
            let accepted = handshake(&acceptor, socket.register()?, may_be_plain);
            timeout(HANDSHAKE_TIMEOUT, accepted).await?
        };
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
    socket: RegisteredSocket,
    may_be_plain: bool,
) -> io::Result<AcceptedSocket> {
    if may_be_plain && peek_first_byte(&socket).await? != HANDSHAKE_RECORD {
        return Ok(AcceptedSocket::plain(Socket::from_registered(socket)?));
    }
    let address = match &socket {
        Either::Left(socket) => Some(socket.peer_addr()?.ip()),
        Either::Right(_) => None,
    };
    let (socket, session) = acceptor.accept(socket, address).await?;
    Ok(AcceptedSocket {
        socket: Socket::from_registered(socket)?,
        session: Some(Box::new(session)),
    })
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
}
