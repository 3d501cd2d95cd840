//! The HTTP port: the health, the metrics, and what xDS cannot serve.

use hyper::{Response, StatusCode, Uri};
use keystead_catalog::http::{self, Body};
use keystead_metrics::Families;

use crate::index::Index;
use crate::session::Shared;

pub(crate) fn respond(uri: &Uri, shared: &Shared) -> Response<Body> {
    let index = shared.index.read();
    match uri.path() {
        "/metrics" => http::metrics(metrics(shared, &index)),
        "/health" => http::health(index.status),
        "/problems" => http::problems(index.problems()),
        _ => http::refuse(
            StatusCode::NOT_FOUND,
            "the paths are /metrics, /health and /problems",
        ),
    }
}

fn metrics(shared: &Shared, index: &Index) -> String {
    let mut families = Families::default();
    families.counter(
        "keystead_xds_responses_total",
        "xDS responses.",
        shared.responses.get(),
    );
    families.counter(
        "keystead_xds_rejections_total",
        "Responses that a client rejected.",
        shared.rejections.get(),
    );
    families.counter(
        "keystead_xds_evicted_connections_total",
        "TCP connections that were closed to make way for new ones.",
        shared.evictions.get(),
    );
    families.gauge(
        "keystead_xds_streams",
        "Open xDS streams.",
        shared.quotas.streams.used() as f64,
    );
    families.gauge(
        "keystead_xds_subscriptions",
        "Resource names to which the streams subscribe.",
        shared.quotas.subscriptions.used() as f64,
    );
    families.gauge(
        "keystead_xds_problems",
        "Endpoints that xDS cannot serve.",
        index.problems().count() as f64,
    );
    let services = index.services().map(|it| &*it.instances);
    index.status.export(&mut families, "keystead_xds", services);
    families.text()
}
