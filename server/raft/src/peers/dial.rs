//! Opens sockets to peer URLs. Host names are resolved for every connection.

use std::io;
use std::net::{IpAddr, SocketAddr};

use tokio::net::{TcpSocket, TcpStream, UnixStream, lookup_host};

use super::encryption;
use super::socket::Socket;
use crate::config::PeerTls;
#[cfg(feature = "simulation")]
use keystead_storage::blocking::simulated;

/// Connects to a peer URL. `tls` is needed for `https` and `unixs`.
pub(crate) async fn connect(url: &str, tls: Option<&PeerTls>) -> io::Result<Box<dyn Socket>> {
    let local_ip = tls.and_then(|tls| tls.local_ip);
    match url.split_once("://") {
        #[cfg(feature = "simulation")]
        Some(("http", authority)) if simulated() => {
            let stream = turmoil::net::TcpStream::connect(authority).await?;
            Ok(Box::new(
                super::faulty_connection::FaultyConnection::dialled(stream)?,
            ))
        }
        Some(("http", authority)) => Ok(Box::new(connect_tcp(authority, local_ip).await?)),
        Some(("https", authority)) => {
            let socket = connect_tcp(authority, local_ip).await?;
            encryption::connect(tls, host(authority), Box::new(socket)).await
        }
        Some(("unix", path)) => Ok(Box::new(UnixStream::connect(path).await?)),
        Some(("unixs", path)) => {
            let socket = UnixStream::connect(path).await?;
            encryption::connect(tls, host(path), Box::new(socket)).await
        }
        _ => Err(io::Error::new(
            io::ErrorKind::Unsupported,
            format!("{url}: not a peer URL"),
        )),
    }
}

async fn connect_tcp(authority: &str, local_ip: Option<IpAddr>) -> io::Result<TcpStream> {
    let socket = match local_ip {
        Some(local_ip) => connect_from(local_ip, authority).await?,
        None => TcpStream::connect(authority).await?,
    };
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// Connects from `local_ip` to the first address of the same family that accepts.
async fn connect_from(local_ip: IpAddr, authority: &str) -> io::Result<TcpStream> {
    let unusable = |kind, why: &str| {
        let text = format!("cannot connect from {local_ip} (SetMemberLocalAddr): {why}");
        io::Error::new(kind, text)
    };
    let mut failure = unusable(
        io::ErrorKind::AddrNotAvailable,
        "the member has no address of that family",
    );
    let addresses = lookup_host(authority).await?;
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
