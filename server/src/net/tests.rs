//! Tests of the client port with an HTTP/2 client.

mod budget;
mod invalid_input;
mod unresponsive_clients;

use std::io::Write;
use std::net::{SocketAddr, TcpStream as StdStream};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::future::join_all;
use h2::client::Builder;
use http::{Method, Request, Response};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{
    Call, ConnectionLimits, Handler, HttpRequest, ResponseBody, Shards, StartShards, Traffic, bind,
};
use crate::budget::Budget;
use crate::config::{Keepalive, ListenAddress, WarnAfter};
use crate::error::{Code, GrpcStatus};
use crate::metrics::{ClientMeter, ShardCalls};
use crate::testing::{Client, GRPC, TIMEOUT, framed, read, request};

const LIMIT_BYTES: usize = 2 << 20;
const BIG_BYTES: usize = 8 << 20;
const PAGE_BYTES: usize = 50_000;
const CONNECTIONS: usize = 100;

/// Responds to `/t/Echo` with the request's message, `/t/Length` with its length, `/t/Big` and
/// `/t/Page` with large messages, and `/t/Stream` with each message in turn.
struct Echo {
    pages: Arc<AtomicUsize>,
}

impl Handler for Echo {
    fn connected(&self, remote: Option<SocketAddr>) -> Rc<ClientMeter> {
        let calls = Arc::new(ShardCalls::new(&[], false));
        ClientMeter::new(calls, Arc::default(), remote, WarnAfter::default(), None)
    }

    fn handle(self: &Rc<Self>, call: Call) {
        match call.path() {
            "/t/Echo" => call.unary(|message, _, responder| responder.respond(framed(&message))),
            "/t/Length" => call.unary(|message, _, responder| {
                responder.respond(framed(&message.len().to_be_bytes()))
            }),
            "/t/Big" => {
                call.unary(|_, _, responder| responder.respond(framed(&vec![7; BIG_BYTES])))
            }
            "/t/Page" => {
                let pages = self.pages.clone();
                call.unary(move |_, _, responder| {
                    pages.fetch_add(1, Ordering::Relaxed);
                    responder.respond(framed(&vec![7; PAGE_BYTES]));
                })
            }
            "/t/Stream" => stream(call),
            _ => call.refuse(&GrpcStatus::new(Code::Unimplemented, "unknown 100 %")),
        }
    }

    /// Responds with the path of the request.
    fn respond(
        &self,
        request: HttpRequest,
    ) -> impl Future<Output = Response<ResponseBody>> + use<> {
        std::future::ready(Response::new(request.head.uri.path().to_owned().into()))
    }
}

fn stream(call: Call) {
    let Ok((_, mut incoming, mut outgoing)) = call.stream() else {
        return;
    };
    tokio::task::spawn_local(async move {
        loop {
            match incoming.message().await {
                Ok(Some(message)) => outgoing.try_send(message),
                Ok(None) => return outgoing.finish(GrpcStatus::OK),
                Err(status) => return outgoing.finish(status),
            }
            if outgoing.ready().await.is_err() {
                return;
            }
        }
    });
}

/// A port that serves [`Echo`]. Dropping it stops the port.
struct Port {
    address: SocketAddr,
    /// Contains the socket file.
    dir: TempDir,
    pages: Arc<AtomicUsize>,
    stop: watch::Sender<bool>,
    shards: Option<Shards>,
}

impl Port {
    fn open() -> Self {
        Self::with(Keepalive::default())
    }

    fn with(keepalive: Keepalive) -> Self {
        Self::start(keepalive, Budget::new(4 << 30, LIMIT_BYTES))
    }

    fn within(budget: &Budget) -> Self {
        Self::start(Keepalive::default(), budget.clone())
    }

