//! Headers that strict HTTP libraries refuse and etcd accepts, and the log of what Keystead
//! refuses.

use std::time::{Duration, Instant};

use http::Request;
use keystead_tests::{
    FrameClient, Kind, Server, both_kinds, eventually, free_address, header_field, http, on_both,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

/// How long a server may take to close a connection.
const TIMEOUT: Duration = Duration::from_secs(60);
/// What etcd-cpp-apiv3, clientv3 3.5.0, grpcio and older Go clients send.
const ODD_AUTHORITIES: [&str; 4] = [
    "127.0.0.1:1,127.0.0.1:2",
    "#initially=[127.0.0.1:1;127.0.0.1:2]",
    "tmp%2Fs.sock",
    "/tmp/s.sock",
];

async fn connect(server: &Server) -> FrameClient<TcpStream> {
    FrameClient::new(
        TcpStream::connect(server.address())
            .await
            .expect("the port listens"),
    )
}

fn plain_authority() -> Vec<u8> {
    header_field(":authority", b"localhost", false)
}

#[tokio::test]
async fn any_authority_is_served_on_ports_and_socket_files() {
    for kind in both_kinds() {
        let Some(mut server) = Server::start(kind, &[], &[]).await else {
            continue;
        };
        let file = server.directory().join("socket");
        let urls = format!("http://{},unix://{}", server.address(), file.display());
        server.kill();
        server.set_flag("--listen-client-urls", &urls);
        server.restart().await;
        for authority in ODD_AUTHORITIES {
            connect(&server).await.assert_serves(authority).await;
            let socket = UnixStream::connect(&file).await.expect("the file listens");
            FrameClient::new(socket).assert_serves(authority).await;
        }
    }
}

#[tokio::test]
async fn many_and_large_headers_are_served() {
    on_both(async |s| {
        for (count, bytes) in [
            (110, 10),
            (990, 10),
            (1, 100_000),
            (20, 50_000),
            (1, 1_040_000),
        ] {
            let (mut request, mut fields) = (Request::get("/version"), Vec::new());
            for number in 0..count {
                let (name, value) = (format!("x-{number}"), "v".repeat(bytes));
                fields.extend(header_field(&name, value.as_bytes(), false));
                request = request.header(name, value);
            }
            let head = http(s.server().address(), request, "").await.head();
            assert!(head.starts_with("200 "), "{count} of {bytes} bytes: {head}");
            let mut client = connect(s.server()).await;
            assert!(
                client.range(&plain_authority(), &fields).await,
                "{count} of {bytes} bytes"
            );
        }
    })
    .await;
}

async fn wait_for_log(server: &Server, text: &str) {
    eventually(text, async || server.log().contains(text).then_some(())).await;
}

#[tokio::test]
async fn refusals_below_grpc_are_logged_with_their_cause() {
    let metrics = free_address();
    let flags = ["--listen-metrics-urls", &format!("http://{metrics}")];
    let server = Server::start(Kind::Keystead, &flags, &[])
        .await
        .expect("only etcd may be missing");
    let address = server.address();
    assert!(connect(&server).await.range(&plain_authority(), &[]).await);
    assert!(!server.log().contains("rejected"), "{}", server.log());
    let many = format!("GET / HTTP/1.1\r\n{}\r\n", "X: x\r\n".repeat(1001));
    for (address, sent, cause) in [
        (
            address,
            &b"\x16\x03\x01\x02\0"[..],
            "the client uses TLS, and this address does not",
        ),
        (
            address,
            b"GET / HTTP/7\r\n\r\n",
            "invalid HTTP/1.1: invalid HTTP version",
        ),
        (
            address,
            many.as_bytes(),
            "invalid HTTP/1.1: message head is too large",
        ),
        (
            address,
            b"PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n",
            "unspecific protocol error",
        ),
        (
            address,
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\0\0\0\0\0\x01",
            "frame with invalid size",
        ),
        (
            metrics,
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            "this address serves only HTTP/1.1",
        ),
    ] {
        let mut socket = TcpStream::connect(address).await.expect("the port listens");
        socket.write_all(sent).await.expect("sent");
        let closed = timeout(TIMEOUT, socket.read_to_end(&mut Vec::new())).await;
        assert!(closed.is_ok(), "{cause}");
        wait_for_log(&server, cause).await;
    }
    for (name, value, cause) in [
        ("connection", "close", "the request is malformed"),
        (
            "content-type",
            "text/plain",
            "invalid gRPC request content-type",
        ),
    ] {
        let field = header_field(name, value.as_bytes(), false);
        assert!(
            !connect(&server)
                .await
                .range(&plain_authority(), &field)
                .await
        );
        wait_for_log(&server, cause).await;
    }
}

#[tokio::test]
async fn a_flood_of_refusals_is_logged_at_a_bounded_rate() {
    let server = Server::keystead().await;
    let (mut client, began) = (connect(&server).await, Instant::now());
    let malformed = header_field("connection", b"close", false);
    for _ in 0..1000 {
        assert!(!client.range(&plain_authority(), &malformed).await);
    }
    let lines = server
        .log()
        .matches("rejected request on client endpoint")
        .count() as u64;
    // A period of 10 s may end during the flood.
    let allowed = 100 * (2 + began.elapsed().as_secs() / 10);
    assert!(
        (100..=allowed).contains(&lines),
        "{lines} lines, {allowed} allowed"
    );
}
