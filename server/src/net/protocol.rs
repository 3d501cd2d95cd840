//! Detects whether a client speaks HTTP/2 or HTTP/1.1 from the first bytes that it sends. The
//! connection calls this once, after the TLS handshake.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

use super::socket::ClientSocket;

/// The first bytes of every HTTP/2 client. No HTTP/1.1 method begins with them.
const HTTP2_PREFACE: &[u8] = b"PRI ";
/// The first byte of a TLS handshake.
const TLS_HANDSHAKE: u8 = 0x16;
/// The size of the first read. It fits the first frames of a usual HTTP/2 client, or a small
/// HTTP/1.1 request.
const FIRST_READ_BYTES: usize = 512;

/// The protocol of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Http1,
    Http2,
    /// The client expects TLS on a port without it.
    Tls,
}

/// A socket from which the first bytes have already been read. Readers get them again.
struct Replayed {
    first: BytesMut,
    stream: ClientSocket,
}

/// Reads until the protocol is known. The returned socket begins with the bytes that were read.
///
/// # Errors
/// The client closed the connection too early, or a read failed.
pub(super) async fn detect(mut stream: ClientSocket) -> io::Result<(Protocol, ClientSocket)> {
    let mut first = BytesMut::with_capacity(FIRST_READ_BYTES);
    loop {
        if stream.read_buf(&mut first).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let protocol = if first.starts_with(HTTP2_PREFACE) {
            Protocol::Http2
        } else if HTTP2_PREFACE.starts_with(&first) {
            continue;
        } else if first[0] == TLS_HANDSHAKE {
            Protocol::Tls
        } else {
            Protocol::Http1
        };
        return Ok((protocol, replay(first, stream)));
    }
}

/// Returns a socket that yields `first`, and then the rest of `stream`.
pub(super) fn replay(first: BytesMut, stream: ClientSocket) -> ClientSocket {
    Box::new(Replayed { first, stream })
}

impl AsyncRead for Replayed {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.first.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buffer);
        }
        let length = self.first.len().min(buffer.remaining());
        buffer.put_slice(&self.first[..length]);
        self.first.advance(length);
        if self.first.is_empty() {
            // Free the memory.
            self.first = BytesMut::new();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Replayed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    /// Without it, hyper would copy each response into a buffer that the budget does not count.
    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt as _;

    /// Sends `chunks` one after the other. Returns the detected protocol and all bytes that a
    /// reader gets.
    async fn detected(chunks: &[&[u8]]) -> io::Result<(Protocol, Vec<u8>)> {
        // The pipe has room for one chunk, so each is read before the next is written.
        let largest = chunks.iter().map(|chunk| chunk.len()).max().unwrap_or(1);
        let (mut client, server) = tokio::io::duplex(largest);
        let write = async {
            for chunk in chunks {
                client.write_all(chunk).await.expect("the server reads");
            }
            drop(client);
        };
        let read = async {
            let (protocol, mut socket) = detect(Box::new(server)).await?;
            let mut all = Vec::new();
            socket.read_to_end(&mut all).await?;
            Ok((protocol, all))
        };
        tokio::join!(write, read).1
    }

    #[tokio::test]
    async fn the_first_bytes_tell_the_protocol_and_readers_get_them_again() {
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
        for (chunks, protocol) in [
            (&[&preface[..]][..], Protocol::Http2),
            (&[b"P", b"R", b"I", b" ", b"* HTTP/2.0"], Protocol::Http2),
            (&[b"\x16\x03\x01"], Protocol::Tls),
            (&[b"GET / HTTP/1.1\r\n\r\n"], Protocol::Http1),
            (&[b"P", b"OST / HTTP/1.1\r\n\r\n"], Protocol::Http1),
            (&[b"PR", b"OPFIND / HTTP/1.1\r\n\r\n"], Protocol::Http1),
        ] {
            let (found, read) = detected(chunks).await.expect("enough was sent");
            assert_eq!((found, read), (protocol, chunks.concat()), "{chunks:?}");
        }
    }

    #[tokio::test]
    async fn a_client_that_disconnects_too_early_is_an_error() {
        for chunks in [&[][..], &[&b"PR"[..]]] {
            let error = detected(chunks).await.expect_err("the protocol is unknown");
            assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
        }
    }
}
