//! One connection to one address: its socket, TLS, HTTP/2 and pings. Nothing here retries a call or
//! chooses an address.

pub(super) mod activity;
mod cluster_check;
pub(super) mod connection;
mod connection_task;
pub(super) mod dial;
pub(crate) mod http1;
#[cfg(all(test, unix))]
pub(crate) mod in_memory;
mod keepalive;
pub(super) mod progress;
mod send_queue;
mod socket;
#[cfg_attr(not(feature = "tls"), path = "without_tls.rs")]
mod tls;
mod upload;
