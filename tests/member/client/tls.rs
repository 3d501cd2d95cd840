//! The client with TLS and certificates on both sides: with etcd, and with Keystead behind a TLS proxy whose
//! certificates the test can replace while the client runs. `crate::tls` tests the TLS of Keystead itself.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, Identity, Kind, Outcome, Tls};
use keystead_tests::{Kind as Program, Server, eventually};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use tempfile::TempDir;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};

/// A certificate authority.
struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
    der: Vec<u8>,
}

impl Authority {
    fn new(name: &str) -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("a certificate");
        Authority {
            pem: certificate.pem(),
            der: certificate.der().to_vec(),
            issuer: Issuer::new(params, key),
        }
    }

    /// Issues a certificate for 127.0.0.1.
    fn issue(&self) -> (rcgen::Certificate, KeyPair) {
        let params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).expect("a name");
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate");
        (certificate, key)
    }

    /// Issues a certificate for 127.0.0.1 and writes it and its key to files.
    fn write(&self, directory: &Path, name: &str) -> Identity {
        let (certificate, key) = self.issue();
        let file = |ending: &str, text: String| {
            let path = directory.join(format!("{name}.{ending}"));
            fs::write(&path, text).expect("it can be written");
            path
        };
        Identity {
            certificate: file("crt", certificate.pem()),
            key: file("key", key.serialize_pem()),
        }
    }

    /// The TLS settings of a server with a certificate of this authority. It requires one of the same authority from
    /// clients.
    fn acceptor(&self) -> TlsAcceptor {
        let (certificate, key) = self.issue();
        let mut roots = RootCertStore::empty();
        roots
            .add(self.der.clone().into())
            .expect("it is a certificate");
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider.clone());
        let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .with_client_cert_verifier(verifier.build().expect("there is a root certificate"))
            .with_single_cert(vec![certificate.der().clone()], key)
            .expect("the key belongs to the certificate");
        config.alpn_protocols = vec![b"h2".to_vec()];
        TlsAcceptor::from(Arc::new(config))
    }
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

fn client(address: SocketAddr, ca: &Path, identity: Option<&Identity>) -> Client {
    Client::lazy(ConnectOptions {
        tls: Tls {
            ca: Some(ca.to_owned()),
            identity: identity.cloned(),
            ..Tls::default()
        },
        ..ConnectOptions::new([format!("https://{address}")])
    })
    .expect("an address is an endpoint")
}

fn directory(authority: &Authority) -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let ca = directory.path().join("ca.crt");
    fs::write(&ca, &authority.pem).expect("it can be written");
    (directory, ca)
}

/// Checks that a put is refused with an error that contains `reason`. Its deadline is short, because the client keeps
/// trying. So on a busy machine it may pass before the first handshake has ended.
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

/// Checks that `address` serves a client only if both sides have and trust certificates of `authority`.
async fn assert_requires_trusted_certificates(address: SocketAddr, authority: &Authority) {
    let (directory, ca) = directory(authority);
    let identity = authority.write(directory.path(), "client");
    let trusted = client(address, &ca, Some(&identity));
    let first_call = trusted.with_deadline(Duration::from_secs(60));
    first_call
        .put("k", "v")
        .await
        .expect("both sides trust each other");
    refused(&client(address, &ca, None), "requires a certificate").await;
    let other_authority = Authority::new("other");
    let untrusted = other_authority.write(directory.path(), "untrusted");
    refused(&client(address, &ca, Some(&untrusted)), "does not trust").await;
    let other = directory.path().join("other.crt");
    fs::write(&other, &other_authority.pem).expect("it can be written");
    refused(&client(address, &other, Some(&identity)), "UnknownIssuer").await;
    let missing = "/nowhere/ca.crt";
    refused(&client(address, Path::new(missing), None), missing).await;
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
    let authority = Authority::new("authority");
    let proxy = TlsProxy::before(server.address(), authority.acceptor()).await;
    assert_requires_trusted_certificates(proxy.address, &authority).await;
}

#[tokio::test]
async fn certificates_may_come_from_memory() {
    let server = Server::keystead().await;
    let ca = Authority::new("authority");
    let proxy = TlsProxy::before(server.address(), ca.acceptor()).await;
    let (endpoint, (certificate, key)) = (format!("https://{}", proxy.address), ca.issue());
    let builder = |ca: &str, key: &KeyPair| {
        Client::builder(ConnectOptions::new([&endpoint]))
            .ca_pem(ca)
            .identity_pem(certificate.pem(), key.serialize_pem())
    };
    let client = builder(&ca.pem, &key).lazy().expect("they are valid");
    let derived = client
        .at(&endpoint)
        .expect("it is valid")
        .with_deadline(super::TIMEOUT);
    derived
        .put("k", "v")
        .await
        .expect("both sides trust each other");
    let distrusting = builder(&Authority::new("other").pem, &key).lazy();
    refused(&distrusting.expect("they are valid"), "UnknownIssuer").await;
    for invalid in [builder("text", &key), builder(&ca.pem, &ca.issue().1)] {
        let error = invalid.lazy().expect_err("it is refused at once");
        assert_eq!(error.kind, Kind::InvalidArgument);
        assert!(error.message.contains("in memory"), "{error}");
    }
}

#[tokio::test]
async fn an_untrusted_server_is_accepted_only_with_dangerously_skip_verify() {
    let server = Server::keystead().await;
    let other_authority = Authority::new("other");
    let (directory, _) = directory(&Authority::new("authority"));
    let identity = other_authority.write(directory.path(), "client");
    let proxy = TlsProxy::before(server.address(), other_authority.acceptor()).await;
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
async fn etcd_accepts_only_clients_with_a_trusted_certificate() {
    let authority = Authority::new("authority");
    let (directory, ca) = directory(&authority);
    let identity = authority.write(directory.path(), "server");
    let path = |path: &Path| path.display().to_string();
    let Some(mut server) = Server::prepare(
        Program::Etcd,
        &[
            "--client-cert-auth",
            "--trusted-ca-file",
            &path(&ca),
            "--cert-file",
            &path(&identity.certificate),
            "--key-file",
            &path(&identity.key),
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
    let (first, second) = (Authority::new("first"), Authority::new("second"));
    let proxy = TlsProxy::before(server.address(), first.acceptor()).await;
    let (directory, ca) = directory(&first);
    let identity = first.write(directory.path(), "client");
    let client = client(proxy.address, &ca, Some(&identity));
    let client = client.with_deadline(Duration::from_secs(60));
    client
        .put("k", "1")
        .await
        .expect("both sides trust each other");
    proxy.acceptor.send_replace(second.acceptor());
    // Wait until the proxy has closed the old connection.
    let short = client.with_deadline(Duration::from_millis(1500));
    while short.get("k").await.is_ok() {}
    refused(&client, "UnknownIssuer").await;
    fs::write(&ca, &second.pem).expect("it can be written");
    second.write(directory.path(), "client");
    client
        .put("k", "2")
        .await
        .expect("the client reads the new files");
    // If a file is incomplete because it is being replaced, the client uses the last valid one.
    fs::write(&ca, "-----BEGIN CERT").expect("it can be written");
    let before = proxy.accepted.load(Relaxed);
    proxy.acceptor.send_replace(second.acceptor());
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
