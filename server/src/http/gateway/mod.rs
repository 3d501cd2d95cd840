//! The JSON gateway: gRPC calls for clients that speak only HTTP and JSON. A request becomes a call
//! to the member's own gRPC services, which check it like any other call. The gateway knows no
//! service: the table of routes has the paths, and `keystead_json` has the wire form.

mod body;
mod headers;
mod stream;
mod translate;
mod websocket;

use futures::FutureExt as _;
use http::header::{CONNECTION, CONTENT_TYPE};
use http::{HeaderName, HeaderValue, Method, Response, StatusCode, Version};
pub(super) use keystead_json::handshake::is_handshake;
use keystead_json::{describe, status};

use super::{FindRpc, HttpResponse, JSON};
use crate::budget::JSON_COPIES;
use crate::error::{Code, GrpcStatus};
use crate::net::{HttpRequest, ResponseBody};
use crate::rpc::Rpc;
use body::Documents;
use stream::Exchange;

/// The content type of the gRPC response. grpc-gateway sends it in this header.
const GRPC_CONTENT_TYPE: HeaderName = HeaderName::from_static("grpc-metadata-content-type");

/// Whether the gateway serves this path, if only with an error.
pub(super) fn serves(path: &str) -> bool {
    below_version(path).is_some()
}

/// Returns the path after the API version: `v3`, or `v3beta` as in older releases.
fn below_version(path: &str) -> Option<&str> {
    path.strip_prefix("/v3/")
        .or_else(|| path.strip_prefix("/v3beta/"))
}

/// Responds to a request to the gateway.
pub(super) async fn respond(
    request: HttpRequest,
    find_rpc: FindRpc,
    max_message_bytes: usize,
) -> HttpResponse {
    // The JSON form of a message may be twice as large, because of base64, names and white space.
    let limit_bytes = 2 * max_message_bytes;
    if is_handshake(&request.head) {
        let post = move |request| post(request, find_rpc, limit_bytes).boxed_local();
        return websocket::accept(request, limit_bytes, post);
    }
    let is_http1 = request.head.version < Version::HTTP_2;
    let mut response = post(request, find_rpc, limit_bytes).await;
    // Through a proxy, only a new connection reaches another member.
    if is_http1 && response.status() == StatusCode::SERVICE_UNAVAILABLE {
        response
            .headers_mut()
            .insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

async fn post(request: HttpRequest, find_rpc: FindRpc, limit_bytes: usize) -> HttpResponse {
    let Some(rpc) = below_version(request.head.uri.path()).and_then(find_rpc) else {
        return refuse(Code::NotFound, "Not Found");
    };
    if request.head.method != Method::POST {
        return refuse(Code::Unimplemented, "Method Not Allowed");
    }
    call(rpc, request, limit_bytes)
        .await
        .unwrap_or_else(|status| refuse(status.code, &status.message))
}

async fn call(
    rpc: &Rpc,
    request: HttpRequest,
    limit_bytes: usize,
) -> Result<HttpResponse, GrpcStatus> {
    let method = describe(rpc.path).expect("a test compares the paths with the .proto files");
    let head = headers::for_grpc(rpc.path, &request.head.headers)?;
    let (budget, is_stream) = (request.services.budget(), method.is_server_streaming());
    let length = headers::content_length(&request.head.headers);
    let mut documents = Documents::new(request.body, length, limit_bytes, budget);
    let exchange = if method.is_client_streaming() {
        let (requests, responses) = request.services.call(head, is_stream).await?;
        Exchange::of_many(documents, method.input(), requests, responses)
    } else {
        let message = translate::from_json(method.input(), documents.only().await?).await?;
        let (requests, responses) = request.services.call(head, is_stream).await?;
        Exchange::of_one(message, documents.into_memory(), requests, responses)
    };
    if is_stream {
        let exchange = exchange.within(headers::time_limit(&request.head.headers));
        let one_chunk_bytes = request
            .services
            .budget()
            .largest_response_bytes(JSON_COPIES);
        return Ok(stream::respond(exchange, method.output(), one_chunk_bytes).await);
    }
    let message = exchange.only().await?;
    let document = translate::to_json(method.output(), message).await?;
    Ok(success(ResponseBody::Whole(document)))
}

fn refuse(code: Code, message: &str) -> HttpResponse {
    status::refuse(code, message).map(ResponseBody::from)
}

/// Creates a successful response.
fn success(body: ResponseBody) -> HttpResponse {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, JSON);
    headers.insert(
        GRPC_CONTENT_TYPE,
        HeaderValue::from_static("application/grpc"),
    );
    response
}
