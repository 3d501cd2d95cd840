//! DNS over TCP. hickory's own listener is not used, because it takes any number of connections.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hickory_server::net::xfer::Protocol;
use hickory_server::proto::op::MessageType;
use hickory_server::server::Request;
use keystead_listener::accept;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::responder::Responder;

/// With the connections for HTTP, this stays below the usual limit of 1,024 open files.
const MAX_CONNECTIONS: usize = 512;
/// The time for a client to send its next query and take the response. Forwarders reuse a
/// connection for some seconds.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// The largest query, as over UDP. A real one has a few hundred bytes.
const MAX_QUERY_BYTES: usize = 4096;

pub(crate) async fn serve(listener: TcpListener, responder: Arc<Responder>) -> Infallible {
    let evictions = &responder.metrics.evictions;
    accept(listener, MAX_CONNECTIONS, evictions, |stream, client| {
        converse(stream, client, responder.clone())
    })
    .await
}

/// Answers queries in their order, until the client closes the connection, is too slow or sends
/// something else.
async fn converse(mut stream: TcpStream, client: SocketAddr, responder: Arc<Responder>) {
    loop {
        let exchange = timeout(EXCHANGE_TIMEOUT, exchange(&mut stream, client, &responder));
        if let Err(error) = exchange.await.unwrap_or_else(|late| Err(late.into())) {
            tracing::debug!(%error, %client, "closed a DNS connection");
            return;
        }
    }
}

async fn exchange(
    stream: &mut TcpStream,
    client: SocketAddr,
    responder: &Responder,
) -> io::Result<()> {
    let request = receive(stream, client).await?;
    let mut message = Vec::new();
    let sent = responder.respond(&request).encode(&request, &mut message);
    responder.count(&request, &sent.map_err(io::Error::other)?);
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    message.splice(..0, length.to_be_bytes());
    stream.write_all(&message).await
}

async fn receive(stream: &mut TcpStream, client: SocketAddr) -> io::Result<Request> {
    let length = usize::from(stream.read_u16().await?);
    if length > MAX_QUERY_BYTES {
        return Err(io::Error::other("the query is too large"));
    }
    let mut message = vec![0; length];
    stream.read_exact(&mut message).await?;
    let request = Request::from_bytes(message, client, Protocol::Tcp).map_err(io::Error::other)?;
    if request.metadata.message_type != MessageType::Query {
        return Err(io::Error::other("the message is not a query"));
    }
    Ok(request)
}
