//! Checks the handshake of a WebSocket. Browsers cannot set headers in it, so the token comes in
//! the subprotocols `Bearer, TOKEN` or in the cookie `token`, as in etcd.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::header::{
    CONNECTION, COOKIE, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL,
    SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};

/// What RFC 6455 appends to the client's key before it is hashed.
const KEY_SUFFIX: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const KEY_BYTES: usize = 16;
/// The version of the protocol. A refusal names it in `Sec-WebSocket-Version`.
pub const VERSION: &str = "13";
/// The subprotocol that announces a token.
const BEARER: &str = "Bearer";

/// Whether a request asks for a WebSocket.
pub fn is_handshake(head: &Parts) -> bool {
    lists(&head.headers, CONNECTION, "upgrade") && lists(&head.headers, UPGRADE, "websocket")
}

/// Returns the response that accepts a handshake.
///
/// # Errors
/// The status with which to refuse an invalid handshake, and the cause.
pub fn accept(head: &Parts) -> Result<Response<()>, (StatusCode, &'static str)> {
    let proof = check(head)?;
    let mut response = Response::new(());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(SEC_WEBSOCKET_ACCEPT, proof);
    if subprotocols(&head.headers).starts_with(BEARER) {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(BEARER));
    }
    Ok(response)
}

/// Checks a handshake, and returns the proof that the server has understood it.
fn check(head: &Parts) -> Result<HeaderValue, (StatusCode, &'static str)> {
    if head.method != Method::GET {
        return Err((StatusCode::METHOD_NOT_ALLOWED, "the method is not GET"));
    }
    if !lists(&head.headers, SEC_WEBSOCKET_VERSION, VERSION) {
        return Err((StatusCode::BAD_REQUEST, "the version is not 13"));
    }
    let key = head.headers.get(SEC_WEBSOCKET_KEY);
    let key = key
        .filter(|key| STANDARD.decode(key).is_ok_and(|key| key.len() == KEY_BYTES))
        .ok_or((StatusCode::BAD_REQUEST, "the key is not 16 bytes in base64"))?;
    let hash = digest(
        &SHA1_FOR_LEGACY_USE_ONLY,
        &[key.as_bytes(), KEY_SUFFIX].concat(),
    );
    Ok(HeaderValue::try_from(STANDARD.encode(hash)).expect("base64 is visible ASCII"))
}

/// Returns the token in the cookie `token`.
pub fn token_in_cookie(headers: &HeaderMap) -> Option<&str> {
    let token = items(headers, COOKIE, ';').find_map(|cookie| cookie.strip_prefix("token="));
    Some(token?.trim_matches('"'))
}

/// Returns the token in the subprotocols.
pub fn token_in_subprotocols(headers: &HeaderMap) -> Option<&str> {
    Some(subprotocols(headers).split_once("Bearer,")?.1.trim())
}

fn subprotocols(headers: &HeaderMap) -> &str {
    let value = headers.get(SEC_WEBSOCKET_PROTOCOL);
    value
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// Whether a header's comma-separated list has `wanted`.
fn lists(headers: &HeaderMap, name: HeaderName, wanted: &str) -> bool {
    items(headers, name, ',').any(|item| item.eq_ignore_ascii_case(wanted))
}

fn items(headers: &HeaderMap, name: HeaderName, separator: char) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter();
    let values = values.filter_map(|value| str::from_utf8(value.as_bytes()).ok());
    values.flat_map(move |value| value.split(separator).map(str::trim))
}
