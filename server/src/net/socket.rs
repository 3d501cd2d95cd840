//! A client's connection of any kind: TCP, a Unix socket, TLS or the gateway's pipe.

use tokio::io::{AsyncRead, AsyncWrite};

/// All kinds have this one type, so that h2 and hyper are compiled once.
pub(super) type ClientSocket = Box<dyn ByteStream>;

pub(super) trait ByteStream: AsyncRead + AsyncWrite + Unpin {}

impl<S: AsyncRead + AsyncWrite + Unpin> ByteStream for S {}
