//! The HTTP probe: one GET over HTTP/1.1. The status decides, and the body only explains a failure.

use std::error::Error as _;
use std::future::poll_fn;
use std::pin::Pin;
use std::time::Duration;

use http::header::{ACCEPT, AUTHORIZATION, CONNECTION, HOST, USER_AGENT};
use http::uri::PathAndQuery;
use http::{Request, Response};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::Builder;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use crate::reason;

/// The probe reads a body even after a good status, because servers log an error if their client leaves early. It gives
/// up after this many bytes.
const BODY_LIMIT_BYTES: usize = 64 << 10;
/// A body that takes longer must not hide the status behind the check's timeout.
const BODY_TIME_LIMIT: Duration = Duration::from_millis(250);

pub(crate) async fn ask(
    socket: impl AsyncRead + AsyncWrite + Unpin,
    authority: &str,
    path: &PathAndQuery,
    authorization: Option<&str>,
) -> Result<(), String> {
    let mut request = Request::get(path.clone())
        .header(HOST, authority)
        .header(USER_AGENT, crate::USER_AGENT)
        .header(ACCEPT, "*/*")
        .header(CONNECTION, "close");
    if let Some(authorization) = authorization {
        request = request.header(AUTHORIZATION, authorization);
    }
    let request = request.body(String::new());
    let request = request.expect("the parts come from a valid URL");
    let mut builder = Builder::new();
    builder.title_case_headers(true);
    let handshake = builder.handshake(TokioIo::new(socket));
    let (mut sender, connection) = handshake.await.map_err(|error| explain(&error))?;
    let exchange = async move {
        let response = sender.send_request(request).await;
        judge(response.map_err(|error| explain(&error))?).await
    };
    // The connection ends with the exchange, and passes its errors to it.
    tokio::join!(exchange, connection).0
}

async fn judge(response: Response<Incoming>) -> Result<(), String> {
    let status = response.status();
    let mut body = Vec::new();
    let _ = timeout(BODY_TIME_LIMIT, read(response.into_body(), &mut body)).await;
    if status.is_success() || status.is_redirection() {
        return Ok(());
    }
    let status = match status.canonical_reason() {
        Some(name) => format!("status {} {name}", status.as_u16()),
        None => format!("status {}", status.as_u16()),
    };
    // The beginning of an HTML page says nothing.
    let text = body.utf8_chunks().next().map(|chunk| chunk.valid());
    let text = text.filter(|text| !text.trim_start().starts_with('<'));
    Err(reason::quoting(status, text.unwrap_or_default()))
}

/// Reads until the body ends, fails or reaches the limit.
async fn read(mut body: Incoming, bytes: &mut Vec<u8>) {
    while bytes.len() < BODY_LIMIT_BYTES
        && let Some(Ok(frame)) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await
    {
        bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
    }
}

fn explain(error: &hyper::Error) -> String {
    // If the connection fails before the request is sent, the cause is the error's source.
    if let Some(cause) = error.source().and_then(|cause| cause.downcast_ref()) {
        return explain(cause);
    }
    match error.source().and_then(|cause| cause.downcast_ref()) {
        Some(cause) => reason::of(cause),
        None if error.is_incomplete_message() || error.is_canceled() => reason::CLOSED.to_owned(),
        None => "the answer is not valid HTTP/1; the port may need another scheme".to_owned(),
    }
}
