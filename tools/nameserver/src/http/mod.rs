//! HTTP: Prometheus's targets, the metrics, the health, and what DNS cannot serve. No request
//! changes anything.

mod targets;

use std::convert::Infallible;
use std::sync::Arc;

use http_body_util::BodyExt;
use hyper::{Response, StatusCode, Uri};
use keystead_catalog::http::{self, Body, JSON, refuse, response};
use tokio::net::TcpListener;

use crate::metrics::Metrics;
use crate::registry::{Catalog, SharedCatalog};

pub(crate) async fn serve(
    listener: TcpListener,
    catalog: SharedCatalog,
    metrics: Arc<Metrics>,
) -> Infallible {
    let respond = |uri: &Uri| respond(uri, &catalog.read(), &metrics);
    http::serve(listener, &metrics.evictions, respond).await
}

fn respond(uri: &Uri, catalog: &Catalog, metrics: &Metrics) -> Response<Body> {
    match uri.path() {
        // After an error Prometheus keeps its targets. An empty list would remove them.
        "/targets" if catalog.status.freshness.is_loading() => refuse(
            StatusCode::SERVICE_UNAVAILABLE,
            "the registry has not been read yet",
        ),
        "/targets" => match targets::list(catalog, uri.query().unwrap_or_default()) {
            Ok(list) => response(StatusCode::OK, JSON, list.boxed_unsync()),
            Err(error) => refuse(StatusCode::BAD_REQUEST, &error.to_string()),
        },
        "/metrics" => http::metrics(metrics.text(catalog)),
        "/health" => http::health(catalog.status),
        "/problems" => http::problems(catalog.problems()),
        _ => refuse(
            StatusCode::NOT_FOUND,
            "the paths are /targets, /metrics, /health and /problems",
        ),
    }
}
