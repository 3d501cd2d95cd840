//! Serves HTTP requests that are not gRPC calls on HTTP/2 connections. Clients that offer HTTP/2 in
//! the TLS handshake get it, so browsers, curl and Prometheus send such requests to encrypted
//! ports.

use std::future::{Future, poll_fn};

use bytes::Bytes;
use h2::SendStream;
use h2::server::SendResponse;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Response};
use http_body::Body as _;

use super::grpc::STALLED;
use super::http_request::ResponseBody;
use crate::budget::{Pool, Stall};

/// Whether a request is a gRPC call. This is etcd's rule.
pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    let content = headers.get(CONTENT_TYPE);
    content.is_some_and(|content| {
        let mut parts = content.as_bytes().windows(GRPC.len());
        parts.any(|part| part == GRPC)
    })
}

const GRPC: &[u8] = b"application/grpc";

/// Sends the response, without its body if `only_head`. Stops when the client cancels the request
/// or disconnects, or stalls while `pool` is short.
pub(super) async fn respond(
    response: impl Future<Output = Response<ResponseBody>>,
    mut respond: SendResponse<Bytes>,
    only_head: bool,
    pool: Pool,
) {
    let response = tokio::select! {
        response = response => response,
        _cancelled = poll_fn(|cx| respond.poll_reset(cx)) => return,
    };
    let (head, body) = response.into_parts();
    // An error means that the client has gone.
    let sent = respond.send_response(Response::from_parts(head, ()), only_head);
    if let Ok(stream) = sent
        && !only_head
    {
        let _gone = send(body, stream, &pool).await;
    }
}

async fn send(
    mut body: ResponseBody,
    mut stream: SendStream<Bytes>,
    pool: &Pool,
) -> Result<(), h2::Error> {
    loop {
        let frame = tokio::select! {
            frame = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)) => frame,
            cancelled = poll_fn(|cx| stream.poll_reset(cx)) => return cancelled.map(drop),
        };
        let Some(Ok(frame)) = frame else {
            return stream.send_data(Bytes::new(), true);
        };
        let mut rest = frame.into_data().unwrap_or_default();
        let (whole_bytes, mut stall) = (rest.len(), Stall::default());
        while !rest.is_empty() {
            stream.reserve_capacity(rest.len());
            let room = tokio::select! {
                biased;
                room = poll_fn(|cx| stream.poll_capacity(cx)) => room,
                () = poll_fn(|cx| stall.poll(cx, whole_bytes - rest.len(), &[pool])) => {
                    stream.send_reset(STALLED);
                    None
                }
            };
            let Some(room) = room else {
                return Ok(());
            };
            let room = room?.min(rest.len());
            stream.send_data(rest.split_to(room), false)?;
        }
    }
}
