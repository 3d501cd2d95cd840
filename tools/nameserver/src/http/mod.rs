//! HTTP: Prometheus's targets, the metrics, the health, and what DNS cannot serve. No request changes anything.

mod targets;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};

use crate::listener::accept;
use crate::metrics::Metrics;
use crate::registry::{Catalog, Freshness, SharedCatalog};

/// Prometheus keeps one connection for each of its jobs.
const MAX_CONNECTIONS: usize = 256;
/// The time to send a request's headers, which includes the idle time before them. Prometheus asks every minute.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(120);
/// A connection reads no more headers once it has buffered this much.
const BUFFER_BYTES: usize = 64 << 10;

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

type Body = UnsyncBoxBody<Bytes, Infallible>;

pub(crate) async fn serve(
    listener: TcpListener,
    catalog: SharedCatalog,
    metrics: Arc<Metrics>,
) -> Infallible {
    accept(
        listener,
        MAX_CONNECTIONS,
        &metrics.evictions,
        |stream, _| converse(stream, catalog.clone(), metrics.clone()),
    )
    .await
}

async fn converse(stream: TcpStream, catalog: SharedCatalog, metrics: Arc<Metrics>) {
    let service = service_fn(|request| {
        let response = respond(&request, &catalog.read(), &metrics);
        async { Ok::<_, Infallible>(response) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADERS_TIMEOUT)
        .max_buf_size(BUFFER_BYTES)
        .serve_connection(TokioIo::new(stream), service);
    if let Err(error) = connection.await {
        tracing::debug!(%error, "closed an HTTP connection");
    }
}

fn respond<B>(request: &Request<B>, catalog: &Catalog, metrics: &Metrics) -> Response<Body> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let mut response = refuse(StatusCode::METHOD_NOT_ALLOWED, "use GET");
        let allowed = HeaderValue::from_static("GET, HEAD");
        response.headers_mut().insert(ALLOW, allowed);
        return response;
    }
    match request.uri().path() {
        // After an error Prometheus keeps its targets. An empty list would remove them.
        "/targets" if catalog.freshness.is_loading() => refuse(
            StatusCode::SERVICE_UNAVAILABLE,
            "the registry has not been read yet",
        ),
        "/targets" => match targets::list(catalog, request.uri().query().unwrap_or_default()) {
            Ok(list) => response(StatusCode::OK, JSON, list.boxed_unsync()),
            Err(error) => refuse(StatusCode::BAD_REQUEST, &error.to_string()),
        },
        "/metrics" => {
            let text = whole(metrics.text(catalog));
            response(StatusCode::OK, prometheus::TEXT_FORMAT, text)
        }
        "/health" => health(catalog),
        "/problems" => problems(catalog),
        _ => refuse(
            StatusCode::NOT_FOUND,
            "the paths are /targets, /metrics, /health and /problems",
        ),
    }
}

/// A stale nameserver is healthy: during an outage of the cluster all are stale, and all must stay in use.
fn health(catalog: &Catalog) -> Response<Body> {
    let (status, state) = match catalog.freshness {
        Freshness::Loading(_) => (StatusCode::SERVICE_UNAVAILABLE, "loading"),
        Freshness::Current => (StatusCode::OK, "current"),
        Freshness::Stale(_) => (StatusCode::OK, "stale"),
    };
    let health = json!({
        "state": state,
        "staleness_seconds": catalog.freshness.staleness().as_secs(),
        "revision": catalog.revision,
    });
    response(status, JSON, whole(format!("{health}\n")))
}

fn problems(catalog: &Catalog) -> Response<Body> {
    let problems = catalog.problems();
    let problems: Value = problems
        .map(|it| json!({"service": *it.service, "address": it.address, "reason": it.reason}))
        .collect();
    response(StatusCode::OK, JSON, whole(format!("{problems}\n")))
}

fn refuse(status: StatusCode, reason: &str) -> Response<Body> {
    response(status, TEXT, whole(format!("{reason}\n")))
}

fn response(status: StatusCode, content_type: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let content_type = HeaderValue::from_static(content_type);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

fn whole(text: String) -> Body {
    Full::new(Bytes::from(text)).boxed_unsync()
}