    fn start(keepalive: Keepalive, budget: Budget) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let (stop, stopping) = watch::channel(false);
        let pages = Arc::new(AtomicUsize::new(0));
        let counted = pages.clone();
        let anywhere = ListenAddress::Tcp(([127, 0, 0, 1], 0).into()).into();
        let file = ListenAddress::Unix(dir.path().join("localhost:2379")).into();
        let bound = bind(&[anywhere, file], false).expect("a free port and a directory");
        let ListenAddress::Tcp(address) = bound.addresses()[0] else {
            panic!("the first is a port")
        };
        let limits = ConnectionLimits {
            reception: watch::Sender::default().subscribe(),
            max_message_bytes: LIMIT_BYTES,
            max_concurrent_streams: u32::MAX,
            keepalive,
            grace: Duration::from_millis(500),
            drain: Default::default(),
            certificates: Default::default(),
            budget,
            revocations: keystead_tls::Revocations::default(),
        };
        let shards = StartShards {
            count: 1,
            limits,
            tls: None,
            handshake_queue: Arc::default(),
            connections: CONNECTIONS,
            handler: move |_| Echo {
                pages: counted.clone(),
            },
            stopping,
        }
        .start(vec![(bound, Traffic::All)])
        .expect("threads");
        Self {
            address,
            dir,
            pages,
            stop,
            shards: Some(shards),
        }
    }

    async fn client(&self) -> Client {
        Client::connect(self.address).await
    }
}

impl Drop for Port {
    fn drop(&mut self) {
        self.stop.send_replace(true);
        if let Some(shards) = self.shards.take() {
            shards.join();
        }
    }
}

#[tokio::test]
async fn a_unary_call_is_completed_with_one_message_and_success() {
    let port = Port::open();
    let responded = port.client().await.call("/t/Echo", framed(b"hello")).await;
    assert_eq!(responded, (framed(b"hello"), 0, String::new()));
}

#[tokio::test]
async fn at_the_connection_limit_only_spares_make_room() {
    let port = Port::open();
    let connect = async |markers: &[&str]| {
        let client = port.client().await;
        for marker in markers {
            let request = request("/t/Echo", &[GRPC, ("keystead-spare", marker)]);
            assert_eq!(client.send(request, framed(b"")).await.1, 0);
        }
        client
    };
    let mut others = vec![connect(&[]).await, connect(&["true", ""]).await];
    let _spares = join_all((0..10).map(|_| connect(&["", "true"]))).await;
    // The listener of the socket file holds one permit.
    others.extend(join_all((3..CONNECTIONS).map(|_| connect(&[""]))).await);
    let calls = others.iter().map(|it| it.call("/t/Echo", framed(b"")));
    assert!(join_all(calls).await.iter().all(|it| it.1 == 0));
}

#[tokio::test]
async fn a_socket_file_serves_calls_and_disappears_when_the_port_stops() {
    let mut port = Port::open();
    let file = port.dir.path().join("localhost:2379");
    let socket = UnixStream::connect(&file).await.expect("it listens");
    let client = Client::over(socket, &Builder::new()).await;
    let responded = client.call("/t/Echo", framed(b"hello")).await;
    assert_eq!(responded, (framed(b"hello"), 0, String::new()));
    port.stop.send_replace(true);
    port.shards.take().expect("running").join();
    assert!(!file.exists());
}

#[tokio::test]
async fn a_request_that_is_not_grpc_is_refused_with_a_clear_text() {
    let port = Port::open();
    let client = port.client().await;
    let get = Request::builder()
        .method(Method::GET)
        .uri("http://t/t/Echo")
        .header(GRPC.0, GRPC.1);
    for (request, code, text) in [
        (
            request("/t/Echo", &[]),
            3,
            "invalid gRPC request content-type \"\"",
        ),
        (
            request("/t/Echo", &[("content-type", "text/plain")]),
            3,
            "invalid gRPC request content-type \"text/plain\"",
        ),
        (
            get.body(()).expect("a request"),
            13,
            "Received a HEADERS frame with :method \"GET\" which should be POST",
        ),
        (
            request("/t/Echo", &[GRPC, ("grpc-timeout", "9x")]),
            13,
            "malformed grpc-timeout: transport: timeout unit is not recognized: \"9x\"",
        ),
        (
            request("/t/Echo", &[GRPC, ("grpc-encoding", "zstd")]),
            12,
            "grpc: Decompressor is not installed for grpc-encoding \"zstd\"",
        ),
        (request("/t/Nothing", &[GRPC]), 12, "unknown 100 %"),
    ] {
        let responded = client.send(request, framed(b"x")).await;
        assert_eq!(responded, (Bytes::new(), code, text.to_owned()));
    }
    assert_eq!(client.call("/t/Echo", framed(b"still here")).await.1, 0);
}

