//! A trusted certificate proves nothing without its private key, or for another host.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use keystead_tls::{Acceptor, Connector, Handshakes, KeyPair, Settings, Socket};
use tokio_rustls::rustls::crypto::aws_lc_rs::default_provider;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{
    ALL_VERSIONS, ClientConfig, RootCertStore, ServerConfig, SupportedProtocolVersion,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

const WRONG_KEY: &str = "does not belong to the key that signed the handshake";

/// A self-signed certificate, which both sides use and trust.
struct Identity {
    certificate: CertificateDer<'static>,
    key: rcgen::KeyPair,
    settings: Settings,
}

impl Identity {
    fn new(directory: &Path, hosts: &[&str]) -> Identity {
        let hosts = Vec::from_iter(hosts.iter().map(|&it| it.to_owned()));
        let issued = rcgen::generate_simple_self_signed(hosts).expect("a certificate");
        let files = KeyPair {
            certificate: directory.join("own.crt"),
            key: directory.join("own.key"),
        };
        fs::write(&files.certificate, issued.cert.pem()).expect("written");
        fs::write(&files.key, issued.signing_key.serialize_pem()).expect("written");
        Identity {
            certificate: issued.cert.der().clone(),
            key: issued.signing_key,
            settings: Settings {
                trusted_ca: Some(files.certificate.clone()),
                ..Settings::new(files)
            },
        }
    }

    /// Shows the certificate, and signs with `key` even if that is another one.
    fn shown_with(&self, key: &rcgen::KeyPair) -> Arc<SingleCertAndKey> {
        let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
        let key = default_provider().key_provider.load_private_key(key);
        let chain = vec![self.certificate.clone()];
        Arc::new(CertifiedKey::new(chain, key.expect("a key")).into())
    }

    /// Connects to `host`, where a server signs with `key`.
    async fn connect(
        &self,
        host: &str,
        key: &rcgen::KeyPair,
        version: &'static SupportedProtocolVersion,
    ) -> io::Result<()> {
        let config = ServerConfig::builder_with_provider(default_provider().into())
            .with_protocol_versions(&[version])
            .expect("a supported version")
            .with_no_client_auth()
            .with_cert_resolver(self.shown_with(key));
        let (near, far) = tokio::net::UnixStream::pair()?;
        let connector = Connector::new(self.settings.clone())?;
        let server = TlsAcceptor::from(Arc::new(config)).accept(far);
        let (connected, _) = tokio::join!(connector.connect(host, near), server);
        connected.map(drop)
    }

    /// Accepts a client that signs with `key`.
    async fn accept(
        &self,
        key: &rcgen::KeyPair,
        version: &'static SupportedProtocolVersion,
    ) -> io::Result<()> {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone()).expect("a certificate");
        let config = ClientConfig::builder_with_provider(default_provider().into())
            .with_protocol_versions(&[version])
            .expect("a supported version")
            .with_root_certificates(roots)
            .with_client_cert_resolver(self.shown_with(key));
        let (near, far) = tokio::net::UnixStream::pair()?;
        let far = far.into_std()?;
        let acceptor = Acceptor::new(self.settings.clone(), &[])?;
        let handshakes = Handshakes::start(acceptor, "handshakes", 1)?;
        let host = "host".try_into().expect("a name");
        let client = TlsConnector::from(Arc::new(config)).connect(host, near);
        let (accepted, _) = tokio::join!(handshakes.accept(Socket::Unix(far), false), client);
        accepted.map(drop)
    }
}

#[tokio::test]
async fn a_certificate_is_refused_without_its_key_on_both_sides_and_in_every_version() {
    let directory = tempfile::tempdir().expect("a directory");
    let identity = Identity::new(directory.path(), &["host"]);
    let (own, other) = (&identity.key, &rcgen::KeyPair::generate().expect("a key"));
    for &version in ALL_VERSIONS {
        println!("{version:?}");
        let connected = identity.connect("host", own, version).await;
        connected.expect("the server has the key");
        let accepted = identity.accept(own, version).await;
        accepted.expect("the client has the key");

        let connected = identity.connect("host", other, version).await;
        for outcome in [connected, identity.accept(other, version).await] {
            let refusal = outcome.expect_err("the key is another one").to_string();
            assert!(refusal.contains(WRONG_KEY), "{refusal}");
        }
    }
}

#[tokio::test]
async fn a_server_is_accepted_only_for_the_hosts_in_its_certificate() {
    let directory = tempfile::tempdir().expect("a directory");
    let hosts = ["192.0.2.1", "2001:db8::1", "*.example.org"];
    let identity = Identity::new(directory.path(), &hosts);
    for (host, is_valid) in [
        ("192.0.2.1", true),
        ("192.0.2.2", false),
        ("2001:db8::1", true),
        ("2001:db8::2", false),
        ("::ffff:192.0.2.1", true),
        ("::ffff:192.0.2.2", false),
        ("m1.example.org", true),
        ("example.org", false),
        ("a.m1.example.org", false),
    ] {
        // The host is only compared with the certificate. The connection is a pair of sockets.
        match identity.connect(host, &identity.key, ALL_VERSIONS[0]).await {
            Ok(()) => assert!(is_valid, "{host} is accepted"),
            Err(error) => {
                let is_for_host = error.to_string().contains("is not valid for name");
                assert!(is_for_host && !is_valid, "{host}: {error}");
            }
        }
    }
}
