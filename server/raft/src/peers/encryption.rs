//! TLS between members, with the crate `keystead-tls`. The other files in this folder only see a [`Socket`].

use std::io;

use keystead_tls::Socket as Unpolled;

use super::socket::Socket;
use crate::config::PeerTls;

/// Encrypts a connection to the member at `host`.
pub(crate) async fn connect(
    tls: Option<&PeerTls>,
    host: &str,
    socket: Box<dyn Socket>,
) -> io::Result<Box<dyn Socket>> {
    let Some(tls) = tls else {
        return Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "there is no certificate for connections to members: give --peer-cert-file and --peer-key-file",
        ));
    };
    Ok(Box::new(tls.connector.connect(host, socket).await?))
}

/// A connection that another member opened.
pub(crate) enum Accepted {
    /// Ready for use.
    Plain(Box<dyn Socket>),
    /// Starts with a TLS handshake. If `may_be_plain`, the member may also use plain text.
    Encrypted {
        socket: Unpolled,
        may_be_plain: bool,
    },
}

impl Accepted {
    /// Completes the TLS handshake, if there is one. Logs a failed handshake with etcd's message.
    pub(crate) async fn open(self, tls: Option<&PeerTls>) -> io::Result<Box<dyn Socket>> {
        let (socket, may_be_plain) = match self {
            Self::Plain(socket) => return Ok(socket),
            Self::Encrypted {
                socket,
                may_be_plain,
            } => (socket, may_be_plain),
        };
        let Some(tls) = tls else {
            return Err(io::ErrorKind::Unsupported.into());
        };
        let remote = socket.remote_address().map(|address| address.to_string());
        let accepted = tls.handshakes.accept(socket, may_be_plain).await;
        let accepted = accepted.inspect_err(|error| {
            if error.kind() != io::ErrorKind::UnexpectedEof {
                tracing::warn!("remote-addr" = remote, %error, "rejected connection on peer endpoint");
            }
        })?;
        Ok(match accepted.session {
            Some(session) => Box::new(session.attach(accepted.socket).await?),
            None => Box::new(accepted.socket.register()?),
        })
    }
}
