//! One connection to one address: its socket, TLS, HTTP/2 and pings. Nothing here retries a call or
//! chooses an address.

mod activity;
pub(super) mod cluster_check;
mod confirmation;
pub(super) mod connection;
pub(super) mod dial;
pub(crate) mod http1;
#[cfg(all(test, unix))]
pub(crate) mod in_memory;
pub(super) mod keepalive;
pub(super) mod progress;
mod race;
mod socket;
#[cfg_attr(not(feature = "tls"), path = "without_tls.rs")]
pub(super) mod tls;
mod upload;
