//! Serves HTTP requests that are not gRPC: health, metrics, version and `/debug/vars` for operators,
//! the JSON gateway to the gRPC services, and the web UI. [`access`] checks a client's request first.
//! The shard's connections call this.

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

type Answer = Response<ResponseBody>;
/// Returns the gRPC method for a path of the gateway below `/v3/`.
type FindRpc = fn(&str) -> Option<&'static Rpc>;

const PLAIN_TEXT: HeaderValue = HeaderValue::from_static("text/plain; charset=utf-8");
const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// Answers one request.
pub(crate) async fn answer(
    member: Arc<LocalMember>,
    request: HttpRequest,
    find_rpc: FindRpc,
) -> Answer {
    if request.traffic == Traffic::Metrics {
        return route(&member, request, find_rpc).await;
    }
    if let Some(refusal) = access::refuse(&member, &request) {
        return refusal;
    }
    let origin = access::allowed_origin(&member.config.cors, &request.head);
    let mut answer = if request.head.method == Method::OPTIONS {
        Response::new("".into())
    } else {
        route(&member, request, find_rpc).await
    };
    access::allow_origin(&mut answer, origin);
    answer
}

async fn route(member: &LocalMember, request: HttpRequest, find_rpc: FindRpc) -> Answer {
    let head = &request.head;
    if let Some(redirect) = redirect::to_clean_path(head) {
        return redirect;
    }
    let path = head.uri.path();
    match path {
        "/health" => return health::answer(member, head).await,
        "/metrics" => return pages::metrics(member),
        _ => {}
    }
    if let Some(probe) = readiness::find(path) {
        return probe.answer(member, head).await;
    }
    if request.traffic == Traffic::Metrics {
        return not_found();
    }
    match path {
        "/version" => pages::version(member, head),
        "/debug/vars" => pages::variables(member, head),
        path if member.config.grpc_gateway && gateway::serves(path) => {
            gateway::answer(request, find_rpc, member.config.max_message_bytes()).await
        }
        _ => ui::answer(member, head).unwrap_or_else(not_found),
    }
}

/// Creates a plain-text answer with the same headers as Go's `http.Error`.
fn text(status: StatusCode, text: impl Into<String>) -> Answer {
    let mut text = text.into();
    text.push('\n');
    let mut answer = Response::new(text.into());
    *answer.status_mut() = status;
    let headers = answer.headers_mut();
    headers.insert(CONTENT_TYPE, PLAIN_TEXT);
    headers.insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    answer
}

fn not_found() -> Answer {
    text(StatusCode::NOT_FOUND, "404 page not found")
}

/// Returns the answer to a request with another method than GET, or None for GET.
fn refuse_other_than_get(method: &Method) -> Option<Answer> {
    if method == Method::GET {
        return None;
    }
    let mut refusal = text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    refusal
        .headers_mut()
        .insert(ALLOW, HeaderValue::from_static("GET"));
    Some(refusal)
}
