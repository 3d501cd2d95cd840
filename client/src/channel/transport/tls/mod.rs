//! TLS: the trusted certificate authorities and the client's own certificate. Certificates can be
//! replaced while the client runs: the client checks the files for every new connection and reads
//! them again after a change. If they cannot be read or do not match, the last valid ones are used.

mod certificate_expiry;
mod certificate_renewal;
mod single_writes;

use std::io;
use std::sync::Arc;

use keystead_tls::{
    Allowed, ClientStream, Connector, ConnectorSettings, KeyPair, Protocols, Trust,
};
use tokio::net::TcpStream;
use tokio::task::{JoinSet, spawn_blocking};

use self::certificate_expiry::ExpiryWarning;
use self::certificate_renewal::{Handshake, current_certificate};
use self::single_writes::SingleWrites;
use crate::error::{Error, Result};
use crate::mutex::Mutex;
use crate::options::{Pem, Tls};

/// Wraps sockets in TLS.
pub(crate) struct Encryption {
    options: Tls,
    /// The protocol to ask for in the handshake.
    alpn: &'static str,
    /// `None` until the files were read without an error for the first time.
    connector: Mutex<Option<Arc<Connector>>>,
    expiry: ExpiryWarning,
}

impl Encryption {
    /// # Errors
    /// `InvalidArgument`: `pem` is not valid. Unlike a file, it cannot be corrected later.
    pub(crate) fn new(options: Tls, pem: &Pem, alpn: &'static str) -> Result<Encryption> {
        let from_memory = || {
            Connector::with_pem(
                connector_settings(&options, alpn),
                pem.ca.clone(),
                pem.identity.clone(),
            )
        };
        let connector = (!pem.is_empty()).then(from_memory).transpose();
        let connector = connector.map_err(|error| Error::invalid(error.to_string()))?;
        Ok(Encryption {
            options,
            alpn,
            connector: Mutex::new(connector.map(Arc::new)),
            expiry: ExpiryWarning::new(),
        })
    }

    /// Performs the TLS handshake with the server at `host` and verifies its certificate. Calls
    /// `retire` when the client certificate of an HTTP/2 connection has been replaced.
    ///
    /// # Errors
    /// The server's certificate is not trusted, the server rejects the client, or no valid TLS
    /// files have been read yet.
    pub(crate) async fn wrap(
        &self,
        host: &str,
        socket: TcpStream,
        retire: impl FnOnce() + Send + 'static,
    ) -> io::Result<ClientStream<SingleWrites>> {
        let connector = self.connector().await?;
        let mut monitors = JoinSet::new();
        if let Some(certificate) = current_certificate(&connector).await {
            monitors.spawn(self.expiry.clone().run(connector.clone()));
            if self.alpn == "h2"
                && let Ok(server) = socket.peer_addr()
            {
                let handshake = Handshake {
                    connector: connector.clone(),
                    certificate,
                    host: host.to_owned(),
                    server,
                };
                monitors.spawn(async move {
                    handshake.outdated().await;
                    retire();
                });
            }
        }

        let socket = SingleWrites::new(socket, monitors);
        let wrapped = connector.connect(host, socket).await;
        wrapped.map_err(not_encrypted)
    }

    async fn connector(&self) -> io::Result<Arc<Connector>> {
        if let Some(connector) = &*self.connector.lock() {
            return Ok(connector.clone());
        }
        let settings = connector_settings(&self.options, self.alpn);
        let connector = spawn_blocking(move || Connector::new(settings)).await?;
        let unusable = |error| io::Error::new(io::ErrorKind::PermissionDenied, error);
        let connector = Arc::new(connector.map_err(unusable)?);
        *self.connector.lock() = Some(connector.clone());
        Ok(connector)
    }
}

/// The error for a failed TLS handshake. Ports without TLS respond to it with text or close the
/// connection.
fn not_encrypted(error: io::Error) -> io::Error {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    if keystead_tls::is_plain_text(&error) {
        io::Error::other("this port speaks plain text; use http://")
    } else if [
        BrokenPipe,
        ConnectionAborted,
        ConnectionReset,
        UnexpectedEof,
    ]
    .contains(&error.kind())
    {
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

fn connector_settings(options: &Tls, alpn: &str) -> ConnectorSettings {
    ConnectorSettings {
        revocation_list: None,
        trust: match &options.ca {
            _ if options.dangerously_skip_verify => Trust::AnyServer,
            Some(path) => Trust::File(path.clone()),
            None => Trust::System,
        },
        allowed: Allowed::All,
        identity: options.identity.as_ref().map(|identity| KeyPair {
            certificate: identity.certificate.clone(),
            key: identity.key.clone(),
        }),
        server_name: options.server_name.clone(),
        protocols: Protocols::default(),
        alpn: vec![alpn.to_owned()],
    }
}
