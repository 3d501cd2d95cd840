//! The socket of a connection: it records its traffic, and buffers writes until h2 flushes.
//!
//! It offers vectored writes neither to h2 nor to TLS. With them, h2 flushes after every message
//! above 256 bytes instead of 1 KiB. TLS would call `writev`, which raises SIGPIPE when the server
//! has closed the connection, and that signal ends a host program in C.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};
use tokio::time::Instant;

use super::activity::Activity;
use super::progress::FrameBoundaries;
use super::tls::mark_untrusted;
use crate::platform::public::RegisteredDescriptor;

/// The transport of a connection.
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// The most bytes buffered between flushes.
const MAX_BUFFERED_BYTES: usize = 64 << 10;

/// A socket that writes one buffer at a time.
pub(super) struct SingleWrites {
    /// Dropped first, because the descriptor's number may be reused once the socket is closed.
    pub registered: Option<RegisteredDescriptor>,
    socket: Pin<Box<dyn Socket>>,
    observer: Option<(Arc<Activity>, FrameBoundaries)>,
}

impl SingleWrites {
    pub(super) fn new(socket: impl Socket + 'static) -> SingleWrites {
        SingleWrites {
            registered: None,
            socket: Box::pin(socket),
            observer: None,
        }
    }

    /// Records the traffic in `activity`, and adds the buffer.
    pub(super) fn for_h2(mut self, activity: Arc<Activity>) -> SingleWrites {
        self.observer = Some((activity, FrameBoundaries::default()));
        SingleWrites::new(BufWriter::with_capacity(MAX_BUFFERED_BYTES, self))
    }
}

impl AsyncRead for SingleWrites {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let result = ready!(self.socket.as_mut().poll_read(context, buffer));
        let Some((activity, frames)) = &mut self.observer else {
            return Poll::Ready(result);
        };
        if let received @ [_, ..] = &buffer.filled()[before..] {
            let mut state = activity.state.lock();
            state.reads += 1;
            state.round_trips += u64::from(std::mem::take(&mut state.wrote_last));
            state.partial_frame = frames.advance(received).then(Instant::now);
        }
        if frames.has_seen_goaway {
            activity.retire();
        }
        Poll::Ready(result.map_err(mark_untrusted))
    }
}

impl AsyncWrite for SingleWrites {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(self.socket.as_mut().poll_write(context, bytes))?;
        if let Some((activity, _)) = &self.observer {
            let mut state = activity.state.lock();
            state.wrote_last = true;
            state.sent_bytes += written as u64;
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket.as_mut().poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket.as_mut().poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    #[tokio::test]
    async fn a_flush_writes_all_buffered_data_in_order() {
        let (ours, mut theirs) = duplex(1000);
        let activity = Arc::<Activity>::default();
        let mut socket = SingleWrites::new(ours).for_h2(activity.clone());
        socket.write_all(b"head ").await.expect("buffered");
        socket.write_all(b"payload").await.expect("buffered");
        assert_eq!(activity.state.lock().sent_bytes, 0);
        assert!(!socket.is_write_vectored());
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
        let activity = Arc::<Activity>::default();
        let mut socket = SingleWrites::new(ours).for_h2(activity.clone());
        let sent: Vec<u8> = (0..10 * MAX_BUFFERED_BYTES)
            .map(|byte| byte as u8)
            .collect();
        let writing = async {
            let mut taken = 0;
            for part in sent.chunks(70_001) {
                socket.write_all(part).await.expect("taken");
                taken += part.len();
                assert!(taken - activity.state.lock().sent_bytes as usize <= MAX_BUFFERED_BYTES);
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
