//! Connects to an endpoint for HTTP/1.1, in which members serve `/metrics`, `/health` and
//! `/version`.

use std::io;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::lookup_host;
use tokio::task::JoinSet;

use super::dial::open_socket;
use super::tls::Encryption;
use crate::config::options::Tls;
use crate::config::settings::Extras;
use crate::engine::channel::endpoint::address::Address;
use crate::types::error::Result;

/// Opens sockets to one endpoint, with a client's certificates. The caller speaks HTTP/1.1 on them.
pub struct HttpDialler {
    address: Address,
    encryption: Arc<Encryption>,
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
            encryption: Encryption::new(tls, &Extras::default(), "http/1.1")?.into(),
        })
    }

    /// The `Host` header of requests.
    pub fn host(&self) -> &str {
        self.address.authority.as_str()
    }

    /// Connects to the fastest address of the endpoint, without a time limit.
    ///
    /// # Errors
    /// The endpoint cannot be reached, or the TLS handshake failed.
    pub async fn dial(&self) -> io::Result<impl AsyncRead + AsyncWrite + Send + Unpin + use<>> {
        let addresses = match self.address.host_name() {
            Some(host) => Vec::from_iter(lookup_host(host).await?.map(|it| self.address.at(it))),
            None => vec![self.address.clone()],
        };
        let mut dials = JoinSet::from_iter(addresses.into_iter().map(|address| {
            let encryption = self.encryption.clone();
            async move { open_socket(&address, &encryption, || ()).await }
        }));
        let mut failure = io::ErrorKind::AddrNotAvailable.into();
        while let Some(dialled) = dials.join_next().await {
            match dialled? {
                Ok((socket, ..)) => return Ok(socket),
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }
}
