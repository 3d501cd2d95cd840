//! Logs the connections and requests that are refused before they reach a service. Their clients
//! often see only a closed connection or a reset stream, so the log must name the cause. Each kind
//! of line has a fixed message, by which the log bounds its rate.

use std::fmt::Display;
use std::net::SocketAddr;

use crate::log_text::shorten;

/// Logs a connection that the member closes, with etcd's text.
#[cold]
pub(super) fn connection(remote: Option<SocketAddr>, cause: &dyn Display) {
    warn("rejected connection on client endpoint", remote, cause);
}

/// Logs a refused request whose connection stays open.
#[cold]
pub(crate) fn request(remote: Option<SocketAddr>, cause: &dyn Display) {
    warn("rejected request on client endpoint", remote, cause);
}

/// Logs a request for a host that is not allowed, with etcd's text.
#[cold]
pub(crate) fn host(host: &str) {
    tracing::warn!(
        host = shorten(host),
        "rejecting HTTP request to prevent DNS rebinding attacks"
    );
}

fn warn(message: &str, remote: Option<SocketAddr>, cause: &dyn Display) {
    tracing::warn!(
        "remote-addr" = remote.map(|address| address.to_string()),
        error = shorten(&cause.to_string()),
        "{message}"
    );
}
