//! Clients that send something else than valid HTTP/2.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream as StdStream};

use super::Port;
use crate::testing::{TIMEOUT, framed};

/// The first bytes of an HTTP/2 client, with empty settings.
const HELLO: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("a test's frame is small");
    let head = [&length.to_be_bytes()[1..], &[kind, flags]].concat();
    [&head[..], &stream.to_be_bytes(), payload].concat()
}

/// Pseudo-random bytes that are the same in every run.
fn noise(seed: u64) -> impl Iterator<Item = u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    std::iter::repeat_with(move || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 32) as u8
    })
}

/// Sends the chunks until the server closes the connection. Panics if it does not.
async fn until_closed(address: SocketAddr, chunks: impl Iterator<Item = Vec<u8>> + Send + 'static) {
    let closed = tokio::task::spawn_blocking(move || {
        let mut socket = StdStream::connect(address).expect("the port listens");
        socket.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        for chunk in chunks {
            if socket.write_all(&chunk).is_err() {
                return true;
            }
        }
        match socket.read_to_end(&mut Vec::new()) {
            Ok(_) => true,
            Err(error) => error.kind() == std::io::ErrorKind::ConnectionReset,
        }
    });
    assert!(
        closed.await.expect("no panic"),
        "the server closes the connection"
    );
}

#[tokio::test]
async fn data_that_is_not_http_ends_only_its_own_connection() {
    let port = Port::open();
    let client = port.client().await;
    let tls = [&b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03"[..], &[7; 506]].concat();
    let chance = (1..30).map(|seed| noise(seed).take(50 * seed as usize).collect());
    for bytes in std::iter::once(tls).chain(chance) {
        until_closed(port.address, std::iter::once(bytes)).await;
    }
    assert_eq!(client.call("/t/Echo", framed(b"x")).await.1, 0);
}

#[tokio::test]
async fn random_frames_do_not_disturb_other_connections() {
    let port = Port::open();
    let client = port.client().await;
    for seed in 1..300 {
        let mut bytes = noise(seed);
        let mut next = || bytes.next().unwrap_or_default();
        let mut sent = HELLO.to_vec();
        for _ in 0..20 {
            let (kind, flags, stream, length) = (next() % 12, next(), next() % 9, next());
            let payload: Vec<u8> = (0..length).map(|_| next()).collect();
            sent.extend(frame(kind, flags, stream.into(), &payload));
        }
        let mut socket = StdStream::connect(port.address).expect("the port listens");
        // This fails once the server has closed the connection.
        let _ = socket.write_all(&sent);
    }
    assert_eq!(client.call("/t/Echo", framed(b"x")).await.1, 0);
}

#[tokio::test]
async fn endless_headers_end_the_connection() {
    let port = Port::open();
    let client = port.client().await;
    let start = [HELLO, &frame(1, 0, 1, b"\x83\x86")].concat();
    // A header field of 100 bytes, repeated far beyond the limit of a header list.
    let field = [&b"\0\x01a\x60"[..], &[b'b'; 96]].concat();
    let more = std::iter::repeat_n(frame(9, 0, 1, &field.repeat(100)), 5000);
    until_closed(port.address, std::iter::once(start).chain(more)).await;
    assert_eq!(client.call("/t/Echo", framed(b"x")).await.1, 0);
}
