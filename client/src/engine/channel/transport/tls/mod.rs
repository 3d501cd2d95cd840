//! TLS: the trusted certificate authorities and the client's own certificate. Certificates can be
//! replaced while the client runs: the client checks the files for every new connection and reads
//! them again after a change. If they cannot be read or do not match, the last valid ones are used.

mod certificate_expiry;

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

pub(super) use keystead_tls::Validity;
use keystead_tls::{Allowed, ClientStream, Connector, ConnectorSettings, KeyPair, Trust};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use self::certificate_expiry::{ExpiryWarning, left_secs};
use crate::config::inherited::Inherited;
use crate::config::options::Tls;
use crate::config::settings::Extras;
use crate::types::error::{Error, Result};
use crate::types::mutex::Mutex;

/// Between two looks at the client certificate. It shrinks as that nears its expiry, and otherwise
/// spreads the handshakes of many clients.
const CHECK_SECS: RangeInclusive<u64> = 1..=60;

/// Wraps sockets in TLS.
pub(crate) struct Encryption {
    settings: ConnectorSettings,
    /// `None` until the files were read without an error for the first time.
    connector: Mutex<Option<Arc<Connector>>>,
    inherited: Inherited<Arc<Connector>>,
    expiry: ExpiryWarning,
}

impl Encryption {
    /// # Errors
    /// `InvalidArgument`: PEM text is not valid. Unlike a file, it cannot be corrected later.
    pub(crate) fn new(options: Tls, extras: &Extras, alpn: &'static str) -> Result<Encryption> {
        let has_files = options.ca.is_some() || options.identity.is_some();
        let settings = connector_settings(options, alpn);
        let (pem, inherited) = (&extras.pem, extras.connector.clone());
        let connector = if !pem.is_empty() {
            let read = Connector::with_pem(settings.clone(), pem.ca.clone(), pem.identity.clone());
            Some(Arc::new(read.map_err(|it| Error::invalid(it.to_string()))?))
        } else if has_files {
            // A daemon may drop its privileges before it first reaches a member. If this fails,
            // each handshake tries again and reports the error.
            inherit_or_read(&inherited, settings.clone()).ok()
        } else {
            None
        };
        Ok(Encryption {
            settings,
            connector: Mutex::new(connector),
            inherited,
            expiry: ExpiryWarning::default(),
        })
    }

    /// Performs the TLS handshake with the server at `host` and verifies its certificate. Also
    /// returns the client certificate.
    ///
    /// # Errors
    /// The server's certificate is not trusted, the server rejects the client, or no valid TLS
    /// files have been read yet.
    pub(crate) async fn wrap<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        host: &str,
        socket: S,
    ) -> io::Result<(ClientStream<S>, Option<Validity>)> {
        let (connector, certificate) = (self.connector().await?, self.certificate().await);
        let wrapped = connector.connect(host, socket).await;
        Ok((wrapped.map_err(not_encrypted)?, certificate))
    }

    /// Waits until the next handshake would have another client certificate.
    pub(crate) async fn certificate_changed(&self, used: &Validity) {
        loop {
            let secs = left_secs(used, SystemTime::now()).unsigned_abs() / 100;
            let longest = Duration::from_secs(secs.clamp(*CHECK_SECS.start(), *CHECK_SECS.end()));
            sleep(longest.mul_f64(1.0 - fastrand::f64() / 2.0)).await;
            if self.certificate().await.is_some_and(|it| it != *used) {
                return;
            }
        }
    }

    /// Reads the certificate of the next handshake, and warns if it expires soon.
    async fn certificate(&self) -> Option<Validity> {
        let connector = self.connector.lock().clone()?;
        let read = spawn_blocking(move || connector.own_validity());
        read.await.ok()?.inspect(|it| self.expiry.check(it))
    }

    async fn connector(&self) -> io::Result<Arc<Connector>> {
        if let Some(connector) = &*self.connector.lock() {
            return Ok(connector.clone());
        }
        let (inherited, settings) = (self.inherited.clone(), self.settings.clone());
        let connector = spawn_blocking(move || inherit_or_read(&inherited, settings)).await?;
        let unusable = |error| io::Error::new(io::ErrorKind::PermissionDenied, error);
        let connector = connector.map_err(unusable)?;
        *self.connector.lock() = Some(connector.clone());
        Ok(connector)
    }
}

/// Takes the certificates that another client of the same builder has read, or else reads them.
fn inherit_or_read(
    inherited: &Inherited<Arc<Connector>>,
    settings: ConnectorSettings,
) -> io::Result<Arc<Connector>> {
    if let Some(connector) = inherited.get() {
        return Ok(connector);
    }
    let connector = Arc::new(Connector::new(settings)?);
    inherited.record(connector.clone());
    Ok(connector)
}

/// The error for a failed TLS handshake. Ports without TLS respond to it with text or close the
/// connection.
fn not_encrypted(error: io::Error) -> io::Error {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    if keystead_tls::is_plain_text(&error) {
        io::Error::other("this port speaks plain text; use http://")
    } else if let BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof = error.kind() {
        io::Error::other(
            "the server ended the TLS handshake: the port may need http://, or be a peer port (clients use another, 2379 by default)",
        )
    } else {
        mark_untrusted(error)
    }
}

/// Gives a refused certificate the kind `PermissionDenied`, because h2 keeps only an error's kind
/// and text.
pub(super) fn mark_untrusted(error: io::Error) -> io::Error {
    match keystead_tls::is_refused_certificate(&error) {
        true => io::Error::new(io::ErrorKind::PermissionDenied, error),
        false => error,
    }
}

fn connector_settings(options: Tls, alpn: &str) -> ConnectorSettings {
    ConnectorSettings {
        revocation_list: None,
        trust: match options.ca {
            _ if options.dangerously_skip_verify => Trust::AnyServer,
            Some(path) => Trust::File(path),
            None => Trust::System,
        },
        allowed: Allowed::All,
        identity: options.identity.map(|identity| KeyPair {
            certificate: identity.certificate,
            key: identity.key,
        }),
        server_name: options.server_name,
        protocols: Default::default(),
        alpn: vec![alpn.to_owned()],
    }
}
