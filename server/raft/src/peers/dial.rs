//! Opens sockets to peer URLs. Host names are resolved for every connection.

use std::io;

use tokio::net::{TcpStream, UnixStream};

use super::encryption;
use super::socket::Socket;
use crate::config::PeerTls;
#[cfg(feature = "simulation")]
use keystead_storage::blocking::simulated;

/// Connects to a peer URL. `tls` is needed for `https` and `unixs`.
pub(crate) async fn connect(url: &str, tls: Option<&PeerTls>) -> io::Result<Box<dyn Socket>> {
    match url.split_once("://") {
        #[cfg(feature = "simulation")]
        Some(("http", authority)) if simulated() => {
            let stream = turmoil::net::TcpStream::connect(authority).await?;
            Ok(Box::new(
                super::faulty_connection::FaultyConnection::dialled(stream)?,
            ))
        }
        Some(("http", authority)) => Ok(Box::new(connect_tcp(authority).await?)),
        Some(("https", authority)) => {
            let socket = connect_tcp(authority).await?;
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

async fn connect_tcp(authority: &str) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(authority).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// The host name that the certificate must contain. For a Unix socket it is the file name if that looks like an address, as in
/// `localhost:2380`, or else `localhost`.
fn host(authority: &str) -> &str {
    match authority.rsplit_once(':') {
        Some((host, _)) if !host.contains('/') => host,
        _ => "localhost",
    }
}
