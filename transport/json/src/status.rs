//! Converts gRPC errors to HTTP: the HTTP status that belongs to the code, and a JSON document with
//! code and text.

use http::header::{CONTENT_TYPE, WWW_AUTHENTICATE};
use http::{HeaderValue, Response, StatusCode};
use serde::Serialize;
use tonic::Code;

/// `google.rpc.Status` without details. etcd never sends details.
#[derive(Serialize)]
struct Refusal<'a> {
    code: i32,
    message: &'a str,
}

/// Returns the response to a call that failed.
pub fn refuse(code: Code, message: &str) -> Response<String> {
    let mut response = json_response(code, document(code, message));
    if code == Code::Unauthenticated
        && let Ok(text) = HeaderValue::from_str(message)
    {
        response.headers_mut().insert(WWW_AUTHENTICATE, text);
    }
    response
}

/// Returns the response to a streaming call that failed before its first message.
pub fn refuse_stream(code: Code, message: &str) -> Response<String> {
    json_response(code, last_line(code, message))
}

/// Returns the last line of a stream that failed after its first message.
pub fn last_line(code: Code, message: &str) -> String {
    format!("{{\"error\":{}}}\n", document(code, message))
}

fn json_response(code: Code, body: String) -> Response<String> {
    let mut response = Response::new(body);
    *response.status_mut() = http_status(code);
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(CONTENT_TYPE, json);
    response
}

fn document(code: Code, message: &str) -> String {
    let code = code as i32;
    serde_json::to_string(&Refusal { code, message }).expect("a number and a text have a JSON form")
}

/// Returns the HTTP status that grpc-gateway uses for a code.
fn http_status(code: Code) -> StatusCode {
    match code {
        Code::Ok => StatusCode::OK,
        // nginx's status "client closed request", which HTTP does not define.
        Code::Cancelled => StatusCode::from_u16(499).expect("a status has three digits"),
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
