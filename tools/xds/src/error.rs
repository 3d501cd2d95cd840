//! Why an xDS server does not start.

use std::io;
use std::net::SocketAddr;

/// Why an xDS server does not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A socket could not be opened.
    #[error("cannot listen for {protocol} on {address}: {cause}")]
    Listen {
        /// What the socket was for.
        protocol: &'static str,
        /// The address from the options.
        address: SocketAddr,
        /// The system's error.
        cause: io::Error,
    },
    /// A certificate or the key cannot be used.
    #[error("cannot set up TLS for xDS: {0}")]
    Tls(io::Error),
    /// The options have two service configs for this service, or for all services.
    #[error("there are two service configs for {}", .0.as_deref().unwrap_or("all services"))]
    DuplicateServiceConfig(Option<String>),
    /// The cluster refused the first read of the registry.
    #[error("cannot read the registry: {0}")]
    Registry(keystead_client::Error),
}
