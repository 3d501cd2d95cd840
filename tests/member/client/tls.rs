//! The client with TLS and certificates on both sides: with etcd, and with Keystead behind a TLS
//! proxy whose certificates the test can replace while the client runs. `crate::tls` tests the TLS
//! of Keystead itself.

use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, Identity, Kind, Outcome, Tls};
use keystead_tests::{Authority, Kind as Program, Server, eventually};
use tempfile::TempDir;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

/// CAs with these names, and the directory of their files.
fn authorities<const N: usize>(names: [&str; N]) -> (TempDir, [Authority; N]) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let authorities = names.map(|name| Authority::new(directory.path(), name));
    (directory, authorities)
}

fn issue(authority: &Authority, name: &str) -> Identity {
    let issued = authority.issue(name);
    Identity {
        certificate: issued.certificate.into(),
        key: issued.key.into(),
    }
}

/// The TLS settings of a server with a certificate of this CA. It requires one of the same CA from
/// clients.
///
/// It accepts only P-384, for which the client sends no key share at first.
fn acceptor(authority: &Authority) -> TlsAcceptor {
    let issued = authority.issue("proxy");
    let read = |path| CertificateDer::from_pem_file(path).expect("a certificate");
    let mut roots = RootCertStore::empty();
    roots.add(read(&authority.ca)).expect("it is a CA");
    let mut provider = aws_lc_rs::default_provider();
    provider.kx_groups = vec![aws_lc_rs::kx_group::SECP384R1];
    let provider = Arc::new(provider);
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
    let key = PrivateKeyDer::from_pem_file(&issued.key).expect("a key");
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the provider supports the default versions")
        .with_client_cert_verifier(verifier.build().expect("there is a root certificate"))
        .with_single_cert(vec![read(&issued.certificate)], key)
        .expect("the key belongs to the certificate");
    config.alpn_protocols = vec![b"h2".to_vec()];
    TlsAcceptor::from(Arc::new(config))
}

/// A proxy that terminates TLS in front of a member.
struct TlsProxy {
    address: SocketAddr,
    acceptor: watch::Sender<TlsAcceptor>,
    accepted: Arc<AtomicUsize>,
    accepting: AbortHandle,
}

impl TlsProxy {
    async fn before(target: SocketAddr, acceptor: TlsAcceptor) -> TlsProxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound");
        let (sender, mut acceptors) = watch::channel(acceptor);
        let accepted = Arc::new(AtomicUsize::new(0));
        let counter = accepted.clone();
        let accepting = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                let acceptor = acceptors.borrow_and_update().clone();
                tokio::select! {
                    Ok((socket, _)) = listener.accept() => {
                        let counter = counter.clone();
                        connections.spawn(async move {
                            let Ok(mut from_client) = acceptor.accept(socket).await else { return };
                            counter.fetch_add(1, Relaxed);
                            let Ok(mut to_member) = TcpStream::connect(target).await else { return };
                            let _ = copy_bidirectional(&mut from_client, &mut to_member).await;
                        });
                    }
                    // Connections with the old certificates are closed.
                    Ok(()) = acceptors.changed() => connections.shutdown().await,
                }
            }
        });
        TlsProxy {
            address,
            acceptor: sender,
            accepted,
            accepting: accepting.abort_handle(),
        }
    }
}

impl Drop for TlsProxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

fn client(address: SocketAddr, ca: &str, identity: Option<&Identity>) -> Client {
    Client::lazy(ConnectOptions {
        tls: Tls {
            ca: Some(ca.into()),
            identity: identity.cloned(),
            ..Tls::default()
        },
        ..ConnectOptions::new([format!("https://{address}")])
    })
    .expect("an address is an endpoint")
}

/// Checks that a put is refused with an error that contains `reason`. Its deadline is short,
/// because the client keeps trying. So on a busy machine it may pass before the first handshake has
/// ended.
async fn refused(client: &Client, reason: &str) {
    let short = client.with_deadline(Duration::from_millis(1500));
    eventually(reason, async || {
        let error = short.put("k", "never").await.expect_err("it is refused");
        println!("{error}");
        assert_eq!(error.outcome, Outcome::NotApplied);
        (error.kind == Kind::Unavailable && error.message.contains(reason)).then_some(())
    })
    .await;
}

/// Checks that `address` serves a client only if both sides have and trust certificates of
/// `authority`.
async fn assert_requires_trusted_certificates(address: SocketAddr, authority: &Authority) {
    let ca = authority.ca.clone();
    let identity = issue(authority, "client");
    let trusted = client(address, &ca, Some(&identity));
    let first_call = trusted.with_deadline(Duration::from_secs(60));
    first_call
        .put("k", "v")
        .await
        .expect("both sides trust each other");
    refused(&client(address, &ca, None), "requires a certificate").await;
    let (_directory, [other_authority]) = authorities(["other"]);
    let untrusted = issue(&other_authority, "untrusted");
    refused(&client(address, &ca, Some(&untrusted)), "does not trust").await;
    refused(
        &client(address, &other_authority.ca, Some(&identity)),
        "UnknownIssuer",
    )
    .await;
    let missing = "/nowhere/ca.crt";
    refused(&client(address, missing, None), missing).await;
    let now = trusted
        .get("k")
        .await
        .expect("both sides trust each other")
        .expect("it exists");
    assert_eq!(now.version, 1);
}

