//! Serves HTTP requests that are not gRPC: health, metrics, version and `/debug/vars` for
//! operators, the JSON gateway to the gRPC services, and the web UI. [`access`] checks a client's
//! request first. The shard's connections call this.

mod access;
mod gateway;
mod health;
mod pages;
mod query;
mod readiness;
mod redirect;
mod ui;

use std::sync::Arc;

use http::header::{ALLOW, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderValue, Method, Response, StatusCode};

use crate::member::local_member::LocalMember;
use crate::net::{HttpRequest, ResponseBody, Traffic};
use crate::rpc::Rpc;

type HttpResponse = Response<ResponseBody>;
/// Returns the gRPC method for a path of the gateway below `/v3/`.
type FindRpc = fn(&str) -> Option<&'static Rpc>;

const PLAIN_TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// Responds to one request.
pub(crate) async fn respond(
    member: Arc<LocalMember>,
    request: HttpRequest,
    find_rpc: FindRpc,
) -> HttpResponse {
    if request.traffic == Traffic::Metrics {
        return route(&member, request, find_rpc).await;
    }
    if let Some(refusal) = access::refuse(&member, &request) {
        return refusal;
    }
    let origin = access::allowed_origin(&member, &request.head);
    let mut response = if request.head.method == Method::OPTIONS {
        Response::new("".into())
    } else {
        route(&member, request, find_rpc).await
    };
    access::allow_origin(&mut response, origin);
    response
}

async fn route(member: &LocalMember, request: HttpRequest, find_rpc: FindRpc) -> HttpResponse {
    let head = &request.head;
    if let Some(redirect) = redirect::to_clean_path(head) {
        return redirect;
    }
    let path = head.uri.path();
    match path {
        "/health" => return health::respond(member, head).await,
        "/metrics" => return pages::metrics(member),
        _ => {}
    }
    if let Some(probe) = readiness::find(path) {
        return probe.respond(member, head).await;
    }
    if request.traffic == Traffic::Metrics {
        return not_found();
    }
    match path {
        "/version" => pages::version(member, head),
        "/debug/vars" => pages::variables(member, head),
        path if member.config.grpc_gateway && gateway::serves(path) => {
            gateway::respond(request, find_rpc, member.config.max_message_bytes()).await
        }
        _ => ui::respond(member, head).unwrap_or_else(not_found),
    }
}

/// Creates a plain-text response with the same headers as Go's `http.Error`.
fn text(status: StatusCode, text: impl Into<String>) -> HttpResponse {
    let mut text = text.into();
    text.push('\n');
    let mut response = Response::new(text.into());
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, PLAIN_TEXT);
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

fn not_found() -> HttpResponse {
    text(StatusCode::NOT_FOUND, "404 page not found")
}

/// Returns the response to a request with another method than GET, or None for GET.
fn refuse_other_than_get(method: &Method) -> Option<HttpResponse> {
    if method == Method::GET {
        return None;
    }
    let mut refusal = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    refusal
        .headers_mut()
        .insert(ALLOW, HeaderValue::from_static("GET"));
    Some(refusal)
}
