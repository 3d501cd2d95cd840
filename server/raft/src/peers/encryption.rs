//! TLS between members, with the crate `keystead-tls`. The other files in this directory only see a
//! [`Socket`].

use std::io;
use std::sync::Arc;

use keystead_tls::Socket as Unpolled;

use super::revocable::{self, Revocable};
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
            "there is no certificate for connections to members: specify --peer-cert-file and --peer-key-file",
        ));
    };
    let stream = tls.connector.connect(host, socket).await?;
    let holder = stream.holder().map(Arc::new);
    match holder
        .as_ref()
        .filter(|it| tls.revocations.refuses_member(it))
    {
        Some(revoked) => Err(io::Error::other(revocable::refusal(revoked))),
        None => Ok(Box::new(Revocable::new(stream, holder, &tls.revocations))),
    }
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

/// An accepted connection whose TLS handshake is complete.
pub(crate) struct Opened {
    pub(crate) socket: Box<dyn Socket>,
    /// Why the caller must be refused. A revoked certificate passes the TLS handshake, because a
    /// removed member has one and must learn of its removal.
    pub(crate) refusal: Option<String>,
}

impl Opened {
    fn plain(socket: Box<dyn Socket>) -> Self {
        let refusal = None;
        Self { socket, refusal }
    }
}

impl Accepted {
    /// Completes the TLS handshake, if there is one. Logs a failed handshake with etcd's message.
    pub(crate) async fn open(self, tls: Option<&PeerTls>) -> io::Result<Opened> {
        let (socket, may_be_plain) = match self {
            Self::Plain(socket) => return Ok(Opened::plain(socket)),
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
        let Some(session) = accepted.session else {
            return Ok(Opened::plain(Box::new(accepted.socket.register()?)));
        };
        let holder = session.client().holder.clone();
        let revoked = holder
            .as_deref()
            .filter(|it| tls.revocations.refuses_member(it));
        let refusal = revoked.map(revocable::refusal);
        let stream = session.attach(accepted.socket).await?;
        let socket = Box::new(Revocable::new(stream, holder, &tls.revocations));
        Ok(Opened { socket, refusal })
    }
}
