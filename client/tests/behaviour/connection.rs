//! Endpoints that are unreachable, hang, shut down or come back.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use futures::future::join_all;
use keystead_client::{Client, ConnectOptions, Kind, Outcome};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::fake::{Act, Fake};
use crate::member::eventually;

/// The URL of a port on which nothing listens.
async fn closed_port() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    format!("http://{}", listener.local_addr().expect("it is bound"))
}

/// A client with a keepalive that detects a dead connection within seconds.
fn client_of<const N: usize>(endpoints: [String; N]) -> Client {
    Client::lazy(ConnectOptions {
        keepalive_interval: Duration::from_millis(200),
        keepalive_timeout: Duration::from_secs(3),
        ..ConnectOptions::new(endpoints)
    })
    .expect("the URLs are valid")
}

#[tokio::test]
async fn connecting_to_a_closed_port_fails_immediately_with_the_reason() {
    let url = closed_port().await;
    let begin = Instant::now();
    let error = Client::connect(ConnectOptions::new([url.clone()]))
        .await
        .expect_err("the port is closed");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::Unavailable, Outcome::NotApplied)
    );
    assert!(error.message.contains(&url), "{error}");
    assert!(error.message.contains("refused"), "{error}");
    assert!(begin.elapsed() < Duration::from_secs(5));
}

#[tokio::test]
async fn a_write_without_a_reachable_endpoint_was_not_applied() {
    let client = client_of([closed_port().await]).with_deadline(Duration::from_millis(300));
    // On a busy machine, the deadline may pass before the connection is refused.
    eventually("the refusal", async || {
        let error = client.put("k", "v").await.expect_err("the port is closed");
        assert_eq!(error.outcome, Outcome::NotApplied);
        assert!(error.retryable, "{error}");
        (error.kind == Kind::Unavailable && error.message.contains("refused")).then_some(())
    })
    .await;
}

#[tokio::test]
async fn unreachable_endpoints_are_skipped() {
    let fake = Fake::start([]).await;
    // The first endpoint is chosen at random.
    for _ in 0..8 {
        let client = client_of([closed_port().await, fake.url(), closed_port().await]);
        client
            .put("k", "v")
            .await
            .expect("one endpoint is reachable");
    }
}

#[tokio::test]
async fn an_endpoint_that_accepts_connections_but_never_responds_is_skipped() {
    let mute = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let mute = format!("http://{}", mute.local_addr().expect("it is bound"));
    let fake = Fake::start([]).await;
    let client = Client::lazy(ConnectOptions {
        dial_timeout: Duration::from_millis(300),
        ..ConnectOptions::new([mute, fake.url()])
    });
    let client = client.expect("the URLs are valid");
    client
        .put("k", "v")
        .await
        .expect("the other endpoint responds");
}

#[tokio::test]
async fn a_waiting_call_succeeds_when_the_server_is_back() {
    let first = Fake::start([]).await;
    let client = client_of([first.url()]);
    client.put("k", "1").await.expect("it runs");
    first.stop();
    // Wait until the client has noticed the closed connection, so that the write below starts
    // without one.
    let gone = async || {
        let short = client.with_deadline(Duration::from_millis(100));
        let read = short.get("k").await;
        read.is_err_and(|error| error.message.contains("refused"))
    };
    while !gone().await {}
    let waits = client.put("k", "2");
    let comes_back = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        Fake::start_at(first.address(), []).await
    };
    let (response, second) = tokio::join!(waits, comes_back);
    response.expect("it is back before the deadline");
    assert_eq!(second.ran(), ["k"]);
}

#[tokio::test]
async fn a_read_moves_from_a_hanging_endpoint_to_another() {
    let (hole, other) = (Fake::start([Act::BlackHole]).await, Fake::start([]).await);
    // The first endpoint is chosen at random, so repeat until it was the hanging one.
    while hole.requests() == 0 {
        let client = client_of([hole.url(), other.url()]);
        let begin = Instant::now();
        client.get("k").await.expect("the other member responds");
        assert!(
            begin.elapsed() < Duration::from_secs(8),
            "{:?}",
            begin.elapsed()
        );
    }
    assert!(!other.ran().is_empty());
}

#[tokio::test]
async fn a_write_to_a_hanging_endpoint_is_unknown_and_the_next_uses_another() {
    let (hole, other) = (Fake::start([Act::BlackHole]).await, Fake::start([]).await);
    while hole.requests() == 0 {
        let client = client_of([hole.url(), other.url()]);
        let first = client.put("k", "1").await;
        if hole.requests() > 0 {
            let error = first.expect_err("the server hangs");
            assert_eq!(
                (error.kind, error.outcome),
                (Kind::Unavailable, Outcome::Unknown)
            );
        }
        client
            .put("k", "2")
            .await
            .expect("the other member responds");
    }
}

#[tokio::test]
async fn after_a_timeout_without_any_data_the_next_call_uses_another_endpoint() {
    let (hole, other) = (Fake::start([Act::BlackHole]).await, Fake::start([]).await);
    while hole.requests() == 0 {
        let client = Client::lazy(ConnectOptions::new([hole.url(), other.url()]));
        let client = client
            .expect("the URLs are valid")
            .with_deadline(Duration::from_secs(3));
        let first = client.put("k", "1").await;
        assert_eq!(first.is_err(), hole.requests() > 0);
        client
            .with_deadline(Duration::from_secs(10))
            .put("k", "2")
            .await
            .expect("the other member responds");
    }
}

