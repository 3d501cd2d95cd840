//! Creates the headers of the gRPC call for an HTTP request. Only headers that the services use are
//! copied.

use std::str;
use std::time::Duration;

use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request};

use crate::error::{Code, GrpcStatus};
use crate::net::grpc;

const TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
/// HTTP headers that set gRPC metadata, with the names of that metadata.
const METADATA: [(&str, HeaderName); 5] = [
    ("grpc-metadata-token", HeaderName::from_static("token")),
    ("grpc-metadata-authorization", AUTHORIZATION),
    (
        "grpc-metadata-hasleader",
        HeaderName::from_static("hasleader"),
    ),
    (
        "grpc-metadata-client-api-version",
        HeaderName::from_static("client-api-version"),
    ),
    (
        "grpc-metadata-keystead-any-role",
        HeaderName::from_static("keystead-any-role"),
    ),
];

/// Creates the request head for a call of `method`.
///
/// # Errors
/// The header `grpc-timeout` is invalid.
pub(super) fn for_grpc(method: &str, given: &HeaderMap) -> Result<Request<()>, GrpcStatus> {
    let uri = format!("http://localhost{method}");
    let mut head = Request::builder()
        .method(Method::POST)
        .uri(uri)
        .header(CONTENT_TYPE, HeaderValue::from_static("application/grpc"))
        .body(())
        .expect("method names are valid paths");
    let headers = head.headers_mut();
    if let Some(timeout) = given.get(TIMEOUT).filter(|timeout| !timeout.is_empty()) {
        if grpc::parse_timeout(timeout.as_bytes()).is_err() {
            let text = String::from_utf8_lossy(timeout.as_bytes());
            let text = format!("invalid grpc-timeout: {text}");
            return Err(GrpcStatus::new(Code::InvalidArgument, text));
        }
        headers.insert(TIMEOUT, timeout.clone());
    }
    if let Some(program) = given.get(USER_AGENT) {
        headers.insert(USER_AGENT, program.clone());
    }
    for value in given.get_all(AUTHORIZATION) {
        headers.append(AUTHORIZATION, value.clone());
    }
    for (prefixed, name) in METADATA {
        for value in given.get_all(prefixed) {
            headers.append(name.clone(), value.clone());
        }
    }
    Ok(head)
}

/// Returns the size of the request's body, if the client has stated it.
pub(super) fn content_length(given: &HeaderMap) -> Option<usize> {
    given.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Returns the client's time limit.
pub(super) fn time_limit(given: &HeaderMap) -> Option<Duration> {
    grpc::parse_timeout(given.get(TIMEOUT)?.as_bytes()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn given(headers: &[(&'static str, &'static str)]) -> HeaderMap {
        let named = headers.iter().map(|(name, value)| {
            let value = HeaderValue::from_static(value);
            (HeaderName::from_static(name), value)
        });
        named.collect()
    }

    #[test]
    fn only_tokens_deadlines_and_metadata_are_copied() {
        let given = given(&[
            ("authorization", "Bearer a"),
            ("grpc-metadata-hasleader", "true"),
            ("grpc-metadata-content-type", "text/plain"),
            ("grpc-timeout", "5S"),
            ("cookie", "c"),
        ]);
        let head = for_grpc("/etcdserverpb.KV/Put", &given).expect("a call");
        let text = |value: &HeaderValue| value.to_str().expect("text").to_owned();
        let headers = head.headers().iter();
        let mut passed: Vec<_> = headers
            .map(|(name, value)| format!("{name}: {}", text(value)))
            .collect();
        passed.sort();
        let expected = [
            "authorization: Bearer a",
            "content-type: application/grpc",
            "grpc-timeout: 5S",
            "hasleader: true",
        ];
        assert_eq!(passed, expected);
    }

    #[test]
    fn a_malformed_deadline_is_refused() {
        let refused = for_grpc("/etcdserverpb.KV/Put", &given(&[("grpc-timeout", "soon")]));
        assert_eq!(
            refused.expect_err("the deadline is invalid").message,
            "invalid grpc-timeout: soon"
        );
    }
}
