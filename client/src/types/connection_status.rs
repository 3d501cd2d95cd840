//! What an application can read about its client's connection, for metrics.

use std::sync::atomic::AtomicU64;
use std::time::SystemTime;

/// The result of [`Client::connection_status`](crate::Client::connection_status). The counts cover
/// the client and its clones, and only increase.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ConnectionStatus {
    /// False before the first connection, while every endpoint is unreachable or cannot serve, as
    /// without a leader, and while the cluster rejects the client's credentials.
    pub connected: bool,
    /// Since when the client has been connected, or the cluster unavailable.
    pub since: SystemTime,
    /// Why the cluster is unavailable; `None` while connected.
    pub cause: Option<String>,
    /// The endpoint of the latest connection; `None` before the first.
    pub endpoint: Option<String>,
    /// The requests that have ended, including those of locks and other recipes. Retries, watches
    /// and lease renewals do not count.
    pub calls: u64,
    /// The calls that ended with an error.
    pub failures: u64,
    /// The connections that replaced a lost one.
    pub reconnections: u64,
    /// The sessions that ended although the application had not closed them.
    pub lost_sessions: u64,
}

/// The counts of a [`ConnectionStatus`].
#[derive(Default)]
pub(crate) struct Counters {
    pub calls: AtomicU64,
    pub failures: AtomicU64,
    pub reconnections: AtomicU64,
    pub lost_sessions: AtomicU64,
}
