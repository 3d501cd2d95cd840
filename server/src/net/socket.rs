//! A client's connection of any kind: TCP, a Unix socket, TLS or the gateway's pipe.

use std::net::SocketAddr;
use std::sync::Arc;

use keystead_tls::Holder;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::client_certificates::InUse;

/// All kinds have this one type, so that h2 and hyper are compiled once.
pub(super) type ClientSocket = Box<dyn ByteStream>;

pub(super) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for S {}

/// The client of a connection.
#[derive(Clone, Default)]
pub struct Client {
    /// None for a Unix socket.
    pub address: Option<SocketAddr>,
    /// From the verified certificate of the client.
    pub common_name: Option<Arc<str>>,
    /// The holder of that certificate, if the cluster can revoke it.
    pub holder: Option<Arc<Holder>>,
    /// Reports when that certificate expires.
    pub(crate) certificate: Option<Arc<InUse>>,
    /// Whether the connection uses TLS.
    pub encrypted: bool,
    /// Whether it is the member's own gateway, which has taken the memory for its requests already.
    pub is_gateway: bool,
}
