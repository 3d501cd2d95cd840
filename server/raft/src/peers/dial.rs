//! Opens sockets to peer URLs. Host names are resolved for every connection.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tokio::net::{TcpSocket, TcpStream, UnixStream, lookup_host};
use tokio::time::timeout;

use super::encryption;
use super::socket::Socket;
use crate::config::PeerTls;
#[cfg(feature = "simulation")]
use keystead_storage::blocking::simulated;

/// How long a dial that has a fallback address waits for DNS. An election may be waiting for the dial.
const LOOKUP_LIMIT: Duration = Duration::from_millis(50);

/// Connects to a peer URL. `tls` is needed for `https` and `unixs`.
pub(crate) async fn connect(url: &str, tls: Option<&PeerTls>) -> io::Result<Box<dyn Socket>> {
    Ok(connect_or(url, None, tls).await?.0)
}

/// Like [`connect`], but dials `fallback` if the lookup of the host fails or is slow. Also returns the TCP address.
pub(super) async fn connect_or(
    url: &str,
    fallback: Option<SocketAddr>,
    tls: Option<&PeerTls>,
) -> io::Result<(Box<dyn Socket>, Option<SocketAddr>)> {
    let local_ip = tls.and_then(|tls| tls.local_ip);
    match url.split_once("://") {
        #[cfg(feature = "simulation")]
        Some(("http", authority)) if simulated() => {
            let stream = turmoil::net::TcpStream::connect(authority).await?;
            let socket = super::faulty_connection::FaultyConnection::dialled(stream)?;
            Ok((Box::new(socket), None))
        }
        Some((scheme @ ("http" | "https"), authority)) => {
            let socket = connect_tcp(&resolve(authority, fallback).await?, local_ip).await?;
            let address = socket.peer_addr().ok();
            let mut socket: Box<dyn Socket> = Box::new(socket);
            if scheme == "https" {
                socket = encryption::connect(tls, host(authority), socket).await?;
            }
            Ok((socket, address))
        }
        Some(("unix", path)) => Ok((Box::new(UnixStream::connect(path).await?), None)),
        Some(("unixs", path)) => {
            let socket = Box::new(UnixStream::connect(path).await?);
            Ok((encryption::connect(tls, host(path), socket).await?, None))
        }
        _ => Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!("{url}: not a peer URL"),
        )),
    }
}

/// The error that shows that nothing accepts connections at a peer URL within `limit`. `None` if something does, and after
/// a failure on this host, such as a lack of file descriptors or a DNS outage.
pub(crate) async fn why_unreachable(url: &str, limit: Duration) -> Option<io::Error> {
    use io::ErrorKind::{
        AddrNotAvailable, ConnectionRefused, HostUnreachable, NetworkUnreachable, NotFound,
        TimedOut,
    };
    let dialled = match url.split_once("://")? {
        ("unix" | "unixs", path) => timeout(limit, UnixStream::connect(path))
            .await
            .map(|it| it.map(drop)),
        (_, authority) => match timeout(limit, resolve(authority, None)).await.ok()? {
            Ok(addresses) => timeout(limit, connect_tcp(&addresses, None))
                .await
                .map(|it| it.map(drop)),
            // The name of a lost container or pod no longer exists.
            Err(error) => return is_unknown_name(authority).then_some(error),
        },
    };
    let error = dialled.unwrap_or_else(|_| Err(TimedOut.into())).err();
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

/// Tells a name that does not exist from a failed lookup, which the standard library's error does not. It blocks.
fn is_unknown_name(authority: &str) -> bool {
    use dns_lookup::LookupErrorKind::{NoData, NoName};
    let host = authority.rsplit_once(':').map(|(host, _)| host);
    dns_lookup::getaddrinfo(host, None, None).is_err_and(|it| matches!(it.kind(), NoData | NoName))
}

async fn resolve(authority: &str, fallback: Option<SocketAddr>) -> io::Result<Vec<SocketAddr>> {
    let lookup = lookup_host(authority);
    let Some(fallback) = fallback else {
        return Ok(lookup.await?.collect());
    };
    Ok(match timeout(LOOKUP_LIMIT, lookup).await {
        Ok(Ok(addresses)) => addresses.collect(),
        Ok(Err(_)) | Err(_) => vec![fallback],
    })
}

async fn connect_tcp(addresses: &[SocketAddr], local_ip: Option<IpAddr>) -> io::Result<TcpStream> {
    let socket = match local_ip {
        Some(local_ip) => connect_from(local_ip, addresses).await?,
        None => TcpStream::connect(addresses).await?,
    };
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// Connects from `local_ip` to the first address of the same family that accepts.
async fn connect_from(local_ip: IpAddr, addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let unusable = |kind, why: &str| {
        let text = format!("cannot connect from {local_ip} (SetMemberLocalAddr): {why}");
        io::Error::new(kind, text)
    };
    let mut failure = unusable(
        io::ErrorKind::AddrNotAvailable,
        "the member has no address of that family",
    );
    let addresses = addresses.iter().copied();
    for address in addresses.filter(|address| address.is_ipv4() == local_ip.is_ipv4()) {
        let socket = match local_ip {
            IpAddr::V4(_) => TcpSocket::new_v4()?,
            IpAddr::V6(_) => TcpSocket::new_v6()?,
        };
        let bound = socket.bind(SocketAddr::new(local_ip, 0));
        bound.map_err(|error| unusable(error.kind(), &error.to_string()))?;
        match socket.connect(address).await {
            Ok(stream) => return Ok(stream),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// The host name that the certificate must contain. For a Unix socket it is the file name if that looks like an address, as in
/// `localhost:2380`, or else `localhost`.
fn host(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, _)) if !host.contains('/') => host,
        _ => "localhost",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_fallback_address_is_used_only_if_the_lookup_fails() {
        let fallback = SocketAddr::from(([127, 0, 0, 1], 1));
        let found = resolve("127.0.0.2:2", Some(fallback)).await.unwrap();
        assert_eq!(found, [SocketAddr::from(([127, 0, 0, 2], 2))]);
        // Without a port, the lookup fails before it asks a name server.
        assert_eq!(resolve("member", Some(fallback)).await.unwrap(), [fallback]);
        assert!(resolve("member", None).await.is_err());
    }
}
