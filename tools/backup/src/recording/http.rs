//! Serves `/metrics` and `/readyz`.

use std::convert::Infallible;
use std::future::ready;

use bytes::Bytes;
use http_body_util::Full;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use keystead_listener::{accept, serve_http};
use keystead_metrics::SharedCounter;
use tokio::net::TcpListener;

use super::Backup;

/// Each Prometheus keeps one connection.
const MAX_CONNECTIONS: usize = 64;

pub(super) async fn serve(listener: TcpListener, backup: &Backup) -> Infallible {
    let serve = |stream, _| serve_http(stream, move |request| ready(respond(&request, backup)));
    accept(listener, MAX_CONNECTIONS, &SharedCounter::default(), serve).await
}

fn respond<B>(request: &Request<B>, backup: &Backup) -> Response<Full<Bytes>> {
    let reads = matches!(*request.method(), Method::GET | Method::HEAD);
    let path = match (request.uri().path(), request.uri().query()) {
        // The Helm chart's probe, which must also succeed with an image that lacks `/readyz`.
        ("/metrics", Some("ready")) => "/readyz",
        (path, _) => path,
    };
    let (status, text) = match path {
        "/metrics" if reads => (StatusCode::OK, backup.metrics.text()),
        "/readyz" if reads => match backup.metrics.readiness(backup.options.write_interval) {
            Ok(()) => (StatusCode::OK, "ok\n".to_owned()),
            Err(cause) => (StatusCode::SERVICE_UNAVAILABLE, format!("{cause}\n")),
        },
        _ => (
            StatusCode::NOT_FOUND,
            "use GET /metrics or /readyz\n".to_owned(),
        ),
    };
    let mut response = Response::new(Full::from(text));
    *response.status_mut() = status;
    let content_type = HeaderValue::from_static(keystead_metrics::CONTENT_TYPE);
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}
