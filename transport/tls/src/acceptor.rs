//! The server side of TLS: handshakes with clients, or with members that connect to this one.

use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ServerConfig, ServerConnection};

use crate::crl::{self, Revoked};
use crate::holder::Holder;
use crate::reload::{Reload, ReloadStatus};
use crate::revocation::Revocations;
use crate::roots::{self, Roots};
use crate::settings::{Settings, unusable};
use crate::validity::Validity;
use crate::verifier::Verifier;
use crate::x509::Certificate;
use crate::{files, peer_address};

/// An encrypted connection that a client opened.
pub type ServerStream<S> = tokio_rustls::server::TlsStream<S>;

/// Performs handshakes with the current certificates.
pub struct Acceptor {
    settings: Settings,
    provider: Arc<CryptoProvider>,
    alpn: Vec<Vec<u8>>,
    // Each is read by itself, so that an unusable file does not hold back changes of the others.
    identity: Reload<CertifiedKey>,
    /// None if clients need no certificate.
    roots: Option<Reload<Roots>>,
    revoked: Option<Reload<Revoked>>,
    revocations: Option<Revocations>,
    address_check: peer_address::AddressCheck,
}

/// The identity of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientIdentity {
    /// The common name in the client's verified certificate, empty if it has none. None if the
    /// client need not have a certificate.
    pub common_name: Option<Arc<str>>,
    /// None unless that certificate comes from a CA of `keystead init`.
    pub holder: Option<Arc<Holder>>,
}

/// An encrypted connection without its socket. It can move to another runtime.
pub struct Session {
    config: Arc<ServerConfig>,
    connection: ServerConnection,
    pub(crate) client: ClientIdentity,
    pub(crate) client_validity: Option<Validity>,
}

impl Acceptor {
    /// Reads the certificate files. They are read again when they change.
    ///
    /// # Errors
    /// A file cannot be read or used, or the key does not belong to the certificate.
    pub fn new(settings: Settings, protocols: &[&str]) -> io::Result<Self> {
        let verifies = settings.verifies_clients();
        let list = settings.revocation_list.clone().filter(|_| verifies);
        let acceptor = Self {
            provider: settings.protocols.provider(),
            alpn: protocols
                .iter()
                .map(|name| name.as_bytes().to_vec())
                .collect(),
            roots: verifies
                .then(|| roots::follow(settings.trusted_ca.clone()))
                .transpose()?,
            revoked: list.map(crl::follow).transpose()?,
            revocations: None,
            address_check: peer_address::AddressCheck::default(),
            identity: files::key_pair(settings.identity.clone())?,
            settings,
        };
        // Refuse unusable protocols now, not at the first handshake.
        acceptor.configure()?;
        Ok(acceptor)
    }

    /// Also rejects the certificates that the cluster has revoked.
    #[must_use]
    pub fn rejecting(self, revocations: Revocations) -> Self {
        Self {
            revocations: Some(revocations),
            ..self
        }
    }

    /// The certificates that the next handshake sends or trusts, except for the system's CA
    /// certificates.
    pub fn certificates(&self) -> Vec<Validity> {
        let mut all = Validity::of_identity(&self.settings.identity, &self.identity);
        if let (Some(file), Some(roots)) = (&self.settings.trusted_ca, &self.roots) {
            all.extend(Validity::of_roots(file, roots));
        }
        all
    }

    /// Reads changed files, and reports for each file whether that has failed.
    pub fn reloads(&self) -> Vec<ReloadStatus> {
        let identity = self.identity.status();
        let roots = self.roots.as_ref().and_then(Reload::status);
        let revoked = self.revoked.as_ref().and_then(Reload::status);
        [identity, roots, revoked].into_iter().flatten().collect()
    }

    /// Performs the handshake with a client. `address` is None for a Unix socket.
    pub(crate) async fn accept<S>(
        &self,
        socket: S,
        address: Option<IpAddr>,
    ) -> io::Result<(S, Session)>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (config, verifier) = self.configure()?;
        let stream = TlsAcceptor::from(config.clone()).accept(socket).await;
        let stream = stream.map_err(|error| verifier.explain(error))?;
        let (socket, connection) = stream.into_inner();
        let certificates = connection.peer_certificates();
        let mut client = ClientIdentity::default();
        let mut client_validity = None;
        if let Some(certificate) = certificates.and_then(<[_]>::first) {
            let certificate = Certificate::parse(certificate).map_err(unusable)?;
            if let Some(address) = address.filter(|_| self.settings.checks_address) {
                self.address_check
                    .check(&certificate, address.to_canonical())
                    .await?;
            }
            client_validity = Some(Validity::of(Path::new(""), &certificate));
            client.holder = Holder::of(&certificate).map(Arc::new);
            client.common_name = Some(certificate.subject.common_name.into());
        }
        let session = Session {
            config,
            connection,
            client,
            client_validity,
        };
        Ok((socket, session))
    }

    /// Prepares one handshake with the current files.
    fn configure(&self) -> io::Result<(Arc<ServerConfig>, Arc<Verifier>)> {
        let verifier = Verifier::new(
            self.roots.as_ref().map(Reload::get),
            self.revoked.as_ref().map(Reload::get),
            self.revocations.clone(),
            self.settings.allowed.clone(),
            self.provider.signature_verification_algorithms,
        );
        let builder = ServerConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&self.settings.protocols.versions())
            .map_err(unusable)?;
        let builder = match self.roots {
            Some(_) => builder.with_client_cert_verifier(verifier.clone()),
            None => builder.with_no_client_auth(),
        };
        let identity = SingleCertAndKey::from(self.identity.get());
        let mut config = builder.with_cert_resolver(Arc::new(identity));
        config.alpn_protocols.clone_from(&self.alpn);
        // A resumed session would skip the check against a newer revocation list.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok((Arc::new(config), verifier))
    }
}

impl Session {
    pub(crate) async fn into_stream<S>(self, socket: S) -> io::Result<ServerStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        // tokio-rustls creates streams only in `accept`. The handshake of this connection is
        // complete, so `accept` only wraps it.
        let restore = |new: &mut ServerConnection| *new = self.connection;
        TlsAcceptor::from(self.config)
            .accept_with(socket, restore)
            .await
    }
}
