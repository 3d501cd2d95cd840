//! TLS: the trusted certificate authorities and the client's own certificate. Certificates can be
//! replaced while the client runs: the client checks the files for every new connection and reads
//! them again after a change. If they cannot be read or do not match, the last valid ones are used.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use keystead_tls::{
    Allowed, ClientStream, Connector, ConnectorSettings, KeyPair, Protocols, Trust,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;

use super::certificate_expiry::{ExpiryMonitor, ExpiryWarning};
use crate::error::{Error, Result};
use crate::mutex::Mutex;
use crate::options::{Pem, Tls};

/// Wraps sockets in TLS.
pub(super) struct Encryption {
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
    pub(super) fn new(options: Tls, pem: &Pem, alpn: &'static str) -> Result<Encryption> {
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

    /// Performs the TLS handshake with the server at `host` and verifies its certificate.
    ///
    /// # Errors
    /// The server's certificate is not trusted, the server rejects the client, or no valid TLS
    /// files have been read yet.
    pub(super) async fn wrap(
        &self,
        host: &str,
        socket: TcpStream,
    ) -> io::Result<ClientStream<SingleWrites>> {
        let connector = self.connector().await?;
        let _expiry = self.expiry.monitor(connector.clone());
        let socket = SingleWrites { socket, _expiry };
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
        error
    }
}

/// A socket that writes one buffer at a time. TLS would write several with `writev`, which raises
/// SIGPIPE when the server has closed the connection, and that signal ends a host program in C.
/// Single writes use `send`, which can suppress it.
pub(super) struct SingleWrites {
    socket: TcpStream,
    /// Lives as long as the connection.
    _expiry: ExpiryMonitor,
}

impl AsyncRead for SingleWrites {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for SingleWrites {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, buffer)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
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
