//! What each fault of a network or a relay does to a connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use keystead_testbed::{Link, Network, Relay, Trap, eventually, free_addresses};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout};

/// Long enough to conclude that bytes which have not arrived are held back.
const MOMENT: Duration = Duration::from_millis(100);

/// A network in which this process is member 0 and a listener is member 1, with an open connection
/// between them.
async fn connected() -> (Network, SocketAddr, TcpListener, TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let target = listener.local_addr().expect("it is bound");
    let relays = free_addresses(2);
    let pids = vec![Arc::new(std::process::id().into()), Arc::default()];
    let network = Network::start(&relays, &[target, target], pids).await;
    let relay = network.address(1);
    let near = TcpStream::connect(relay).await.expect("it listens");
    let (far, _) = listener.accept().await.expect("the relay connects");
    (network, relay, listener, near, far)
}

async fn arrives(socket: &mut TcpStream) -> Option<u8> {
    timeout(Duration::from_secs(30), socket.read_u8())
        .await
        .expect("the connection forwards bytes")
        .ok()
}

async fn is_silent(socket: &mut TcpStream) -> bool {
    timeout(MOMENT, socket.read_u8()).await.is_err()
}

#[tokio::test]
async fn a_held_link_delivers_all_bytes_when_it_opens_again() {
    let (network, _, _listener, mut near, mut far) = connected().await;
    near.write_u8(1).await.expect("it is open");
    assert_eq!(arrives(&mut far).await, Some(1));
    network.set(0, 1, Link::Hold);
    near.write_u8(2).await.expect("it is open");
    assert!(is_silent(&mut far).await);
    // The opposite direction is a separate link and still open.
    far.write_u8(3).await.expect("it is open");
    assert_eq!(arrives(&mut near).await, Some(3));
    network.heal();
    assert_eq!(arrives(&mut far).await, Some(2));
    assert_eq!(network.carried_bytes(), 3);
}

#[tokio::test]
async fn the_connections_of_a_throttled_link_share_its_bandwidth() {
    let (network, relay, listener, near, far) = connected().await;
    let second = TcpStream::connect(relay).await.expect("it listens");
    let (second_far, _) = listener.accept().await.expect("the relay connects");
    network.set(0, 1, Link::Throttle(40_000));
    let transfer = async |mut near: TcpStream, mut far: TcpStream| {
        let sent = Vec::from_iter((0..=u8::MAX).cycle().take(4_000));
        near.write_all(&sent).await.expect("it is open");
        for byte in sent {
            assert_eq!(arrives(&mut far).await, Some(byte));
        }
    };
    let began = Instant::now();
    tokio::join!(transfer(near, far), transfer(second, second_far));
    assert!(began.elapsed() >= Duration::from_millis(190));
}

#[tokio::test]
async fn a_swallowing_link_breaks_its_connections_when_it_opens_again() {
    let (network, relay, listener, mut near, mut far) = connected().await;
    network.isolate(1, Link::Swallow);
    near.write_u8(1).await.expect("it is open");
    assert!(is_silent(&mut far).await);
    // A new connection is accepted and stays silent, too.
    let mut second = TcpStream::connect(relay).await.expect("it listens");
    let (mut second_far, _) = listener.accept().await.expect("the relay connects");
    second.write_u8(2).await.expect("it is open");
    assert!(is_silent(&mut second_far).await);
    network.heal();
    for socket in [&mut near, &mut far, &mut second, &mut second_far] {
        assert_eq!(arrives(socket).await, None);
    }
}

#[tokio::test]
async fn a_refusing_link_breaks_existing_and_new_connections() {
    let (network, relay, _listener, mut near, mut far) = connected().await;
    network.set(1, 0, Link::Refuse);
    assert_eq!(arrives(&mut near).await, None);
    assert_eq!(arrives(&mut far).await, None);
    if let Ok(mut second) = TcpStream::connect(relay).await {
        assert_eq!(arrives(&mut second).await, None);
    }
}

