//! Closes a connection whose client has stopped reading its socket while memory is short. What h2,
//! hyper and tungstenite have queued for a socket is freed only with the connection.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::rejection;
use super::socket::ClientSocket;
use crate::budget::{Budget, Stall};

/// The cause in the log.
pub(super) const STALLED: &str =
    "the client has stopped reading, and other calls are waiting for the memory that it holds";

/// A socket whose writes fail when its client has stalled.
pub(super) struct StallGuard {
    socket: ClientSocket,
    remote: Option<SocketAddr>,
    budget: Budget,
    written_bytes: usize,
    stall: Stall,
    has_stalled: bool,
}

impl StallGuard {
    pub(super) fn new(socket: ClientSocket, remote: Option<SocketAddr>, budget: Budget) -> Self {
        Self {
            socket,
            remote,
            budget,
            written_bytes: 0,
            stall: Stall::default(),
            has_stalled: false,
        }
    }

    fn guard<T>(
        &mut self,
        cx: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut ClientSocket>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if !self.has_stalled {
            if let Poll::Ready(result) = write(Pin::new(&mut self.socket), cx) {
                return Poll::Ready(result);
            }
            let pools = [&self.budget.responses, &self.budget.events];
            ready!(self.stall.poll(cx, self.written_bytes, &pools));
            rejection::connection(self.remote, &STALLED);
            self.has_stalled = true;
        }
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, STALLED)))
    }

    fn count(&mut self, bytes: usize) -> Poll<io::Result<usize>> {
        self.written_bytes = self.written_bytes.wrapping_add(bytes);
        Poll::Ready(Ok(bytes))
    }
}

impl AsyncRead for StallGuard {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(cx, buffer)
    }
}

impl AsyncWrite for StallGuard {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(self.guard(cx, |socket, cx| socket.poll_write(cx, bytes)))?;
        self.count(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(self.guard(cx, |socket, cx| socket.poll_write_vectored(cx, slices)))?;
        self.count(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.guard(cx, |socket, cx| socket.poll_flush(cx)))?;
        self.stall.end();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.guard(cx, |socket, cx| socket.poll_shutdown(cx))
    }
}
