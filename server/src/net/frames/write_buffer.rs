//! Buffers what a connection writes during one round of its task and writes it to the socket in one
//! go. Without this, h2 makes a system call for every frame of some hundred bytes, which costs more
//! than everything else in a read request.
//!
//! h2 writes to the [`BufferedSocket`], and the connection's task controls it with the
//! [`WriteBuffer`]. While nothing is held back, it works like any buffered socket.

use std::cell::{Ref, RefCell};
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use h2::Reason;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::authority::AuthorityFilter;
use super::counter::FrameCounter;
use super::greeting::GREETING_BYTES;
use super::stream_windows::StreamWindows;
use crate::net::socket::ClientSocket;

/// The most bytes that are held back, enough for the largest usual frames. If a round writes more,
/// its responses are sent in several writes. This also limits what a client costs that does not
/// read.
const HELD_BYTES: usize = 64 << 10;
/// How much buffer an idle connection keeps: enough for the responses of a usual round.
const KEPT_BYTES: usize = 4 << 10;

/// The socket as h2 sees it.
pub(in crate::net) struct BufferedSocket(Rc<RefCell<Socket>>);

/// Holds back the socket's writes and releases them.
pub(in crate::net) struct WriteBuffer(Rc<RefCell<Socket>>);

struct Socket {
    stream: ClientSocket,
    /// None once the first request has shown that the client needs no filter.
    filter: Option<AuthorityFilter>,
    /// The client's first bytes.
    greeting: Vec<u8>,
    /// The bytes that h2 has written. The first `sent` of them have been written to the stream.
    held: Vec<u8>,
    sent: usize,
    holding: bool,
    pings: FrameCounter,
    responses: FrameCounter,
    /// The reason to send when the connection is closed.
    reason: Option<&'static [u8]>,
    /// None if all streams have the full window from their start.
    windows: Option<Rc<StreamWindows>>,
    has_written: bool,
}

/// Wraps a socket. Nothing is held back at first.
pub(in crate::net) fn write_buffered(
    stream: ClientSocket,
    windows: Option<Rc<StreamWindows>>,
) -> (BufferedSocket, WriteBuffer) {
    let socket = Rc::new(RefCell::new(Socket {
        stream,
        filter: Some(AuthorityFilter::new()),
        greeting: Vec::with_capacity(GREETING_BYTES),
        held: Vec::new(),
        sent: 0,
        holding: false,
        pings: FrameCounter::pings(),
        responses: FrameCounter::responses(),
        reason: None,
        windows,
        has_written: false,
    }));
    (BufferedSocket(socket.clone()), WriteBuffer(socket))
}

impl WriteBuffer {
    /// Holds back all writes until [`WriteBuffer::poll_release`]. Until then, a flush does nothing.
    pub(in crate::net) fn hold(&self) {
        self.0.borrow_mut().holding = true;
    }

    /// The first bytes that the client has sent.
    pub(in crate::net) fn greeting(&self) -> Ref<'_, [u8]> {
        Ref::map(self.0.borrow(), |it| &it.greeting[..])
    }

    /// Returns the number of the client's pings since the last call.
    pub(in crate::net) fn take_pings(&self) -> u64 {
        self.0.borrow_mut().pings.take()
    }

    /// Whether headers or data were written since the last call.
    pub(in crate::net) fn take_sent(&self) -> bool {
        self.0.borrow_mut().responses.take() > 0
    }

    /// Returns the code with which h2 has refused a request since the last call, if it has.
    pub(in crate::net) fn take_refusal(&self) -> Option<Reason> {
        self.0.borrow_mut().responses.take_refusal()
    }

    /// Sets the reason for the GOAWAY frame that closes the connection.
    pub(in crate::net) fn explain_goaway(&self, reason: &'static [u8]) {
        self.0.borrow_mut().reason = Some(reason);
    }

    /// Writes everything that was held back. Pending while the client does not read; then the next
    /// flush continues.
    pub(in crate::net) fn poll_release(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut socket = self.0.borrow_mut();
        socket.holding = false;
        if let Some(windows) = &socket.windows {
            windows.register(cx);
        }
        socket.open_windows();
        socket.poll_drain(cx)
    }
}

impl Socket {
    /// Writes the frames that open windows, unless h2 is in the middle of a frame. Then its next
    /// write comes here again.
    fn open_windows(&mut self) {
        if let Some(windows) = &self.windows
            && self.responses.is_between_frames()
        {
            windows.write_updates(&mut self.held);
        }
    }

    /// Adds the reason to the GOAWAY frame that h2 has written last. h2 cannot send a reason
    /// itself.
    fn explain(&mut self) {
        const GOAWAY: [u8; 9] = [0, 0, 8, 7, 0, 0, 0, 0, 0];
        const FRAME_BYTES: usize = GOAWAY.len() + 8;
        let Some(reason) = self.reason.take() else {
            return;
        };
        let begin = self.held.len().saturating_sub(FRAME_BYTES);
        if begin >= self.sent && self.held[begin..].starts_with(&GOAWAY) {
            self.held[begin + 2] += reason.len() as u8;
            self.held.extend_from_slice(reason);
        }
    }

