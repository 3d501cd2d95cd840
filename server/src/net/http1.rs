//! Serves one HTTP/1.1 connection with `hyper`. The [`Handler`] serves the requests. This file
//! limits their headers and the time that a client may take to send them, and passes an upgraded
//! connection to [`websocket`].

use std::cell::Cell;
use std::convert::Infallible;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_tungstenite::tungstenite;

use super::http_request::{HttpRequest, RequestBody, ResponseBody, WebSocketCall};
use super::loopback::Loopback;
use super::socket::{Client, ClientSocket};
use super::{HEADERS_BYTES, Handler, Traffic, websocket};

/// How long a client may take to send a request's headers, and how long a connection may be idle
/// between two requests. Clients reuse connections that were idle for up to 90 s. With a shorter
/// limit, such a connection could close just when the client sends a request.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(120);
/// The most headers in a request. Go has no such limit, but hyper reserves room for all of them in
/// each request.
const MAX_HEADERS: usize = 1000;

/// Why a connection was closed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Invalid {
    /// The request was rejected with a status of 400 or above.
    #[error("invalid HTTP/1.1: {0}")]
    Request(hyper::Error),
    #[error("invalid WebSocket message: {0}")]
    Message(tungstenite::Error),
}

/// The WebSocket that the connection becomes after the current response.
type Upgrade = Rc<Cell<Option<(OnUpgrade, WebSocketCall)>>>;

/// Serves a connection until it ends.
///
/// # Errors
/// Every kind of [`Invalid`].
pub(super) async fn serve(
    socket: ClientSocket,
    traffic: Traffic,
    client: Client,
    services: Rc<Loopback>,
    handler: Rc<impl Handler>,
    mut stopping: watch::Receiver<bool>,
) -> Result<(), Invalid> {
    let grace = services.limits.grace;
    let upgrade = Upgrade::default();
    let service = service_fn(|request: Request<Incoming>| {
        let (mut head, body) = request.into_parts();
        let offered = head.extensions.remove::<OnUpgrade>();
        let response = handler.respond(HttpRequest {
            head,
            body: RequestBody::Http1(body),
            traffic,
            client: client.clone(),
            services: services.clone(),
        });
        let upgrade = upgrade.clone();
        async move { Ok::<_, Infallible>(note_upgrade(response.await, offered, &upgrade)) }
    });
    let mut connection = pin!(
        builder()
            .serve_connection(TokioIo::new(socket), service)
            .with_upgrades()
    );
    let ended = tokio::select! {
        ended = connection.as_mut() => ended,
        _ = stopping.wait_for(|stop| *stop) => {
            connection.as_mut().graceful_shutdown();
            let _cut_off = timeout(grace, connection).await;
            return Ok(());
        }
    };
    match (ended, upgrade.take()) {
        (Ok(()), Some((offered, call))) => {
            let Ok(upgraded) = offered.await else {
                return Ok(());
            };
            let drained = async {
                let _stopped = stopping.wait_for(|stop| *stop).await.is_ok();
                sleep(grace).await;
            };
            // Boxed, so that other connections do not pay for its size.
            tokio::select! {
                ended = Box::pin(websocket::serve(upgraded, call)) => ended.map_err(Invalid::Message),
                () = drained => Ok(()),
            }
        }
        (Err(error), _) if error.is_parse() => Err(Invalid::Request(error)),
        // After any other error the client has gone, or was idle for too long.
        _ => Ok(()),
    }
}

/// If the response accepts a WebSocket, removes the attached call, which starts after the upgrade.
fn note_upgrade(
    response: Response<ResponseBody>,
    offered: Option<OnUpgrade>,
    upgrade: &Upgrade,
) -> Response<ResponseBody> {
    response.map(|body| match body {
        ResponseBody::WebSocket(call) => {
            upgrade.set(offered.zip(Some(call)));
            "".into()
        }
        body => body,
    })
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(HEADERS_TIMEOUT)
        .max_headers(MAX_HEADERS)
        .max_header_size(HEADERS_BYTES)
        .max_buf_size(HEADERS_BYTES)
        // Capitalize header names like Go, because scripts search for them.
        .title_case_headers(true);
    builder
}