#[tokio::test]
async fn only_a_silent_connection_is_pinged_and_it_stays_open_if_pings_get_a_response() {
    let fake = Fake::start([Act::Response, Act::Ignore]).await;
    let client = client_of([fake.url()]);
    client.put("k", "1").await.expect("it responds");
    assert_eq!(fake.pings(), 0);
    let slow = client.with_deadline(Duration::from_secs(5));
    let error = slow.put("k", "2").await.expect_err("it never responds");
    // The server responded to the pings, so the connection was kept.
    assert_eq!(
        (error.kind, fake.connections()),
        (Kind::DeadlineExceeded, 1)
    );
    assert!(fake.pings() > 0);
}

#[tokio::test]
async fn no_call_is_lost_when_a_server_shuts_down_gracefully() {
    let fake = Fake::start([Act::Response, Act::GoAwayAfter]).await;
    let client = client_of([fake.url()]);
    for value in ["1", "2", "3", "4"] {
        client
            .put("k", value)
            .await
            .expect("every call gets a response");
    }
    assert_eq!((fake.ran().len(), fake.connections()), (4, 2));
}

#[tokio::test]
async fn a_dropped_call_does_not_affect_others() {
    let fake = Fake::start([Act::Ignore]).await;
    let client = client_of([fake.url()]);
    let arrived = eventually("the request", async || (fake.requests() > 0).then_some(()));
    tokio::select! {
        response = client.put("a", "v") => panic!("it is ignored: {response:?}"),
        () = arrived => {}
    }
    client.put("b", "v").await.expect("it gets a response");
    assert_eq!(fake.connections(), 1);
}

#[tokio::test]
async fn late_responses_to_thousands_of_cancelled_calls_do_not_break_the_connection() {
    const CALLS: usize = 3_000;
    let fake = Fake::start(vec![Act::ResponseCancelled; CALLS]).await;
    let client = Client::lazy(fake.options()).expect("the URL is valid");
    // On a busy machine, the calls take longer than the default deadline.
    let client = client.with_deadline(Duration::from_secs(60));
    let calls = join_all((0..CALLS).map(|call| client.put(format!("{call}"), "v")));
    let all_ran = async {
        while fake.ran().len() < CALLS {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        _ = calls => panic!("no call is answered before it is cancelled"),
        () = all_ran => {}
    }
    client.put("k", "v").await.expect("the connection works");
    assert_eq!(fake.connections(), 1);
}

#[tokio::test]
async fn connecting_continues_for_other_callers_when_the_first_one_gives_up() {
    let mute = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let mute = format!("http://{}", mute.local_addr().expect("it is bound"));
    let fake = Fake::start([]).await;
    let client = Client::lazy(ConnectOptions {
        dial_timeout: Duration::from_millis(500),
        ..ConnectOptions::new([mute, fake.url()])
    });
    let client = client.expect("the URLs are valid");
    let first = client.with_deadline(Duration::from_millis(50));
    let (_, second) = tokio::join!(first.put("a", "v"), client.put("b", "v"));
    second.expect("it connects to the endpoint that responds");
}

#[tokio::test]
async fn a_closed_client_refuses_every_call() {
    let fake = Fake::start([]).await;
    let client = client_of([fake.url()]);
    client.put("k", "v").await.expect("it is open");
    client.clone().close();
    let error = client.put("k", "v").await.expect_err("it is closed");
    assert_eq!(
        (error.kind, error.outcome),
        (Kind::Closed, Outcome::NotApplied)
    );
}

#[tokio::test]
async fn one_text_may_name_several_endpoints_with_quotes_spaces_and_stray_commas() {
    let fake = Fake::start(Vec::new()).await;
    let url = fake.url();
    let options = ConnectOptions::new([format!(" \"{url}\", '{url}/v3',, ")]);
    assert_eq!(options.endpoints, [url.clone(), format!("{url}/v3")]);
    let client = Client::lazy(options).expect("the URLs are valid");
    client.put("k", "v").await.expect("the server responds");
}

/// A server that responds to every connection with these bytes, without TLS or HTTP/2.
async fn other_server(greeting: &'static [u8]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let mut first = [0; 24];
            let _ = socket.read(&mut first).await;
            let _ = socket.write_all(greeting).await;
        }
    });
    address
}

#[tokio::test]
async fn the_error_suggests_the_right_scheme_or_port() {
    let plain = other_server(b"\0\0\0\x04\0\0\0\0\0").await;
    let keystead_peer = other_server(b"").await;
    let etcd_peer = other_server(b"HTTP/1.1 505 HTTP Version Not Supported\r\n\r\n").await;
    let encrypted = other_server(b"\x15\x03\x01\0\x02\x02\x46").await;
    for (endpoint, hint) in [
        (
            format!("https://{plain}"),
            "this port speaks plain text; use http://",
        ),
        (format!("https://{keystead_peer}"), "may need http://"),
        (format!("http://{keystead_peer}"), "it may be a peer port"),
        (format!("http://{etcd_peer}"), "it may be a peer port"),
        (format!("http://{encrypted}"), "or need https://"),
    ] {
        let options = ConnectOptions {
            dial_timeout: Duration::from_secs(30),
            ..ConnectOptions::new([endpoint])
        };
        let error = Client::connect(options)
            .await
            .expect_err("the server is not a member");
        assert!(error.message.contains(hint), "{error}");
    }
}
