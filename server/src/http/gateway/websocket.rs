//! Accepts a WebSocket handshake, and turns it into a POST request whose body is the
//! client's messages.

use futures::future::LocalBoxFuture;
use http::header::{AUTHORIZATION, SEC_WEBSOCKET_VERSION};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use keystead_json::handshake::{self, VERSION};

use crate::http::{HttpResponse, text};
use crate::net::{HttpRequest, ResponseBody, WebSocketCall, rejection};

/// Responds to a handshake. If it is valid, `post` responds to the request that the WebSocket
/// carries.
pub(super) fn accept(
    mut request: HttpRequest,
    max_message_bytes: usize,
    post: impl FnOnce(HttpRequest) -> LocalBoxFuture<'static, HttpResponse> + 'static,
) -> HttpResponse {
    let accepted = match handshake::accept(&request.head) {
        Ok(accepted) => accepted,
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
    let call = WebSocketCall {
        max_message_bytes,
        start: Box::new(move |body| {
            let response = post(HttpRequest { body, ..request });
            Box::pin(async { response.await.into_body() })
        }),
    };
    accepted.map(|()| ResponseBody::WebSocket(call))
}

fn refuse(status: StatusCode) -> HttpResponse {
    let mut refusal = text(status, status.canonical_reason().unwrap_or_default());
    let version = HeaderValue::from_static(VERSION);
    refusal.headers_mut().insert(SEC_WEBSOCKET_VERSION, version);
    refusal
}

/// Returns the client's token. As in etcd, the cookie counts if there are both.
fn token(headers: &HeaderMap) -> Option<HeaderValue> {
    let in_cookie = handshake::token_in_cookie(headers);
    let token = in_cookie.or_else(|| handshake::token_in_subprotocols(headers))?;
    HeaderValue::from_str(token).ok()
}
