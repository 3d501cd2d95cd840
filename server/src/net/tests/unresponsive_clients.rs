//! Clients that do not read their responses, do not respond to pings or ping too often.

use std::io::{Read as _, Write as _};
use std::net::TcpStream as StdStream;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use h2::client::Builder;
use h2::{Ping, Reason};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{BIG_BYTES, PAGE_BYTES, Port};
use crate::config::Keepalive;
use crate::testing::{Client, GRPC, TIMEOUT, framed, read, request};

#[tokio::test]
async fn a_client_that_never_reads_does_not_delay_others_and_can_read_later() {
    let port = Port::open();
    let slow = Client::connect_with(port.address, Builder::new().initial_window_size(65_535)).await;
    let mut unread = Vec::new();
    for _ in 0..30 {
        let (response, mut stream) = slow.open(request("/t/Big", &[GRPC])).await;
        stream.send_data(framed(b"x"), true).expect("sent");
        unread.push(response);
    }
    let quick = port.client().await.call("/t/Echo", framed(b"quick")).await;
    assert_eq!(quick.1, 0, "another client is served meanwhile");
    // Read all responses at the same time. They share the connection's window, so none arrives
    // completely while another is not read.
    let mut reads = JoinSet::new();
    for response in unread {
        reads.spawn(async move { read(response.await.expect("a response")).await });
    }
    let all = timeout(TIMEOUT, reads.join_all()).await.expect("in time");
    assert!(
        all.iter()
            .all(|(body, code, _)| (body.len(), *code) == (BIG_BYTES + 5, 0))
    );
}

#[tokio::test]
async fn calls_of_a_client_that_never_reads_wait_at_the_memory_limit() {
    const CALLS: usize = 4000;
    let port = Port::open();
    let client =
        Client::connect_with(port.address, Builder::new().initial_window_size(65_535)).await;
    let mut unread = Vec::new();
    for _ in 0..CALLS {
        let (response, mut stream) = client.open(request("/t/Page", &[GRPC])).await;
        stream.send_data(framed(b"x"), true).expect("sent");
        unread.push(response);
    }
    let responded = || port.pages.load(Ordering::Relaxed);
    let many = async {
        while responded() < 1000 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, many).await.expect("in time");
    // Without a limit, the server would go on until it has responded to all calls.
    let mut before = 0;
    while before < responded() {
        before = responded();
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    assert!(
        responded() < 2000,
        "64 MiB of answers are waiting, from {} calls",
        responded()
    );
    let mut reads = JoinSet::new();
    for response in unread {
        reads.spawn(async move { read(response.await.expect("a response")).await });
    }
    let all = timeout(TIMEOUT, reads.join_all()).await.expect("in time");
    assert!(
        all.iter()
            .all(|(body, code, _)| (body.len(), *code) == (PAGE_BYTES + 5, 0))
    );
    assert_eq!(responded(), CALLS);
}

#[tokio::test]
async fn a_client_that_does_not_respond_to_pings_is_disconnected() {
    let (interval, max_wait) = (Duration::from_millis(100), Duration::from_millis(100));
    let port = Port::with(Keepalive {
        interval,
        timeout: max_wait,
        ..Keepalive::default()
    });
    let address = port.address;
    let silent = tokio::task::spawn_blocking(move || {
        let mut socket = StdStream::connect(address).expect("the port listens");
        socket.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
        socket.write_all(preface).expect("sent");
        socket.read_to_end(&mut Vec::new())
    });
    silent
        .await
        .expect("no panic")
        .expect("the server closes the connection before the read times out");
}

#[tokio::test]
async fn a_client_that_pings_too_often_is_told_so_and_disconnected() {
    let port = Port::open();
    let socket = TcpStream::connect(port.address).await.expect("it listens");
    let handshake = Builder::new().handshake::<_, Bytes>(socket).await;
    let (_client, mut connection) = handshake.expect("it speaks HTTP/2");
    let mut pings = connection.ping_pong().expect("asked once");
    let ended = tokio::spawn(connection);
    let mut responded = 0;
    while pings.ping(Ping::opaque()).await.is_ok() {
        responded += 1;
    }
    assert_eq!(responded, 3);
    let ended = timeout(TIMEOUT, ended).await;
    let error = ended
        .expect("the connection ends")
        .expect("without a panic")
        .expect_err("by the server's word");
    assert_eq!(error.reason(), Some(Reason::ENHANCE_YOUR_CALM));
    assert!(format!("{error:?}").contains("too_many_pings"), "{error:?}");
}

#[tokio::test]
async fn a_client_may_ping_between_the_parts_of_a_large_response() {
    const WINDOW_BYTES: usize = 64 << 10;
    let port = Port::open();
    let socket = TcpStream::connect(port.address).await.expect("it listens");
    socket.set_nodelay(true).expect("a TCP socket");
    let handshake = Builder::new().handshake(socket).await;
    let (client, mut connection) = handshake.expect("it speaks HTTP/2");
    let mut pings = connection.ping_pong().expect("asked once");
    tokio::spawn(connection);
    let (response, mut stream) = Client(client).open(request("/t/Big", &[GRPC])).await;
    stream.send_data(framed(b""), true).expect("it is sent");
    let mut body = response.await.expect("headers").into_body();
    let (mut received, mut pinged_at) = (0, 0);
    while let Some(part) = body.data().await {
        let length = part.expect("the connection stays open").len();
        received += length;
        body.flow_control()
            .release_capacity(length)
            .expect("it was received");
        // More than one window has arrived, so the server has written since the last ping.
        if received - pinged_at > WINDOW_BYTES {
            pings
                .ping(Ping::opaque())
                .await
                .expect("it gets a response");
            pinged_at = received;
        }
    }
    assert!(received > BIG_BYTES);
}
