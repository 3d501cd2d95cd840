//! The socket of a connection. It counts received data and buffers writes until h2 flushes. Without
//! this buffer, h2 writes every message above 256 bytes separately from its header. With a socket
//! that does not support vectored writes that limit is 1 KiB, and here header and payload leave in
//! one write.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::activity::Activity;
use super::progress::FrameBoundaries;
use super::tls::mark_untrusted;
use crate::platform::public::RegisteredDescriptor;

/// The transport of a connection.
pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// The most bytes buffered between flushes.
const MAX_BUFFERED_BYTES: usize = 64 << 10;
/// The buffer capacity that an idle connection keeps, equal to h2's own buffer.
const IDLE_CAPACITY_BYTES: usize = 16 << 10;

/// The socket that h2 reads and writes.
pub(crate) struct BufferedSocket {
    /// Dropped before the socket, because the descriptor's number may be reused as soon as the
    /// socket is closed.
    _registered: RegisteredDescriptor,
    socket: Box<dyn Socket>,
    activity: Arc<Activity>,
    frames: FrameBoundaries,
    /// Bytes written by h2. The first `sent` of them have reached the socket.
    buffered: Vec<u8>,
    sent: usize,
}

impl BufferedSocket {
    pub(super) fn new(
        socket: Box<dyn Socket>,
        registered: RegisteredDescriptor,
        activity: Arc<Activity>,
    ) -> BufferedSocket {
        BufferedSocket {
            _registered: registered,
            socket,
            activity,
            frames: FrameBoundaries::default(),
            buffered: Vec::new(),
            sent: 0,
        }
    }

    /// Ready when the buffer is empty.
    fn poll_drain(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.buffered.len() {
            let unsent = &self.buffered[self.sent..];
            match ready!(Pin::new(&mut self.socket).poll_write(context, unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => {
                    self.sent += written;
                    self.activity.record_sent(written);
                }
            }
        }
        self.sent = 0;
        self.buffered.clear();
        self.buffered.shrink_to(IDLE_CAPACITY_BYTES);
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for BufferedSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(context, buffer)).map_err(mark_untrusted)?;
        if buffer.filled().len() > before {
            let ends_inside_frame = self.frames.advance(&buffer.filled()[before..]);
            self.activity.record_read(ends_inside_frame);
            if self.frames.has_seen_goaway {
                self.activity.retire();
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for BufferedSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.buffered.len() + bytes.len() > MAX_BUFFERED_BYTES {
            ready!(self.poll_drain(context))?;
        }
        let taken = &bytes[..bytes.len().min(MAX_BUFFERED_BYTES)];
        self.activity.record_write();
        self.buffered.extend_from_slice(taken);
        Poll::Ready(Ok(taken.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(context))?;
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(context))?;
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    #[tokio::test]
    async fn a_flush_writes_all_buffered_data_in_order() {
        let (ours, mut theirs) = duplex(1000);
        let mut socket = BufferedSocket::new(
            Box::new(ours),
            RegisteredDescriptor::new(&io::stdin()),
            Arc::default(),
        );
        socket.write_all(b"head ").await.expect("buffered");
        socket.write_all(b"payload").await.expect("buffered");
        assert_eq!(socket.buffered, b"head payload");
        socket.flush().await.expect("written");
        let mut read = [0; 12];
        theirs
            .read_exact(&mut read)
            .await
            .expect("the data arrives");
        assert_eq!(&read, b"head payload");
    }

    #[tokio::test]
    async fn data_larger_than_the_buffer_is_written_in_order() {
        let (ours, mut theirs) = duplex(1000);
        let mut socket = BufferedSocket::new(
            Box::new(ours),
            RegisteredDescriptor::new(&io::stdin()),
            Arc::default(),
        );
        let sent: Vec<u8> = (0..10 * MAX_BUFFERED_BYTES)
            .map(|byte| byte as u8)
            .collect();
        let writing = async {
            for part in sent.chunks(70_001) {
                socket.write_all(part).await.expect("taken");
                assert!(socket.buffered.len() <= MAX_BUFFERED_BYTES);
            }
            socket
                .shutdown()
                .await
                .expect("what was buffered, then the end");
        };
        let mut read = Vec::new();
        let (_, done) = tokio::join!(writing, theirs.read_to_end(&mut read));
        done.expect("until the end");
        assert!(read == sent, "in order");
    }
}
