//! A client that resets many streams, opens ten thousand watches or announces too large messages
//! uses a limited amount of memory, and the server still responds to other clients.

use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use h2::{Reason, SendStream};
use http::{Method, Request};
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use keystead_tests::{Server, Unary};
use prost::Message;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{MB, anonymous_bytes};
use crate::conformance::requests::put;

/// The time limit of a response, with room for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A connection without the limits that gRPC clients have.
pub(super) async fn connect(server: &Server) -> SendRequest<Bytes> {
    let socket = TcpStream::connect(server.address()).await;
    let (requests, connection) = h2::client::Builder::new()
        .data_frame_budget(64 << 20)
        .handshake(socket.expect("the port listens"))
        .await
        .expect("it speaks HTTP/2");
    tokio::spawn(connection);
    requests
}

/// Starts a call. Returns the future response and the stream for the request body.
pub(super) async fn open(
    requests: &mut SendRequest<Bytes>,
    path: &str,
) -> (h2::client::ResponseFuture, SendStream<Bytes>) {
    let head = Request::builder()
        .method(Method::POST)
        .uri(format!("http://member{path}"))
        .header("content-type", "application/grpc")
        .body(())
        .expect("a request");
    let mut ready = requests
        .clone()
        .ready()
        .await
        .expect("the connection is open");
    ready.send_request(head, false).expect("a stream")
}

pub(super) fn framed(message: &impl Message) -> Bytes {
    let payload = message.encode_to_vec();
    let length = u32::try_from(payload.len()).expect("a small message");
    [&[0][..], &length.to_be_bytes(), &payload].concat().into()
}

/// Checks that the server responds to another client and that its memory has grown by less than
/// `limit_mb`.
async fn assert_serves_within(server: &Server, before: u64, limit_mb: u64) {
    let other = put("other", "client").send(server.channel());
    timeout(TIMEOUT, other)
        .await
        .expect("in time")
        .expect("a put");
    let grown = anonymous_bytes(server.pid()).saturating_sub(before) / MB;
    assert!(grown < limit_mb, "memory grew by {grown} MB");
}

#[tokio::test]
async fn streams_that_are_reset_immediately_use_no_memory() {
    let server = Server::keystead().await;
    let before = anonymous_bytes(server.pid());
    let mut requests = connect(&server).await;
    for round in 0..5 {
        for _ in 0..10_000 {
            let (_, mut stream) = open(&mut requests, "/etcdserverpb.KV/Put").await;
            stream.send_reset(Reason::CANCEL);
        }
        assert_serves_within(&server, before, 100).await;
        assert!(requests.clone().ready().await.is_ok(), "round {round}");
    }
}

#[tokio::test]
async fn ten_thousand_watches_on_one_connection_use_kilobytes_each() {
    let server = Server::keystead().await;
    let before = anonymous_bytes(server.pid());
    let mut requests = connect(&server).await;
    let mut watches = Vec::new();
    for number in 0..10_000 {
        let create = WatchCreateRequest {
            key: format!("key{number}").into(),
            ..WatchCreateRequest::default()
        };
        let request = WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(create)),
        };
        let (response, mut stream) = open(&mut requests, "/etcdserverpb.Watch/Watch").await;
        stream.send_data(framed(&request), false).expect("sent");
        watches.push((response, stream));
    }
    let (last, _open) = watches.pop().expect("10,000 watches were opened");
    timeout(TIMEOUT, last)
        .await
        .expect("in time")
        .expect("a response");
    assert_serves_within(&server, before, 150).await;
}

#[tokio::test]
async fn a_message_of_64_mib_is_refused_when_its_length_arrives() {
    let server = Server::keystead().await;
    let before = anonymous_bytes(server.pid());
    let mut requests = connect(&server).await;
    for _ in 0..1000 {
        let (response, mut stream) = open(&mut requests, "/etcdserverpb.KV/Put").await;
        let announced = [&[0][..], &(64u32 << 20).to_be_bytes(), &[7; 100]].concat();
        stream.send_data(announced.into(), false).expect("sent");
        let response = timeout(TIMEOUT, response).await.expect("in time");
        let response = response.expect("a response");
        assert_eq!(response.headers()["grpc-status"], "8", "RESOURCE_EXHAUSTED");
    }
    assert_serves_within(&server, before, 50).await;
}
