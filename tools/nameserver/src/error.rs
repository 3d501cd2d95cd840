//! Why a nameserver does not start, or stops.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// The longest TTL that DNS allows (RFC 2181).
pub(crate) const MAX_TTL_SECS: u32 = i32::MAX as u32;

/// Why a nameserver does not start, or stops.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// DNS cannot carry this TTL.
    #[error("the TTL must be a whole number of seconds, at most {MAX_TTL_SECS}, but it is {0:?}")]
    Ttl(Duration),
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
    /// The UDP socket failed for good.
    #[error("cannot receive DNS queries any more: {0}")]
    Receive(io::Error),
    /// The cluster refused the first read of the registry.
    #[error("cannot read the registry: {0}")]
    Registry(keystead_client::Error),
}