#[tokio::test]
async fn a_tls_proxy_accepts_only_clients_with_a_trusted_certificate() {
    let server = Server::keystead().await;
    let (_directory, [authority]) = authorities(["authority"]);
    let proxy = TlsProxy::before(server.address(), acceptor(&authority)).await;
    assert_requires_trusted_certificates(proxy.address, &authority).await;
}

#[tokio::test]
async fn certificates_may_come_from_memory() {
    let server = Server::keystead().await;
    let (_directory, [ours, other]) = authorities(["authority", "other"]);
    let proxy = TlsProxy::before(server.address(), acceptor(&ours)).await;
    let (endpoint, issued) = (format!("https://{}", proxy.address), ours.issue("client"));
    let read = |path: &str| fs::read_to_string(path).expect("it exists");
    let (ca, key) = (read(&ours.ca), read(&issued.key));
    let builder = |ca: &str, key: &str| {
        Client::builder(ConnectOptions::new([&endpoint]))
            .ca_pem(ca)
            .identity_pem(read(&issued.certificate), key)
    };
    let client = builder(&ca, &key).lazy().expect("they are valid");
    let derived = client
        .at(&endpoint)
        .expect("it is valid")
        .with_deadline(super::TIMEOUT);
    derived
        .put("k", "v")
        .await
        .expect("both sides trust each other");
    let distrusting = builder(&read(&other.ca), &key).lazy();
    refused(&distrusting.expect("they are valid"), "UnknownIssuer").await;
    let wrong_key = read(&ours.issue("another").key);
    for invalid in [builder("text", &key), builder(&ca, &wrong_key)] {
        let error = invalid.lazy().expect_err("it is refused at once");
        assert_eq!(error.kind, Kind::InvalidArgument);
        assert!(error.message.contains("in memory"), "{error}");
    }
}

#[tokio::test]
async fn an_untrusted_server_is_accepted_only_with_dangerously_skip_verify() {
    let server = Server::keystead().await;
    let (_directory, [other_authority]) = authorities(["other"]);
    let identity = issue(&other_authority, "client");
    let proxy = TlsProxy::before(server.address(), acceptor(&other_authority)).await;
    let with = |dangerously_skip_verify| {
        Client::lazy(ConnectOptions {
            tls: Tls {
                identity: Some(identity.clone()),
                dangerously_skip_verify,
                ..Tls::default()
            },
            ..ConnectOptions::new([format!("https://{}", proxy.address)])
        })
        .expect("an address is an endpoint")
    };
    refused(&with(false), "UnknownIssuer").await;
    let unchecked = with(true).with_deadline(Duration::from_secs(60));
    unchecked
        .put("k", "v")
        .await
        .expect("every certificate is accepted");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcd_accepts_only_clients_with_a_trusted_certificate() {
    let (_directory, [authority]) = authorities(["authority"]);
    let issued = authority.issue("server");
    let Some(mut server) = Server::prepare(
        Program::Etcd,
        &[
            "--client-cert-auth",
            "--trusted-ca-file",
            &authority.ca,
            "--cert-file",
            &issued.certificate,
            "--key-file",
            &issued.key,
        ],
        &[],
    ) else {
        return;
    };
    server.listen_encrypted();
    server.launch();
    assert_requires_trusted_certificates(server.address(), &authority).await;
}

#[tokio::test]
async fn the_client_reads_replaced_certificates_while_it_runs() {
    let server = Server::keystead().await;
    let (_directory, [first, second]) = authorities(["first", "second"]);
    let proxy = TlsProxy::before(server.address(), acceptor(&first)).await;
    let ca = first.ca.clone();
    let identity = issue(&first, "client");
    let client = client(proxy.address, &ca, Some(&identity));
    let client = client.with_deadline(Duration::from_secs(60));
    client
        .put("k", "1")
        .await
        .expect("both sides trust each other");
    proxy.acceptor.send_replace(acceptor(&second));
    // Wait until the proxy has closed the old connection.
    let short = client.with_deadline(Duration::from_millis(1500));
    while short.get("k").await.is_ok() {}
    refused(&client, "UnknownIssuer").await;
    fs::copy(&second.ca, &ca).expect("it can be written");
    issue(&second, "client");
    client
        .put("k", "2")
        .await
        .expect("the client reads the new files");
    // If a file is incomplete because it is being replaced, the client uses the last valid one.
    fs::write(&ca, "-----BEGIN CERT").expect("it can be written");
    let before = proxy.accepted.load(Relaxed);
    proxy.acceptor.send_replace(acceptor(&second));
    while proxy.accepted.load(Relaxed) == before {
        client
            .get("k")
            .await
            .expect("the client uses the last valid files");
    }
    client
        .put("k", "3")
        .await
        .expect("the client uses the last valid files");
}
