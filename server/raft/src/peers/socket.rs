//! The interface of the sockets between members: TCP, Unix, TLS and simulated ones.

use tokio::io::{AsyncRead, AsyncWrite, ReadHalf, WriteHalf};

use super::frame::{self, FrameReader};

/// A stream socket of any kind.
pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// The two halves of a connection.
pub(crate) struct OpenConnection {
    pub(crate) frames: FrameReader<ReadHalf<Box<dyn Socket>>>,
    pub(crate) writer: WriteHalf<Box<dyn Socket>>,
}

impl OpenConnection {
    /// A connection that is ready for its handshake.
    pub(crate) fn over(socket: Box<dyn Socket>) -> Self {
        let (reader, writer) = tokio::io::split(socket);
        let frames = FrameReader::new(reader, frame::HANDSHAKE_BYTES);
        Self { frames, writer }
    }
}
