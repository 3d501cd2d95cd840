//! Answers the handshake of a WebSocket, and turns it into a POST request whose body is the
//! client's messages. Browsers cannot set headers in a handshake, so the token comes in the
//! subprotocols `Bearer, TOKEN` or in the cookie `token`, as in etcd.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::future::LocalBoxFuture;
use http::header::{
    AUTHORIZATION, CONNECTION, COOKIE, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY,
    SEC_WEBSOCKET_PROTOCOL, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};

use crate::http::{Answer, text};
use crate::net::{HttpRequest, ResponseBody, WebSocketCall, rejection};

/// What RFC 6455 appends to the client's key before it is hashed.
const KEY_SUFFIX: &[u8] = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
const KEY_BYTES: usize = 16;
const VERSION: &str = "13";
/// The subprotocol that announces a token.
const BEARER: &str = "Bearer";

/// Whether a request asks for a WebSocket.
pub(in crate::http) fn is_handshake(head: &Parts) -> bool {
    lists(&head.headers, CONNECTION, "upgrade") && lists(&head.headers, UPGRADE, "websocket")
}

/// Answers a handshake. If it is valid, `post` answers the request that the WebSocket carries.
pub(super) fn accept(
    mut request: HttpRequest,
    max_message_bytes: usize,
    post: impl FnOnce(HttpRequest) -> LocalBoxFuture<'static, Answer> + 'static,
) -> Answer {
    let proof = match check(&request.head) {
        Ok(proof) => proof,
        Err((status, cause)) => {
            let cause = format_args!("invalid WebSocket handshake: {cause}");
            rejection::request(request.client.address, &cause);
            return refuse(status);
        }
    };
    let given = std::mem::take(&mut request.head.headers);
    if let Some(token) = token(&given) {
        request.head.headers.insert(AUTHORIZATION, token);
    }
    // etcd accepts `?method=` and then overrides it, because every path of the gateway needs POST.
    request.head.method = Method::POST;
    let mut answer = Response::new(ResponseBody::WebSocket(WebSocketCall {
        max_message_bytes,
        start: Box::new(move |body| {
            let answer = post(HttpRequest { body, ..request });
            Box::pin(async { answer.await.into_body() })
        }),
    }));
    *answer.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = answer.headers_mut();
    headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static("websocket"));
    headers.insert(SEC_WEBSOCKET_ACCEPT, proof);
    if subprotocols(&given).starts_with(BEARER) {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, HeaderValue::from_static(BEARER));
    }
    answer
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

fn refuse(status: StatusCode) -> Answer {
    let mut refusal = text(status, status.canonical_reason().unwrap_or_default());
    let version = HeaderValue::from_static(VERSION);
    refusal.headers_mut().insert(SEC_WEBSOCKET_VERSION, version);
    refusal
}

/// Returns the client's token. As in etcd, the cookie counts if there are both.
fn token(headers: &HeaderMap) -> Option<HeaderValue> {
    let in_cookie = items(headers, COOKIE, ';').find_map(|cookie| cookie.strip_prefix("token="));
    let token = match in_cookie {
        Some(token) => token.trim_matches('"'),
        None => subprotocols(headers).split_once("Bearer,")?.1.trim(),
    };
    HeaderValue::from_str(token).ok()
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
