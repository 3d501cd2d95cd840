//! The client side of TLS: handshakes with servers.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::spawn_blocking;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};

use crate::client_stream::ClientStream;
use crate::crl::{self, Revoked};
use crate::files;
use crate::files::{KeyPair, PemInput};
use crate::fork_gate::{poll_without_fork, without_fork};
use crate::protocol::Protocols;
use crate::reload::{Reload, ReloadStatus};
use crate::roots::{self, Roots};
use crate::settings::{Allowed, Settings, unusable};
use crate::validity::Validity;
use crate::verifier::Verifier;

/// The settings for outgoing connections.
#[derive(Clone, Debug)]
pub struct ConnectorSettings {
    /// Which servers are trusted.
    pub trust: Trust,
    /// Restricts the trusted servers by the names in their certificates.
    pub allowed: Allowed,
    /// The file with the revoked certificates.
    pub revocation_list: Option<PathBuf>,
    /// The certificate to send if the server requests one.
    pub identity: Option<KeyPair>,
    /// The host name that the server's certificate must contain. None means the host of the URL.
    pub server_name: Option<String>,
    /// The TLS versions and cipher suites.
    pub protocols: Protocols,
    /// The application protocols to offer, such as `h2`.
    pub alpn: Vec<String>,
}

/// Which servers are trusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Servers with a certificate from one of the system's CA certificates.
    System,
    /// Servers whose certificate is in this PEM file or was issued by an authority in it.
    File(PathBuf),
    /// All servers. Certificates are not verified.
    AnyServer,
}

impl From<Settings> for ConnectorSettings {
    /// Creates the settings for connections to other members.
    fn from(settings: Settings) -> Self {
        let verifies = settings.verifies_clients();
        Self {
            // A member that is dialled may ask to be served on that connection.
            revocation_list: settings.revocation_list.filter(|_| verifies),
            trust: match settings.trusted_ca {
                _ if settings.trusts_any_server => Trust::AnyServer,
                Some(path) => Trust::File(path),
                None => Trust::System,
            },
            allowed: settings.allowed,
            identity: settings.dialling_identity.or(Some(settings.identity)),
            server_name: settings.server_name,
            protocols: settings.protocols,
            alpn: Vec::new(),
        }
    }
}

/// Performs handshakes with the current certificates.
pub struct Connector(Arc<Shared>);

struct Shared {
    settings: ConnectorSettings,
    identity: Option<Reload<CertifiedKey>>,
    /// None if all servers are trusted.
    roots: Option<Reload<Roots>>,
    revoked: Option<Reload<Revoked>>,
}

impl Connector {
    /// Reads the certificate files. They are read again when they change.
    ///
    /// # Errors
    /// A file cannot be read or used, or the key does not belong to the certificate.
    pub fn new(settings: impl Into<ConnectorSettings>) -> io::Result<Self> {
        Self::with_pem(settings.into(), None, None)
    }

    /// Like [`Connector::new`], with PEM text in the place of the trusted certificates, or of the
    /// certificate and its key.
    ///
    /// # Errors
    /// See [`Connector::new`].
    pub fn with_pem(
        settings: ConnectorSettings,
        ca: Option<Vec<u8>>,
        identity: Option<(Vec<u8>, Vec<u8>)>,
    ) -> io::Result<Self> {
        without_fork(|| Self::load(settings, ca, identity))
    }

    fn load(
        settings: ConnectorSettings,
        ca: Option<Vec<u8>>,
        identity: Option<(Vec<u8>, Vec<u8>)>,
    ) -> io::Result<Self> {
        let shared = Shared {
            roots: match (&settings.trust, ca) {
                (Trust::AnyServer, _) => None,
                (_, Some(ca)) => Some(Reload::new(Vec::new(), move || {
                    roots::parse(PemInput::memory("the CA in memory", &ca))
                })?),
                (Trust::System, None) => Some(roots::follow(None)?),
                (Trust::File(path), None) => Some(roots::follow(Some(path.clone()))?),
            },
            revoked: settings
                .revocation_list
                .clone()
                .map(crl::follow)
                .transpose()?,
            identity: match identity {
                Some((certificate, key)) => Some(Reload::new(Vec::new(), move || {
                    let certificate = PemInput::memory("the certificate in memory", &certificate);
                    files::certified_key(certificate, PemInput::memory("the key in memory", &key))
                })?),
                None => settings.identity.clone().map(files::key_pair).transpose()?,
            },
            settings,
        };
        // Refuse unusable protocols now, not at the first handshake.
        shared.configure()?;
        Ok(Self(Arc::new(shared)))
    }

    /// The certificates that the next handshake sends or trusts, except for the system's CA
    /// certificates.
    pub fn certificates(&self) -> Vec<Validity> {
        let shared = &self.0;
        let mut all = Vec::new();
        if let (Some(files), Some(identity)) = (&shared.settings.identity, &shared.identity) {
            all.extend(Validity::of_identity(files, identity));
        }
        if let (Trust::File(file), Some(roots)) = (&shared.settings.trust, &shared.roots) {
            all.extend(Validity::of_roots(file, roots));
        }
        all
    }

    /// The validity of this side's own certificate in the next handshake. It reads changed files.
    pub fn own_validity(&self) -> Option<Validity> {
        let identity = self.0.identity.as_ref()?;
        let files = self.0.settings.identity.clone().unwrap_or_default();
        let chain = without_fork(|| Validity::of_identity(&files, identity));
        chain.into_iter().next()
    }

    /// Reads changed files, and reports for each file whether that has failed.
    pub fn reloads(&self) -> Vec<ReloadStatus> {
        let identity = self.0.identity.as_ref().and_then(Reload::status);
        let roots = self.0.roots.as_ref().and_then(Reload::status);
        let revoked = self.0.revoked.as_ref().and_then(Reload::status);
        [identity, roots, revoked].into_iter().flatten().collect()
    }

    /// Performs the handshake with the server at `host`.
    ///
    /// # Errors
    /// The server's certificate is not valid for this host, or the server refused this side's
    /// certificate.
    pub async fn connect<S>(&self, host: &str, socket: S) -> io::Result<ClientStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let host = self.0.settings.server_name.as_deref().unwrap_or(host);
        let host = host.trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(host).map_err(io::Error::other)?;
        let shared = self.0.clone();
        let (config, verifier) =
            spawn_blocking(move || without_fork(|| shared.configure())).await??;

        // `connect` already generates the key shares.
        let handshake = without_fork(|| Box::pin(TlsConnector::from(config).connect(name, socket)));
        let stream = poll_without_fork(handshake).await;
        stream
            .map(ClientStream)
            .map_err(|error| verifier.explain(error))
    }
}

impl Shared {
    /// Prepares one handshake with the current files.
    fn configure(&self) -> io::Result<(Arc<ClientConfig>, Arc<Verifier>)> {
        let settings = &self.settings;
        let provider = settings.protocols.provider();
        let roots = self.roots.as_ref().map(Reload::get);
        let verifier = Verifier::new(
            roots,
            self.revoked.as_ref().map(Reload::get),
            None,
            settings.allowed.clone(),
            provider.signature_verification_algorithms,
        );
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&settings.protocols.versions())
            .map_err(unusable)?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone());
        let mut config = match &self.identity {
            None => builder.with_no_client_auth(),
            Some(identity) => {
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity.get())))
            }
        };
        let alpn = settings.alpn.iter().map(|name| name.as_bytes().to_vec());
        config.alpn_protocols = alpn.collect();
        // A resumed session would skip the check of a certificate that has changed.
        config.resumption = Resumption::disabled();
        Ok((Arc::new(config), verifier))
    }
}
