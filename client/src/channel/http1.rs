//! Connects to an endpoint for HTTP/1.1, in which members serve `/metrics`, `/health` and `/version`.

use std::io;

use tokio::io::{AsyncRead, AsyncWrite};

use super::address::Address;
use super::dial::open_socket;
use super::tls::Encryption;
use crate::error::Result;
use crate::options::{Pem, Tls};

/// Opens sockets to one endpoint, with a client's certificates. The caller speaks HTTP/1.1 on them.
pub struct HttpDialler {
    address: Address,
    encryption: Encryption,
}

debug_fields!(HttpDialler, |it| host: it.host());

impl HttpDialler {
    /// Creates a dialler without connecting.
    ///
    /// # Errors
    /// `InvalidArgument`: the endpoint is not valid.
    pub fn new(endpoint: &str, tls: Tls) -> Result<HttpDialler> {
        Ok(HttpDialler {
            address: Address::parse(endpoint)?,
            encryption: Encryption::new(tls, &Pem::default(), "http/1.1")?,
        })
    }

    /// The `Host` header of requests.
    pub fn host(&self) -> &str {
        self.address.authority.as_str()
    }

    /// Connects, without a time limit.
    ///
    /// # Errors
    /// The endpoint cannot be reached, or the TLS handshake failed.
    pub async fn dial(&self) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
        let dialled = open_socket(&self.address.target, &self.encryption).await?;
        Ok(dialled.socket)
    }
}
