//! Accepts TCP connections and serves HTTP/1.1 on them, for `keystead dns`, `xds`, `backup` and
//! `ui`. The member has a listener of its own, which serves gRPC on the same port and counts every
//! byte in its memory budget.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use keystead_metrics::SharedCounter;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::sleep;

/// The pause after a failed accept. Without a free descriptor, the next one would fail at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The time to send a request's headers, which includes the idle time before them. Prometheus asks
/// every minute.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(120);
/// A connection reads no more headers once it has buffered this much.
const BUFFER_BYTES: usize = 64 << 10;

/// Runs `serve` for each connection until this future is dropped, which closes them all. At `limit`
/// connections the oldest is closed to admit the new one, so that idle clients cannot keep others
/// out.
pub async fn accept<F: Future<Output = ()>>(
    listener: TcpListener,
    limit: usize,
    evictions: &SharedCounter,
    serve: impl Fn(TcpStream, SocketAddr) -> F,
) -> Infallible {
    let mut connections = FuturesUnordered::new();
    // Dropping a sender closes its connection.
    let mut by_age = VecDeque::<oneshot::Sender<Infallible>>::new();
    loop {
        let accepted = tokio::select! {
            biased;
            Some(()) = connections.next() => continue,
            accepted = listener.accept() => accepted,
        };
        let (stream, client) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        by_age.retain(|open| !open.is_closed());
        if by_age.len() >= limit {
            by_age.pop_front();
            evictions.add(1);
        }
        // This fails only on a broken connection, which `serve` then notices.
        let _ = stream.set_nodelay(true);
        let (open, evicted) = oneshot::channel();
        by_age.push_back(open);
        let served = serve(stream, client);
        connections.push(async {
            tokio::select! {
                () = served => {}
                _ = evicted => {}
            }
        });
    }
}

/// Serves the requests of a connection until it is closed, or until a response upgrades it.
pub async fn serve_http<F, B>(stream: TcpStream, respond: impl Fn(Request<Incoming>) -> F)
where
    F: Future<Output = Response<B>>,
    B: Body<Error: Into<Box<dyn Error + Send + Sync>>> + 'static,
{
    let service = service_fn(|request| {
        let response = respond(request);
        async { Ok::<_, Infallible>(response.await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADERS_TIMEOUT)
        .max_buf_size(BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    if let Err(error) = connection.with_upgrades().await {
        tracing::debug!(%error, "closed an HTTP connection");
    }
}
