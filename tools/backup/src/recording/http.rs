//! Serves `/metrics`. Each connection gets one answer.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::metrics::Metrics;

/// Further connections wait in the kernel's queue.
const MAX_CONNECTIONS: usize = 64;
/// How long a connection may last. It is Prometheus's default limit for a scrape.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// A connection reads no more headers once it has buffered this much.
const BUFFER_BYTES: usize = 64 << 10;
/// The pause after a failed accept. Without a free descriptor, the next one would fail at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn serve(listener: TcpListener, metrics: &Metrics) -> Infallible {
    let connections = stream::repeat(()).then(|()| accept(&listener));
    let answer = |stream| answer(stream, metrics);
    connections
        .for_each_concurrent(MAX_CONNECTIONS, answer)
        .await;
    unreachable!("the stream of connections has no end")
}

async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) => tracing::warn!(%error, "cannot accept a connection"),
        }
        sleep(ACCEPT_PAUSE).await;
    }
}

async fn answer(stream: TcpStream, metrics: &Metrics) {
    let service = service_fn(|request| {
        let response = respond(&request, metrics);
        async { Ok::<_, Infallible>(response) }
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .max_buf_size(BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    if let Ok(Err(error)) = timeout(CONNECTION_TIMEOUT, connection).await {
        tracing::debug!(%error, "closed an HTTP connection");
    }
}

fn respond<B>(request: &Request<B>, metrics: &Metrics) -> Response<Full<Bytes>> {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let (status, text) = match reads && request.uri().path() == "/metrics" {
        true => (StatusCode::OK, metrics.text()),
        false => (StatusCode::NOT_FOUND, "use GET /metrics\n".to_owned()),
    };
    let mut response = Response::new(Full::from(text));
    *response.status_mut() = status;
    let content_type = HeaderValue::from_static(prometheus::TEXT_FORMAT);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
