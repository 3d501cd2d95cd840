//! Requests and responses within the memory budget.

use std::time::Duration;

use bytes::Bytes;
use h2::client::Builder;
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::{BIG_BYTES, LIMIT_BYTES, Port};
use crate::budget::{self, Budget};
use crate::net::grpc::STALLED;
use crate::testing::{CallResult, Client, GRPC, TIMEOUT, framed, read, request};

fn smallest() -> Budget {
    Budget::new(budget::MIN_BYTES, LIMIT_BYTES)
}

async fn until(mut holds: impl FnMut() -> bool) {
    let waiting = async {
        while !holds() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TIMEOUT, waiting).await.expect("in time");
}

/// Starts `count` calls with a message of `bytes`.
fn flood(client: &Client, count: usize, bytes: usize) -> JoinSet<CallResult> {
    let message = framed(&vec![7; bytes]);
    let call = |_| {
        let (client, message) = (client.clone(), message.clone());
        async move { client.call("/t/Length", message).await }
    };
    (0..count).map(call).collect()
}

#[tokio::test]
async fn large_requests_wait_for_memory_while_small_calls_of_their_connection_pass() {
    const CALLS: usize = 200;
    const BYTES: usize = 200_000;
    let budget = smallest();
    let port = Port::within(&budget);
    let client = port.client().await;
    let taken = budget.requests.charge(budget.requests.limit_bytes());
    let calls = flood(&client, CALLS, BYTES);
    until(|| budget.waiting.used_bytes() >= CALLS * budget.small_request_bytes()).await;
    let small = client.call("/t/Echo", framed(b"small")).await;
    assert_eq!(small, (framed(b"small"), 0, String::new()));
    assert_eq!(budget.requests.used_bytes(), taken.bytes());
    drop(taken);
    let responded = (framed(&BYTES.to_be_bytes()), 0, String::new());
    assert_eq!(calls.join_all().await, vec![responded; CALLS]);
    until(|| budget.requests.used_bytes() + budget.waiting.used_bytes() == 0).await;
}

#[tokio::test]
async fn a_call_is_refused_when_too_many_wait() {
    let budget = smallest();
    let port = Port::within(&budget);
    let client = port.client().await;
    let _taken = budget.requests.charge(budget.requests.limit_bytes());
    let mut calls = flood(&client, 500, 100_000);
    let first = calls.join_next().await.expect("a call").expect("no panic");
    assert_eq!(first.2, "etcdserver: too many requests");
    assert!(budget.waiting.used_bytes() <= budget.waiting.limit_bytes());
    assert_eq!(client.call("/t/Echo", framed(b"small")).await.1, 0);
}

#[tokio::test]
async fn a_stream_of_small_messages_outgrows_its_first_window() {
    let port = Port::within(&smallest());
    let client = port.client().await;
    // The member's settings have arrived after the first response.
    client.call("/t/Echo", framed(b"")).await;
    let messages: Bytes = framed(&[7; 100]).repeat(3000).into();
    let echoed = client.call("/t/Stream", messages.clone()).await;
    assert_eq!(echoed, (messages, 0, String::new()));
}

#[tokio::test]
async fn a_request_that_stops_arriving_gives_way_to_one_that_waits() {
    let budget = smallest();
    let port = Port::within(&budget);
    let (stalled, waiting) = (port.client().await, port.client().await);
    let message = framed(&vec![7; 1_500_000]);
    let (response, mut stream) = stalled.open(request("/t/Length", &[GRPC])).await;
    let sent = stream.send_data(message.slice(..50_000), false);
    sent.expect("sent");
    until(|| budget.requests.used_bytes() > 0).await;
    assert_eq!(waiting.call("/t/Length", message).await.1, 0);
    let (_, code, text) = read(response.await.expect("a response")).await;
    assert!(code == 8 && text.contains("stopped arriving"), "{text}");
}

#[tokio::test]
async fn a_response_that_is_not_read_gives_way_and_its_connection_goes_on() {
    let budget = Budget::new(3 * BIG_BYTES, LIMIT_BYTES);
    let port = Port::within(&budget);
    let mut builder = Builder::new();
    builder.initial_connection_window_size(1 << 20);
    let client = Client::connect_with(port.address, &builder).await;
    let (response, mut stream) = client.open(request("/t/Big", &[GRPC])).await;
    stream.send_data(framed(b""), true).expect("sent");
    let mut body = response.await.expect("a response").into_body();
    let memory = timeout(TIMEOUT, budget.responses.take(BIG_BYTES)).await;
    memory.expect("in time");
    let reset = loop {
        if let Err(error) = body.data().await.expect("no end") {
            break error;
        }
    };
    assert_eq!(reset.reason(), Some(STALLED));
    assert_eq!(client.call("/t/Echo", framed(b"next")).await.1, 0);
}

#[tokio::test]
async fn a_connection_whose_socket_is_not_read_gives_way() {
    let budget = Budget::new(16 * BIG_BYTES, LIMIT_BYTES);
    let port = Port::within(&budget);
    let socket = TcpStream::connect(port.address).await.expect("it listens");
    let mut builder = Builder::new();
    builder.initial_window_size(1 << 30);
    builder.initial_connection_window_size(1 << 30);
    let (client, mut connection) = builder.handshake(socket).await.expect("HTTP/2");
    let (client, mut unread) = (Client(client), Vec::new());
    let asking = async {
        for _ in 0..6 {
            let (response, mut stream) = client.open(request("/t/Big", &[GRPC])).await;
            stream.send_data(framed(b""), true).expect("sent");
            unread.push(response);
        }
        until(|| budget.responses.used_bytes() > 2 * BIG_BYTES).await;
    };
    tokio::select! {
        ended = &mut connection => panic!("{ended:?}"),
        () = asking => {}
    }
    // No task reads the socket from here on.
    let all = budget.responses.take(budget.responses.limit_bytes());
    drop(timeout(TIMEOUT, all).await.expect("in time"));
    until(|| budget.responses.used_bytes() == 0).await;
}
