//! The socket below TLS, which writes one buffer at a time. TLS would write several with `writev`,
//! which raises SIGPIPE when the server has closed the connection, and that signal ends a host
//! program in C. Single writes use `send`, which can suppress it.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

pub(crate) struct SingleWrites {
    socket: TcpStream,
    _tasks: JoinSet<()>,
}

impl SingleWrites {
    /// The `tasks` run as long as the socket is open.
    pub(super) fn new(socket: TcpStream, tasks: JoinSet<()>) -> SingleWrites {
        SingleWrites {
            socket,
            _tasks: tasks,
        }
    }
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