#[tokio::test]
async fn a_call_whose_message_never_comes_ends_at_its_deadline() {
    let port = Port::open();
    let client = port.client().await;
    let head = request("/t/Echo", &[GRPC, ("grpc-timeout", "10m")]);
    let (response, _unfinished) = client.open(head).await;
    let response = timeout(TIMEOUT, response).await.expect("in time");
    assert_eq!(response.expect("a response").headers()["grpc-status"], "4");
}

#[tokio::test]
async fn a_message_above_the_size_limit_is_refused_and_the_connection_stays_open() {
    let port = Port::open();
    let client = port.client().await;
    let responded = client
        .call("/t/Length", framed(&vec![1; LIMIT_BYTES + 1]))
        .await;
    let text = "grpc: received message larger than max (2097153 vs. 2097152)";
    assert_eq!(responded, (Bytes::new(), 8, text.to_owned()));
    assert_eq!(
        client
            .call("/t/Length", framed(&vec![1; LIMIT_BYTES]))
            .await
            .1,
        0
    );
}

#[tokio::test]
async fn a_compressed_message_without_a_declared_encoding_is_refused() {
    let port = Port::open();
    let responded = port
        .client()
        .await
        .call("/t/Echo", Bytes::from_static(&[1, 0, 0, 0, 1, 9]))
        .await;
    let text = "grpc: compressed flag set with identity or empty encoding";
    assert_eq!(responded, (Bytes::new(), 13, text.to_owned()));
}

#[tokio::test]
async fn a_request_without_a_complete_message_is_refused() {
    let port = Port::open();
    let client = port.client().await;
    for (body, text) in [(&[][..], "EOF"), (&[0, 0, 0, 0, 9, 1], "unexpected EOF")] {
        let responded = client.call("/t/Echo", Bytes::from_static(body)).await;
        assert_eq!(responded, (Bytes::new(), 2, text.to_owned()));
    }
}

#[tokio::test]
async fn large_parallel_requests_do_not_block_each_other() {
    let port = Port::open();
    let client = port.client().await;
    let mut calls = JoinSet::new();
    for _ in 0..24 {
        let client = client.clone();
        calls.spawn(async move { client.call("/t/Length", framed(&vec![1; 1_500_000])).await });
    }
    while let Some(responded) = calls.join_next().await {
        assert_eq!(
            responded.expect("no panic"),
            (framed(&1_500_000usize.to_be_bytes()), 0, String::new())
        );
    }
}

#[tokio::test]
async fn ten_thousand_cancelled_streams_do_not_close_the_connection() {
    let port = Port::open();
    let client = port.client().await;
    for n in 0..10_000 {
        let (_, mut stream) = client.open(request("/t/Stream", &[GRPC])).await;
        stream.send_reset(h2::Reason::CANCEL);
        // Let the connection's task write from time to time, so that the server sees some streams
        // before their reset.
        if n % 16 == 0 {
            tokio::task::yield_now().await;
        }
    }
    assert_eq!(client.call("/t/Echo", framed(b"alive")).await.1, 0);
}

#[tokio::test]
async fn a_stream_of_many_small_messages_is_echoed_in_order() {
    let port = Port::open();
    let client =
        Client::connect_with(port.address, Builder::new().data_frame_budget(64 << 20)).await;
    let (response, mut stream) = client.open(request("/t/Stream", &[GRPC])).await;
    let body: BytesMut = (0u32..20_000)
        .flat_map(|n| framed(&n.to_be_bytes()))
        .collect();
    for chunk in body.chunks(9) {
        stream
            .send_data(Bytes::copy_from_slice(chunk), false)
            .expect("the stream is open");
    }
    stream
        .send_data(Bytes::new(), true)
        .expect("the stream is open");
    let echoed = async { read(response.await.expect("a response")).await };
    let (echoed, code, _) = timeout(TIMEOUT, echoed).await.expect("in time");
    assert_eq!(code, 0);
    assert_eq!(echoed, body);
}

