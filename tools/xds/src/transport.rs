//! Serves the gRPC method of the aggregated discovery service, with one session for each stream.

use std::convert::Infallible;
use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::{TryStreamExt, stream};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use keystead_catalog::Freshness;
use keystead_listener::accept;
use keystead_tls::{Handshakes, Socket};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout_at;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic::{Code, Status, Streaming};
use tonic_prost::ProstCodec;

use crate::messages::{DiscoveryRequest, DiscoveryResponse};
use crate::session::{Session, Shared};

const METHOD: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
/// More than there may be streams, so that a client over that limit gets an error and evicts none.
const MAX_CONNECTIONS: usize = 16_384;
/// A direct client opens one stream per connection, but a proxy may multiplex several clients.
const MAX_CONNECTION_STREAMS: u32 = 100;
/// Has room for the most names that a stream may have, at 50 bytes each.
const MAX_REQUEST_BYTES: usize = 1 << 20;
/// The silence before a ping, and the wait for its response. Pings free the streams of dead hosts.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// For how long after the start connections wait for the registry. A client that starts together
/// with the server would otherwise fail its first calls.
const STARTUP_GRACE: Duration = Duration::from_secs(5);

/// One type for both kinds of connections, so that HTTP/2 is compiled once.
trait Io: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Io for T {}

/// Dropping the future closes all connections, which ends the tasks of their streams.
pub(crate) async fn serve(
    listener: TcpListener,
    tls: Option<&Handshakes>,
    shared: &Arc<Shared>,
) -> Infallible {
    let serve = |stream, client| async move {
        // A closed connection, unlike a failed stream, also takes a client to another address or
        // through its load balancer again. The client keeps the resources that it has.
        if !has_registry(shared).await {
            return;
        }
        match handshake(stream, tls).await {
            Ok(io) => {
                // Connections that share a task also share tokio's budget, and a change would poll
                // each of them many times. Dropping the set aborts the task.
                let mut task = JoinSet::new();
                task.spawn(serve_connection(io, client, shared.clone()));
                task.join_next().await;
            }
            // A load balancer's TCP check leaves without a handshake.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {}
            Err(error) => tracing::warn!(%client, %error, "a TLS handshake failed"),
        }
    };
    accept(listener, MAX_CONNECTIONS, &shared.evictions, serve).await
}

async fn has_registry(shared: &Shared) -> bool {
    let mut listing = shared.index.read().listing.subscribe();
    let Freshness::Loading(start) = shared.index.read().status.freshness else {
        return true;
    };
    timeout_at((start + STARTUP_GRACE).into(), listing.changed())
        .await
        .is_ok()
}

async fn handshake(stream: TcpStream, tls: Option<&Handshakes>) -> io::Result<Box<dyn Io>> {
    let Some(tls) = tls else {
        return Ok(Box::new(stream));
    };
    let accepted = tls.accept(Socket::Tcp(stream.into_std()?), false).await?;
    let session = accepted.session.expect("plain text was not allowed");
    Ok(Box::new(session.attach(accepted.socket).await?))
}

async fn serve_connection(io: Box<dyn Io>, client: SocketAddr, shared: Arc<Shared>) {
    let service = service_fn(move |request| call(request, client, shared.clone()));
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .max_concurrent_streams(MAX_CONNECTION_STREAMS)
        .serve_connection(TokioIo::new(io), service);
    if let Err(error) = connection.await {
        tracing::debug!(%client, %error, "closed an xDS connection");
    }
}

async fn call(
    request: Request<Incoming>,
    client: SocketAddr,
    shared: Arc<Shared>,
) -> Result<Response<Body>, Infallible> {
    if request.uri().path() != METHOD {
        let status = Status::unimplemented(format!("keystead xds serves only {METHOD}"));
        return Ok(status.into_http());
    }
    let log = move |status: &Status| {
        // The other codes mean that the client has left.
        if let Code::InvalidArgument | Code::OutOfRange | Code::ResourceExhausted = status.code() {
            tracing::warn!(%client, reason = status.message(), "refused an xDS stream");
        }
    };
    let service = tower::service_fn(
        move |requests: tonic::Request<Streaming<DiscoveryRequest>>| {
            let session = Session::open(shared.clone(), client).inspect_err(log);
            ready(session.map(|session| {
                let responses = stream::try_unfold((session, requests.into_inner()), next_response);
                tonic::Response::new(responses.inspect_err(log))
            }))
        },
    );
    let mut grpc = Grpc::new(ProstCodec::default()).max_decoding_message_size(MAX_REQUEST_BYTES);
    Ok(grpc.streaming(service, request).await)
}

type Exchange = (Session, Streaming<DiscoveryRequest>);

/// It runs only while the stream has room for a response, so a slow client causes no queue.
async fn next_response(
    (mut session, mut requests): Exchange,
) -> Result<Option<(DiscoveryResponse, Exchange)>, Status> {
    loop {
        if let Some(response) = session.take_response() {
            return Ok(Some((response, (session, requests))));
        }
        tokio::select! {
            request = requests.message() => match request? {
                Some(request) => session.receive(request)?,
                None => return Ok(None),
            },
            () = session.changed() => {}
        }
    }
}
