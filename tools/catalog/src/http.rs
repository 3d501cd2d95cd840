//! The read-only HTTP port of a server: its health, its metrics and what it cannot serve.

use std::convert::Infallible;
use std::future::ready;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::{Method, Request, Response, StatusCode, Uri};
use keystead_listener::{accept, serve_http};
use keystead_metrics::SharedCounter;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::catalog::Problem;
use crate::status::{Freshness, Status};

/// Prometheus keeps one connection for each of its jobs.
const MAX_CONNECTIONS: usize = 256;

/// The content type of JSON.
pub const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

/// The body of a response.
pub type Body = UnsyncBoxBody<Bytes, Infallible>;

/// Serves GET and HEAD requests until the future is dropped.
pub async fn serve(
    listener: TcpListener,
    evictions: &SharedCounter,
    get: impl Fn(&Uri) -> Response<Body>,
) -> Infallible {
    let respond = |request: Request<_>| {
        if matches!(*request.method(), Method::GET | Method::HEAD) {
            return ready(get(request.uri()));
        }
        let mut response = refuse(StatusCode::METHOD_NOT_ALLOWED, "use GET");
        let allowed = HeaderValue::from_static("GET, HEAD");
        response.headers_mut().insert(ALLOW, allowed);
        ready(response)
    };
    let serve = |stream, _| serve_http(stream, respond);
    accept(listener, MAX_CONNECTIONS, evictions, serve).await
}

/// The response at `/metrics`.
pub fn metrics(text: String) -> Response<Body> {
    response(StatusCode::OK, keystead_metrics::CONTENT_TYPE, whole(text))
}

/// The response at `/health`. A stale server is healthy: during an outage of the cluster
/// all are stale, and all must stay in use.
pub fn health(catalog: Status) -> Response<Body> {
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

/// The response at `/problems`.
pub fn problems(problems: impl Iterator<Item = Problem>) -> Response<Body> {
    let problems: Value = problems
        .map(|it| json!({"service": *it.service, "address": it.address, "reason": it.reason}))
        .collect();
    response(StatusCode::OK, JSON, whole(format!("{problems}\n")))
}

/// An error in plain text.
pub fn refuse(status: StatusCode, reason: &str) -> Response<Body> {
    response(status, TEXT, whole(format!("{reason}\n")))
}

/// Any other response.
pub fn response(status: StatusCode, content_type: &'static str, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    let content_type = HeaderValue::from_static(content_type);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

fn whole(text: String) -> Body {
    Full::new(Bytes::from(text)).boxed_unsync()
}
