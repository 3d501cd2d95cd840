//! A connection with another member that fails once that member's certificate is revoked.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use keystead_tls::{Holder, Revocations};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::socket::Socket;

/// How long a connection outlasts the revocation. The other member may have forwarded the request
/// that revoked it or removed it, and must still receive the response.
const GRACE: Duration = Duration::from_secs(1);

/// Only reads fail: a connection is dropped when a read fails, and a sender waits for responses.
pub(super) struct Revocable<S> {
    socket: S,
    /// None once it has completed.
    revoked: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl<S: Socket> Revocable<S> {
    pub(super) fn new(socket: S, holder: Option<Arc<Holder>>, revocations: &Revocations) -> Self {
        let revoked = revocations.revoked(holder);
        let revoked = Box::pin(async move {
            revoked.await;
            tokio::time::sleep(GRACE).await;
        });
        Self {
            socket,
            revoked: Some(revoked),
        }
    }
}

/// The error for a member whose certificate is revoked.
pub(super) fn refusal(holder: &Holder) -> String {
    let name = &holder.name;
    format!(
        "the certificate of the member {name} is revoked; give it new keys with `keystead cert renew --new-keys`"
    )
}

impl<S: Socket> AsyncRead for Revocable<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.revoked
            .take_if(|revoked| revoked.as_mut().poll(context).is_ready());
        match self.revoked {
            Some(_) => Pin::new(&mut self.socket).poll_read(context, buffer),
            None => Poll::Ready(Err(io::Error::other(
                "the member's certificate was revoked",
            ))),
        }
    }
}

impl<S: Socket> AsyncWrite for Revocable<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, buffer)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
