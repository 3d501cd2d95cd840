//! Opens sockets to peer URLs.
//!
//! Each step of a dial has its own time limit, so the limit applies to one round trip and not to
//! their sum. Name resolution has only the resolver's limits: it may need seconds to get past a
//! silent name server.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use keystead_lookup::LastGood;
use tokio::net::{TcpSocket, UnixStream, lookup_host};
use tokio::time::timeout;

use super::encryption;
use super::socket::Socket;
use crate::config::PeerTls;
#[cfg(feature = "simulation")]
use {super::faulty_connection, keystead_storage::blocking::simulated};

/// Dials peer URLs, and keeps the last good addresses of their hosts.
///
/// Unlike a client, it dials them even if DNS is merely slow, or the name is gone while its pod
/// restarts. That is safe because the handshake refuses another cluster.
pub(crate) struct Dialler {
    /// Needed for `https` and `unixs`.
    tls: Option<PeerTls>,
    /// How long a peer may take for one step.
    pub(crate) limit: Duration,
    addresses: LastGood<Vec<SocketAddr>>,
}

impl Dialler {
    pub(crate) fn new(tls: Option<&PeerTls>, limit: Duration) -> Self {
        Self {
            tls: tls.cloned(),
            limit,
            addresses: LastGood::default(),
        }
    }

    /// Connects to a peer URL.
    pub(crate) async fn connect(&self, url: &str) -> io::Result<Box<dyn Socket>> {
        let (scheme, authority) = url.split_once("://").unwrap_or_default();
        let socket: Box<dyn Socket> = match scheme {
            "http" | "https" => self.connect_first(&self.resolve(authority).await?).await?,
            "unix" | "unixs" => Box::new(self.step(UnixStream::connect(authority)).await?),
            _ => {
                let text = format!("{url}: not a peer URL");
                return Err(io::Error::new(io::ErrorKind::Unsupported, text));
            }
        };
        if matches!(scheme, "http" | "unix") {
            return Ok(socket);
        }
        let encrypting = encryption::connect(self.tls.as_ref(), host(authority), socket);
        self.step(encrypting).await
    }

    /// Limits the time of a step, such as the handshake that follows [`connect`](Self::connect).
    pub(crate) async fn step<T, E: From<io::Error>>(
        &self,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        timeout(self.limit, step).await.map_err(io::Error::from)?
    }

    async fn resolve(&self, authority: &str) -> io::Result<Vec<SocketAddr>> {
        match authority.parse() {
            Ok(address) => Ok(vec![address]),
            Err(_) => {
                self.addresses
                    .get(authority, look_up(authority.to_owned()))
                    .await
            }
        }
    }

    /// Connects to the first address that accepts.
    async fn connect_first(&self, addresses: &[SocketAddr]) -> io::Result<Box<dyn Socket>> {
        let local_ip = self.tls.as_ref().and_then(|tls| tls.local_ip);
        let mut failure = io::ErrorKind::AddrNotAvailable.into();
        let mut addresses = addresses.to_vec();
        if let Some(local_ip) = local_ip {
            addresses.retain(|address| address.is_ipv4() == local_ip.is_ipv4());
            let why = "the member has no address of that family";
            failure = unusable(
                local_ip,
                &io::Error::new(io::ErrorKind::AddrNotAvailable, why),
            );
        }
        for address in addresses {
            match self.step(connect_tcp(address, local_ip)).await {
                Ok(socket) => return Ok(socket),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}

async fn look_up(authority: String) -> io::Result<Vec<SocketAddr>> {
    #[cfg(feature = "simulation")]
    if simulated() {
        return faulty_connection::look_up(&authority).await;
    }
    Ok(lookup_host(authority).await?.collect())
}

async fn connect_tcp(address: SocketAddr, local_ip: Option<IpAddr>) -> io::Result<Box<dyn Socket>> {
    #[cfg(feature = "simulation")]
    if simulated() {
        let stream = turmoil::net::TcpStream::connect(address).await?;
        return Ok(Box::new(faulty_connection::FaultyConnection::dialled(
            stream,
        )?));
    }
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    if let Some(local_ip) = local_ip {
        let bound = socket.bind(SocketAddr::new(local_ip, 0));
        bound.map_err(|error| unusable(local_ip, &error))?;
    }
    let stream = socket.connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

fn unusable(local_ip: IpAddr, error: &io::Error) -> io::Error {
    let text = format!("cannot connect from {local_ip} (SetMemberLocalAddr): {error}");
    io::Error::new(error.kind(), text)
}

/// The error that shows that nothing accepts connections at a peer URL within `limit`. `None` if
/// something does, and after a failure on this host, such as a lack of file descriptors or a DNS
/// outage.
pub(crate) async fn why_unreachable(url: &str, limit: Duration) -> Option<io::Error> {
    use io::ErrorKind::{
        AddrNotAvailable, ConnectionRefused, HostUnreachable, NetworkUnreachable, NotFound,
        TimedOut,
    };
    let dialler = Dialler::new(None, limit);
    let error = match url.split_once("://")? {
        ("unix" | "unixs", path) => dialler.step(UnixStream::connect(path)).await.err(),
        (_, authority) => match dialler.resolve(authority).await {
            Ok(addresses) => dialler.connect_first(&addresses).await.err(),
            // The name of a lost container or pod no longer exists.
            Err(error) => return is_unknown_name(authority).then_some(error),
        },
    };
    error.filter(|it| {
        matches!(
            it.kind(),
            AddrNotAvailable
                | ConnectionRefused
                | HostUnreachable
                | NetworkUnreachable
                | NotFound
                | TimedOut
        )
    })
}

/// Tells a name that does not exist from a failed lookup, which the standard library's error does
/// not. It blocks.
fn is_unknown_name(authority: &str) -> bool {
    use dns_lookup::LookupErrorKind::{NoData, NoName};
    let host = authority.rsplit_once(':').map(|(host, _)| host);
    dns_lookup::getaddrinfo(host, None, None).is_err_and(|it| matches!(it.kind(), NoData | NoName))
}

/// The host name that the certificate must contain. For a Unix socket it is the file name if that
/// looks like an address, as in `localhost:2380`, or else `localhost`.
fn host(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, _)) if !host.contains('/') => host,
        _ => "localhost",
    }
}
