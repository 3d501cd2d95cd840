//! The connection of one probe. It limits what a server can make the probe read, and never raises
//! SIGPIPE.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use keystead_client::RegisteredDescriptor;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, lookup_host};

use crate::reason;

/// Room for a TLS handshake, the headers and the part of a body that a probe reads.
const READ_LIMIT_BYTES: usize = 256 << 10;

/// A TCP connection without vectored writes. Those raise SIGPIPE if the server has closed the
/// connection, and that signal ends a host program in C.
pub(crate) struct Socket {
    /// Dropped before the stream, because the descriptor's number may be reused as soon as the
    /// stream is closed.
    _registered: RegisteredDescriptor,
    stream: TcpStream,
    read_bytes: usize,
}

impl Socket {
    /// Connects to the first address of the host that accepts.
    pub(crate) async fn connect(host: &str, port: u16) -> Result<Socket, String> {
        let addresses = lookup_host((host, port)).await;
        let addresses: Vec<_> = addresses.map_err(|error| reason::of(&error))?.collect();
        let stream = TcpStream::connect(&addresses[..]).await;
        let stream = stream.map_err(|error| reason::of(&error))?;
        // This fails only for a connection that was reset, which the first write reports.
        let _ = stream.set_nodelay(true);
        Ok(Socket {
            _registered: RegisteredDescriptor::new(&stream),
            stream,
            read_bytes: 0,
        })
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.read_bytes > READ_LIMIT_BYTES {
            let message = format!("the response is longer than {} KiB", READ_LIMIT_BYTES >> 10);
            return Poll::Ready(Err(io::Error::other(message)));
        }
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        self.read_bytes += buffer.filled().len() - before;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, buffer)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
