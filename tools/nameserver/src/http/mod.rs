//! HTTP: Prometheus's targets, the metrics, the health, and what DNS cannot serve. No request changes anything.

mod targets;

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use keystead_listener::{accept, serve_http};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::metrics::Metrics;
use crate::registry::{Catalog, Freshness, SharedCatalog};

/// Prometheus keeps one connection for each of its jobs.
const MAX_CONNECTIONS: usize = 256;

const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";

type Body = UnsyncBoxBody<Bytes, Infallible>;

pub(crate) async fn serve(
    listener: TcpListener,
    catalog: SharedCatalog,
    metrics: Arc<Metrics>,
) -> Infallible {
    let handler = |request| ready(respond(&request, &catalog.read(), &metrics));
    let serve = |stream, _| serve_http(stream, handler);
    accept(listener, MAX_CONNECTIONS, &metrics.evictions, serve).await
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
            response(StatusCode::OK, keystead_metrics::CONTENT_TYPE, text)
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