#[tokio::test]
async fn a_stopping_port_finishes_open_calls_and_accepts_no_new_ones() {
    let port = Port::open();
    let client = port.client().await;
    let (response, mut stream) = client.open(request("/t/Echo", &[GRPC])).await;
    assert_eq!(
        client.call("/t/Echo", framed(b"other")).await.1,
        0,
        "the first call has arrived"
    );
    port.stop.send_replace(true);
    stream.send_data(framed(b"late"), true).expect("sent");
    assert_eq!(
        read(response.await.expect("a response")).await,
        (framed(b"late"), 0, String::new())
    );
    drop(port);
    assert!(
        client.0.ready().await.is_err(),
        "the server has closed the connection"
    );
}

#[tokio::test]
async fn connections_beyond_the_limit_wait_until_one_ends() {
    let port = Port::open();
    let served = port.client().await;
    assert_eq!(served.call("/t/Echo", framed(b"x")).await.1, 0);
    // One permit is in use. The acceptors of the port and of the socket file each hold one while
    // they wait.
    let mut idle: Vec<_> = (1..CONNECTIONS)
        .map(|_| StdStream::connect(port.address).expect("the kernel takes it"))
        .collect();
    let address = port.address;
    let mut late = tokio::spawn(async move {
        let client = Client::connect(address).await;
        client.call("/t/Echo", framed(b"late")).await
    });
    let early = timeout(Duration::from_millis(300), &mut late).await;
    assert!(early.is_err(), "no permit is free yet");
    assert_eq!(served.call("/t/Echo", framed(b"x")).await.1, 0);
    idle.clear();
    assert_eq!(late.await.expect("no panic").1, 0, "a permit is free now");
}

/// Sends bytes and returns everything that the server sends until it closes the connection.
async fn exchange(address: SocketAddr, bytes: Vec<u8>) -> String {
    let mut socket = TcpStream::connect(address).await.expect("the port listens");
    // This fails if the server has already refused the request.
    let _ = socket.write_all(&bytes).await;
    let mut response = Vec::new();
    let read = timeout(TIMEOUT, socket.read_to_end(&mut response));
    read.await.expect("closed in time").expect("read");
    String::from_utf8(response).expect("text")
}

#[tokio::test]
async fn one_port_serves_http_1_and_grpc() {
    let port = Port::open();
    let request = b"GET /hello HTTP/1.1\r\nHost: t\r\nConnection: close\r\n\r\n";
    let response = exchange(port.address, request.to_vec()).await;
    assert!(response.starts_with("HTTP/1.1 200 OK\r\n"), "{response}");
    assert!(response.ends_with("\r\n\r\n/hello"), "{response}");
}

#[tokio::test]
async fn http_1_headers_have_a_size_limit() {
    let port = Port::open();
    // The server reads all of it. Unread bytes would reset the connection before the response is
    // read.
    let mut request = "GET / HTTP/1.1\r\nX-Field: ".to_owned();
    request.push_str(&"x".repeat(super::HEADERS_BYTES - request.len()));
    let response = exchange(port.address, request.into()).await;
    assert!(response.starts_with("HTTP/1.1 431 "), "{response}");
}

#[tokio::test]
async fn gzip_messages_are_accepted_up_to_the_size_limit_after_decompression() {
    let port = Port::open();
    let client = port.client().await;
    let encoded = |message: &[u8]| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder
            .write_all(message)
            .expect("writing to a vector never fails");
        let mut frame =
            framed(&encoder.finish().expect("writing to a vector never fails")).to_vec();
        frame[0] = 1;
        Bytes::from(frame)
    };
    let call = |body| client.send(request("/t/Echo", &[GRPC, ("grpc-encoding", "gzip")]), body);
    assert_eq!(call(encoded(b"hello")).await.0, framed(b"hello"));
    assert_eq!(call(framed(b"plain")).await.0, framed(b"plain"));
    let refused = call(encoded(&vec![0; LIMIT_BYTES + 1])).await;
    let text = format!("grpc: received message after decompression larger than max {LIMIT_BYTES}");
    assert_eq!((refused.1, refused.2), (8, text));
}
