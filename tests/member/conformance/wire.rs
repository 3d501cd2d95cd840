//! The raw headers and trailers of responses, also to requests that violate the rules of HTTP or
//! gRPC. gRPC libraries hide the former and do not send the latter, so these tests use h2 directly.

use std::time::Duration;

use bytes::Bytes;
use h2::client::SendRequest;
use http::{HeaderMap, Method, Request, Response};
use keystead_tests::{Server, on_both};
use prost::Message;
use prost_types::FileDescriptorSet;
use tokio::net::TcpStream;
use tokio::time::timeout;

const PUT: &str = "/etcdserverpb.KV/Put";
const GRANT: &str = "/etcdserverpb.Lease/LeaseGrant";
const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";
const STATUS: &str = "/etcdserverpb.Maintenance/Status";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
/// How long the server may take to end a stream.
const TIMEOUT: Duration = Duration::from_secs(5);
const GRPC: (&str, &str) = ("content-type", "application/grpc");
const INVALID_MESSAGE: &[u8] = &[0, 0, 0, 0, 2, 0xff, 0xff];

/// Sends one request and describes the response: its HTTP status, and its headers and trailers in
/// their order.
async fn send(server: &mut Server, path: &str, headers: &[(&str, &str)], body: &[u8]) -> String {
    send_within(TIMEOUT, server, path, headers, body).await
}

