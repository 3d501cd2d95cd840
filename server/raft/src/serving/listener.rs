//! The listeners of the peer port. They accept connections and do not read from them.

use std::io;
use std::time::Duration;

use keystead_tls::Socket as Unpolled;
use tokio::net::{TcpListener, TcpStream, UnixListener};

use crate::peers::encryption::Accepted;

/// How long a new connection may take to complete the handshake.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// A listener for connections of other members.
#[derive(Debug)]
pub enum PeerListener {
    /// A TCP port in non-blocking mode.
    Tcp(std::net::TcpListener),
    /// A Unix socket in non-blocking mode.
    Unix(std::os::unix::net::UnixListener),
    /// A listener for TLS connections.
    Encrypted {
        /// The listener itself.
        listener: Box<PeerListener>,
        /// Whether plain connections are accepted too.
        may_be_plain: bool,
    },
    /// A port of the simulated host.
    #[cfg(feature = "simulation")]
    Simulated(u16),
}

impl PeerListener {
    /// Another handle to the same socket.
    pub(super) fn try_clone(&self) -> io::Result<Self> {
        Ok(match self {
            Self::Tcp(listener) => Self::Tcp(listener.try_clone()?),
            Self::Unix(listener) => Self::Unix(listener.try_clone()?),
            Self::Encrypted {
                listener,
                may_be_plain,
            } => Self::Encrypted {
                listener: Box::new(listener.try_clone()?),
                may_be_plain: *may_be_plain,
            },
            #[cfg(feature = "simulation")]
            Self::Simulated(port) => Self::Simulated(*port),
        })
    }
}

/// A [`PeerListener`] that is registered with the core's runtime.
pub(super) enum Port {
    Tcp(TcpListener),
    Unix(UnixListener),
    Encrypted {
        port: Box<Port>,
        may_be_plain: bool,
    },
    #[cfg(feature = "simulation")]
    Simulated(turmoil::net::TcpListener),
}

impl Port {
    pub(super) async fn of(listener: PeerListener) -> io::Result<Self> {
        Ok(match listener {
            PeerListener::Tcp(listener) => Self::Tcp(TcpListener::from_std(listener)?),
            PeerListener::Unix(listener) => Self::Unix(UnixListener::from_std(listener)?),
            PeerListener::Encrypted {
                listener,
                may_be_plain,
            } => Self::Encrypted {
                port: Box::new(Box::pin(Self::of(*listener)).await?),
                may_be_plain,
            },
            #[cfg(feature = "simulation")]
            PeerListener::Simulated(port) => {
                let any = std::net::Ipv4Addr::UNSPECIFIED;
                Self::Simulated(turmoil::net::TcpListener::bind((any, port)).await?)
            }
        })
    }

    pub(super) async fn accept(&self) -> io::Result<Accepted> {
        match self {
            Self::Tcp(listener) => Ok(Accepted::Plain(Box::new(accept_tcp(listener).await?))),
            Self::Unix(listener) => Ok(Accepted::Plain(Box::new(listener.accept().await?.0))),
            Self::Encrypted { port, may_be_plain } => {
                let socket = match &**port {
                    Self::Tcp(listener) => Unpolled::Tcp(accept_tcp(listener).await?.into_std()?),
                    Self::Unix(listener) => Unpolled::Unix(listener.accept().await?.0.into_std()?),
                    _ => return Err(io::ErrorKind::Unsupported.into()),
                };
                Ok(Accepted::Encrypted {
                    socket,
                    may_be_plain: *may_be_plain,
                })
            }
            #[cfg(feature = "simulation")]
            Self::Simulated(listener) => {
                let (stream, _) = listener.accept().await?;
                let socket = crate::peers::faulty_connection::FaultyConnection::accepted(stream)?;
                Ok(Accepted::Plain(Box::new(socket)))
            }
        }
    }
}

async fn accept_tcp(listener: &TcpListener) -> io::Result<TcpStream> {
    let (socket, _) = listener.accept().await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}
