//! The log says in words why a handshake failed, and a client that leaves or stalls costs the
//! others nothing.

use keystead_tests::{Kind, eventually};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::rustls::crypto::aws_lc_rs::{cipher_suite, default_provider};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, SupportedCipherSuite};

use super::{Secured, TIMEOUT, start};

/// The first message of a client that has only this cipher suite, and the TLS version of the suite.
fn client_hello(suite: SupportedCipherSuite) -> Vec<u8> {
    let mut provider = default_provider();
    provider.cipher_suites = vec![suite];
    let config = ClientConfig::builder_with_provider(provider.into())
        .with_protocol_versions(&[suite.version()])
        .expect("the suite fits its version")
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let name = "localhost".try_into().expect("a name");
    let mut client = ClientConnection::new(config.into(), name).expect("a client");
    let mut hello = Vec::new();
    client.write_tls(&mut hello).expect("memory has room");
    hello
}

#[tokio::test]
async fn failed_handshakes_are_logged_in_words() {
    let secured = Secured::new();
    let mut flags = secured.flags();
    flags.extend([
        "--tls-max-version=TLS1.2",
        "--cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    ]);
    let server = start(Kind::Keystead, &flags, &secured.authority.ca, None).await;
    let server = server.expect("only etcd may be missing");
    for (sent, cause) in [
        (
            b"GET /health HTTP/1.1\r\n\r\n".to_vec(),
            "the other side speaks plain text",
        ),
        (
            client_hello(cipher_suite::TLS13_AES_128_GCM_SHA256),
            "the other side has no TLS version in common",
        ),
        (
            client_hello(cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384),
            "the other side offers no cipher suite that this side allows",
        ),
        // A fatal alert with the number of `internal_error`.
        (
            b"\x15\x03\x03\x00\x02\x02\x50".to_vec(),
            "the other side closed the TLS connection with an alert: internal error",
        ),
    ] {
        let mut socket = TcpStream::connect(server.address())
            .await
            .expect("a connection");
        socket.write_all(&sent).await.expect("the socket has room");
        eventually(cause, async || server.log().contains(cause).then_some(())).await;
    }
}

#[tokio::test]
async fn only_clients_that_are_still_there_get_a_handshake() {
    let secured = Secured::new();
    let server = start(
        Kind::Keystead,
        &secured.flags(),
        &secured.authority.ca,
        None,
    )
    .await;
    let mut server = server.expect("only etcd may be missing");
    let hello = client_hello(cipher_suite::TLS13_AES_128_GCM_SHA256);
    server.pause();
    let mut clients = Vec::new();
    // Those that stay are more than the turns, and never complete their handshakes.
    for has_left in [true, false].repeat(50) {
        let socket = TcpStream::connect(server.address()).await;
        let mut socket = socket.expect("the backlog has room");
        socket.write_all(&hello).await.expect("the socket has room");
        if has_left {
            socket.shutdown().await.expect("it is connected");
        }
        clients.push((socket, has_left));
    }
    server.resume();
    for (socket, has_left) in &mut clients {
        let response = timeout(TIMEOUT, socket.read_u8()).await;
        assert_eq!(response.expect("it has a turn").is_err(), *has_left);
    }
}