async fn send_within(
    limit: Duration,
    server: &mut Server,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> String {
    let socket = TcpStream::connect(server.address())
        .await
        .expect("the port listens");
    let (requests, connection) = h2::client::handshake(socket)
        .await
        .expect("it speaks HTTP/2");
    let connection = tokio::spawn(connection);
    let response = timeout(limit, call(requests, path, headers, body)).await;
    connection.abort();
    response.unwrap_or_else(|_| "the stream stays open".to_owned())
}

async fn call(
    requests: SendRequest<Bytes>,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> String {
    let mut request = Request::builder()
        .method(Method::POST)
        .uri(format!("http://localhost{path}"));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let mut requests = requests.ready().await.expect("the connection is open");
    let request = request.body(()).expect("a request");
    let (response, mut stream) = requests
        .send_request(request, false)
        .expect("the connection is open");
    // The server may have responded already, before the body was sent.
    stream.send_data(Bytes::copy_from_slice(body), true).ok();
    match response.await {
        Ok(response) => describe(response, [PUT, GRANT, STATUS].contains(&path)).await,
        Err(error) => format!("no answer: {:?}", error.reason()),
    }
}

async fn describe(response: Response<h2::RecvStream>, is_unary: bool) -> String {
    let (head, mut body) = response.into_parts();
    let mut has_data = false;
    while let Some(Ok(chunk)) = body.data().await {
        has_data = true;
        body.flow_control()
            .release_capacity(chunk.len())
            .expect("these bytes were received");
    }
    let trailers = body.trailers().await.ok().flatten().unwrap_or_default();

    // Keystead sends the headers of a stream at once, and never a subtype: see docs/differences.md.
    let end_of_headers = if is_unary || has_data { "| " } else { "" };
    let list = |fields: &HeaderMap| {
        String::from_iter(
            fields
                .iter()
                .map(|(name, value)| format!("{name}: {value:?} ")),
        )
    };
    let mut text = [&list(&head.headers), end_of_headers, &list(&trailers)].concat();
    for subtype in ["+proto", "+charset=utf-8"] {
        text = text.replace(subtype, "");
    }

    // Each server's decoder describes the error in its own words, so only the beginning is
    // compared.
    for prefix in ["unmarshalling request: ", "the received message: "] {
        if let Some(at) = text.find(prefix) {
            text.truncate(at + prefix.len());
        }
    }
    format!("HTTP {}, {text}", head.status.as_u16())
}

#[tokio::test]
async fn successful_and_refused_calls_have_the_same_headers_and_trailers() {
    const LIMIT: Duration = Duration::from_secs(60);
    const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
    let calls: [(&str, &[u8]); 6] = [
        (GRANT, b"\0\0\0\0\x05\x08\xd8\x04\x10\x07"),
        (
            "/v3electionpb.Election/Campaign",
            b"\0\0\0\0\x05\x0a\x01e\x10\x07",
        ),
        (KEEP_ALIVE, b"\0\0\0\0\x02\x08\x07"),
        (KEEP_ALIVE, b""),
        (SNAPSHOT, &[0; 5]),
        (PUT, &[0; 5]),
    ];
    on_both(async |session| {
        for (path, body) in calls {
            let response = send_within(LIMIT, session.server(), path, &[GRPC], body).await;
            let has_succeeded = response.ends_with(r#"grpc-status: "0" grpc-message: "" "#);
            assert_eq!(has_succeeded, path != PUT, "{path}: {response}");
            session.note(format!("{path}: {response}"));
        }
    })
    .await;
}

#[tokio::test]
async fn malformed_request_bodies_get_the_same_errors() {
    let put: &[u8] = &[0, 0, 0, 0, 6, 0x0a, 1, b'k', 0x12, 1, b'v'];
    let two = [put, put].concat();
    let bodies: [(&str, &[u8]); 9] = [
        ("a valid message", put),
        ("empty", &[]),
        ("half a prefix", &put[..3]),
        ("only a prefix", &put[..5]),
        ("half a message", &put[..8]),
        ("compressed without an encoding header", &[1, 0, 0, 0, 1, 0]),
        ("an unknown compression flag", &[7, 0, 0, 0, 1, 0]),
        ("an invalid message", INVALID_MESSAGE),
        ("two messages", &two),
    ];
    on_both(async |session| {
        for (what, body) in bodies {
            for path in [PUT, GRANT, STATUS, WATCH] {
                let response = send(session.server(), path, &[GRPC], body).await;
                session.note(format!("{path}, {what}: {response}"));
            }
        }
        for body in [&[], &put[..3]] {
            let response = send(session.server(), SNAPSHOT, &[GRPC], body).await;
            session.note(format!("{SNAPSHOT}, {body:?}: {response}"));
        }
    })
    .await;
}

#[tokio::test]
async fn every_method_refuses_an_invalid_message_with_the_same_error() {
    let api = FileDescriptorSet::decode(keystead_proto::DESCRIPTORS).expect("valid descriptors");
    let mut paths = Vec::new();
    for file in api.file.iter().filter(|it| it.name().starts_with("etcd/")) {
        for service in &file.service {
            let names = service.method.iter().map(|method| method.name());
            // etcd 3.6 has no RangeStream.
            let names = names
                .filter(|name| *name != "RangeStream")
                .chain(["Unknown"]);
            paths
                .extend(names.map(|name| format!("/{}.{}/{name}", file.package(), service.name())));
        }
    }
    assert!(paths.iter().any(|path| path == STATUS));
    on_both(async |session| {
        for path in &paths {
            let response = send(session.server(), path, &[GRPC], INVALID_MESSAGE).await;
            session.note(format!("{path}: {response}"));
        }
    })
    .await;
}

#[tokio::test]
async fn invalid_headers_get_the_same_errors() {
    let put: &[u8] = &[0, 0, 0, 0, 6, 0x0a, 1, b'k', 0x12, 1, b'v'];
    let headers: [&[(&str, &str)]; 11] = [
        &[],
        &[("content-type", "text/plain")],
        &[("content-type", "application/grpc+proto")],
        &[("content-type", "application/grpc;charset=utf-8")],
        &[("content-type", "application/grpcx")],
        &[GRPC, ("grpc-timeout", "")],
        &[GRPC, ("grpc-timeout", "S")],
        &[GRPC, ("grpc-timeout", "1X")],
        &[GRPC, ("grpc-timeout", "1234567890S")],
        &[GRPC, ("grpc-timeout", "-1S")],
        &[GRPC, ("grpc-encoding", "identity")],
    ];
    on_both(async |session| {
        for headers in headers {
            let response = send(session.server(), PUT, headers, put).await;
            session.note(format!("{headers:?}: {response}"));
        }
        for path in [
            "/",
            "/etcdserverpb.KV",
            "/etcdserverpb.KV/",
            "//",
            "/etcdserverpb.KV/Put/",
        ] {
            let response = send(session.server(), path, &[GRPC], put).await;
            session.note(format!("{path}: {response}"));
        }
    })
    .await;
}