#[tokio::test]
async fn a_rationed_link_breaks_each_connection_after_its_number_of_bytes() {
    let (network, relay, listener, mut near, mut far) = connected().await;
    near.write_u8(1).await.expect("it is open");
    assert_eq!(arrives(&mut far).await, Some(1));
    network.set(0, 1, Link::Ration(2));
    // The opposite direction has no limit.
    far.write_all(&[5, 5, 5]).await.expect("it is open");
    for _ in 0..3 {
        assert_eq!(arrives(&mut near).await, Some(5));
    }
    near.write_all(&[2, 3, 4]).await.expect("it is open");
    for expected in [Some(2), Some(3), None] {
        assert_eq!(arrives(&mut far).await, expected);
    }
    assert_eq!(arrives(&mut near).await, None);
    let mut second = TcpStream::connect(relay).await.expect("it listens");
    let (mut second_far, _) = listener.accept().await.expect("the relay connects");
    second.write_all(&[6, 7, 8]).await.expect("it is open");
    for expected in [Some(6), Some(7), None] {
        assert_eq!(arrives(&mut second_far).await, expected);
    }
}

#[tokio::test]
async fn a_slow_link_delivers_late_and_in_order() {
    let (network, _, _listener, mut near, mut far) = connected().await;
    network.set(0, 1, Link::Slow(MOMENT));
    let begin = Instant::now();
    near.write_u8(1).await.expect("it is open");
    near.write_u8(2).await.expect("it is open");
    assert_eq!(arrives(&mut far).await, Some(1));
    assert!(begin.elapsed() >= MOMENT);
    assert_eq!(arrives(&mut far).await, Some(2));
}

async fn relayed() -> (Relay, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let target = listener.local_addr().expect("it is bound");
    (Relay::before(target).await, listener)
}

async fn connect(relay: &Relay, listener: &TcpListener) -> (TcpStream, TcpStream) {
    let near = TcpStream::connect(relay.address()).await;
    let (far, _) = listener.accept().await.expect("the relay connects");
    (near.expect("it listens"), far)
}

/// Sends the byte 7 into a trap.
async fn spring(relay: &Relay, trap: Trap, near: &mut TcpStream) {
    relay.arm(trap, |bytes| bytes.starts_with(&[7]));
    near.write_u8(7).await.expect("it is open");
    eventually("the trap", async || relay.has_sprung().then_some(())).await;
}

#[tokio::test]
async fn a_connection_that_lost_bytes_stays_silent_until_further_bytes_break_it() {
    let (relay, listener) = relayed().await;
    let (mut near, mut far) = connect(&relay, &listener).await;
    relay.set_each(Link::Open, Link::Discard);
    far.write_u8(1).await.expect("it is open");
    near.write_u8(2).await.expect("it is open");
    assert_eq!(arrives(&mut far).await, Some(2));
    assert!(is_silent(&mut near).await);
    relay.set(Link::Open);
    assert!(is_silent(&mut near).await);
    far.write_u8(3).await.expect("it is open");
    assert_eq!(arrives(&mut near).await, None);
}

#[tokio::test]
async fn a_trapped_request_is_overtaken_and_arrives_although_its_sender_has_left() {
    let (relay, listener) = relayed().await;
    let (mut near, mut far) = connect(&relay, &listener).await;
    spring(&relay, Trap::Request, &mut near).await;
    drop(near);
    let (mut second, mut second_far) = connect(&relay, &listener).await;
    second.write_u8(8).await.expect("it is open");
    assert!(is_silent(&mut second_far).await);
    relay.stall(false);
    assert_eq!(arrives(&mut second_far).await, Some(8));
    assert!(is_silent(&mut far).await && !relay.is_healthy());
    relay.heal();
    assert_eq!(arrives(&mut far).await, Some(7));
    assert!(is_silent(&mut far).await && relay.is_healthy());
}

#[tokio::test]
async fn a_trapped_response_arrives_when_the_relay_is_healed() {
    let (relay, listener) = relayed().await;
    let (mut near, mut far) = connect(&relay, &listener).await;
    spring(&relay, Trap::Response, &mut near).await;
    assert_eq!(arrives(&mut far).await, Some(7));
    far.write_u8(1).await.expect("it is open");
    relay.stall(false);
    assert!(is_silent(&mut near).await);
    relay.heal();
    assert_eq!(arrives(&mut near).await, Some(1));
}