    /// Ready when everything has been written. Frees most of the buffer then.
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_make_room(cx))?;
        self.held.shrink_to(KEPT_BYTES);
        // TLS may hold bytes that are not written to its socket yet.
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    /// Ready when the stream has taken everything.
    fn poll_make_room(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.held.len() {
            let unsent = &self.held[self.sent..];
            match ready!(Pin::new(&mut self.stream).poll_write(cx, unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.sent += written,
            }
        }
        self.sent = 0;
        self.held.clear();
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for BufferedSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let socket = &mut *self.0.borrow_mut();
        let before = buffer.filled().len();
        if let Some(filter) = &mut socket.filter {
            ready!(filter.poll_read(cx, &mut socket.stream, buffer))?;
            socket.filter.take_if(|filter| filter.is_finished());
        } else {
            ready!(Pin::new(&mut socket.stream).poll_read(cx, buffer))?;
        }
        let read = &buffer.filled()[before..];
        let missing = GREETING_BYTES - socket.greeting.len();
        socket.greeting.extend(&read[..read.len().min(missing)]);
        socket.pings.read(read);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for BufferedSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let socket = &mut *self.0.borrow_mut();
        socket.open_windows();
        if socket.held.len() + bytes.len() > HELD_BYTES {
            ready!(socket.poll_make_room(cx))?;
        }
        let taken = &bytes[..bytes.len().min(HELD_BYTES)];
        if taken.len() > KEPT_BYTES {
            // A buffer that grows in steps would move a large response several times.
            let room = HELD_BYTES.saturating_sub(socket.held.len());
            socket.held.reserve_exact(room);
        }
        socket.held.extend_from_slice(taken);
        socket.responses.read(taken);
        if !std::mem::replace(&mut socket.has_written, true)
            && let Some(windows) = &socket.windows
        {
            windows.announce(&mut socket.held);
        }
        Poll::Ready(Ok(taken.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut socket = self.0.borrow_mut();
        if socket.holding {
            return Poll::Ready(Ok(()));
        }
        socket.poll_drain(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut socket = self.0.borrow_mut();
        socket.explain();
        ready!(socket.poll_drain(cx))?;
        Pin::new(&mut socket.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    async fn pair() -> (BufferedSocket, WriteBuffer, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
        let (socket, write_buffer) =
            write_buffered(Box::new(accepted.expect("a connection").0), None);
        (socket, write_buffer, client.expect("a connection"))
    }

    #[tokio::test]
    async fn held_writes_are_sent_together_when_released() {
        let (mut socket, write_buffer, mut client) = pair().await;
        write_buffer.hold();
        for chunk in [&b"one "[..], b"two ", b"three"] {
            socket.write_all(chunk).await.expect("held back");
            socket.flush().await.expect("nothing to do");
        }
        assert_eq!(socket.0.borrow().held[..], b"one two three"[..]);
        poll_fn(|cx| write_buffer.poll_release(cx))
            .await
            .expect("written");
        assert!(socket.0.borrow().held.is_empty());
        let mut read = [0; 13];
        client.read_exact(&mut read).await.expect("all of it");
        assert_eq!(read, *b"one two three");
        socket.write_all(b"!").await.expect("buffered");
        socket.flush().await.expect("written");
        assert_eq!(client.read_u8().await.expect("flushed"), b'!');
    }

    #[tokio::test]
    async fn a_client_that_does_not_read_costs_a_limited_buffer_and_loses_nothing() {
        let (mut socket, write_buffer, mut client) = pair().await;
        let chunk = |number: u32| number.to_be_bytes().repeat(4096);
        let mut chunks = 0;
        write_buffer.hold();
        // The kernel buffers some megabytes before a write is pending.
        while let Poll::Ready(written) =
            poll_once(|cx| Pin::new(&mut socket).poll_write(cx, &chunk(chunks))).await
        {
            assert_eq!(written.expect("the client is there"), 16 << 10);
            assert!(socket.0.borrow().held.len() <= HELD_BYTES);
            chunks += 1;
        }
        let reading = tokio::spawn(async move {
            let mut read = Vec::new();
            client.read_to_end(&mut read).await.expect("until the end");
            read
        });
        socket
            .shutdown()
            .await
            .expect("what was held, then the end");
        let read = reading.await.expect("no panic");
        let expected: Vec<u8> = (0..chunks).flat_map(chunk).collect();
        assert!(read == expected, "{chunks} chunks in order");
    }

    async fn poll_once<T>(mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>) -> Poll<T> {
        poll_fn(|cx| Poll::Ready(poll(cx))).await
    }
}
