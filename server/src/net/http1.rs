//! Serves one HTTP/1.1 connection with `hyper`. The [`Handler`] answers the requests. This file
//! only limits the size of their headers and the time that a client may take to send them.

use std::convert::Infallible;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::sync::watch;
use tokio::time::timeout;

use super::http_request::{HttpRequest, RequestBody, ResponseBody};
use super::loopback::Loopback;
use super::socket::{Client, ClientSocket};
use super::{ConnectionLimits, Handler, Traffic};

/// How long a client may take to send a request's headers, and how long a connection may be idle
/// between two requests. Clients reuse connections that were idle for up to 90 s. With a shorter
/// limit, such a connection could close just when the client sends a request.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(120);
/// The largest request line with headers. Larger ones are refused with status 431.
const HEADERS_BYTES: usize = 64 << 10;

/// Serves a connection until it ends.
///
/// # Errors
/// A request could not be parsed. It was answered with a status of 400 or above.
pub(super) async fn serve(
    socket: ClientSocket,
    traffic: Traffic,
    client: Client,
    limits: Rc<ConnectionLimits>,
    handler: Rc<impl Handler>,
    mut stopping: watch::Receiver<bool>,
) -> hyper::Result<()> {
    let drain = limits.drain;
    let services = Rc::new(Loopback::new(limits, handler.clone(), stopping.clone()));
    let service = service_fn(move |request: Request<Incoming>| {
        let (head, body) = request.into_parts();
        let services = services.clone();
        let answer = handler.answer(HttpRequest {
            head,
            body: RequestBody::Http1(body),
            traffic,
            client: client.clone(),
            services,
        });
        async move { Ok::<Response<ResponseBody>, Infallible>(answer.await) }
    });
    let mut connection = pin!(
        Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADERS_TIMEOUT)
            .max_buf_size(HEADERS_BYTES)
            // Capitalize header names like Go, because scripts search for them.
            .title_case_headers(true)
            .serve_connection(TokioIo::new(socket), service)
    );
    tokio::select! {
        ended = connection.as_mut() => return match ended {
            Err(error) if error.is_parse() => Err(error),
            // After any other error the client has gone, or was idle for too long.
            Ok(()) | Err(_) => Ok(()),
        },
        _ = stopping.wait_for(|stop| *stop) => connection.as_mut().graceful_shutdown(),
    }
    let _cut_off = timeout(drain, connection).await;
    Ok(())
}
