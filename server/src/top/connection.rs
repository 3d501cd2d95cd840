//! What one connection does, and who is behind it. Only the connection's shard writes the counters.

use std::collections::HashSet;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock, Weak};

use http::HeaderMap;
use http::header::USER_AGENT;
use keystead_metrics::{Counter, Gauge};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::auth::Credential;

/// The most that is kept of a program's name, which the client chooses.
const PROGRAM_BYTES: usize = 64;
/// The most leases that are counted for one stream.
const LEASES_PER_STREAM: usize = 1 << 16;

/// The counters of a connection. The gateway's calls count for the connection of their HTTP client.
#[derive(Default)]
pub(crate) struct ConnectionLoad {
    /// None for a Unix socket.
    pub(crate) address: Option<SocketAddr>,
    pub(crate) calls: Counter,
    pub(crate) errors: Counter,
    pub(crate) received_bytes: Counter,
    pub(crate) sent_bytes: Counter,
    pub(crate) watches: Gauge,
    /// Notified when an operator disconnects the client.
    pub(crate) disconnect: Notify,
    program: OnceLock<Arc<str>>,
    /// That of the last call that had one.
    credential: Mutex<Option<Arc<Credential>>>,
    streams: Mutex<Vec<Weak<RenewedLeases>>>,
}

/// The leases that one stream has renewed. They count for its connection until it is dropped.
#[derive(Default)]
pub(crate) struct RenewedLeases(Mutex<HashSet<i64>>);

impl ConnectionLoad {
    pub(super) fn new(address: Option<SocketAddr>) -> Self {
        Self {
            address,
            ..Self::default()
        }
    }

    /// Takes the program's name from the first call that has one.
    pub(crate) fn note_program(&self, headers: &HeaderMap) {
        if self.program.get().is_none()
            && let Some(agent) = headers.get(USER_AGENT)
        {
            let word = agent.as_bytes().split(|byte| *byte == b' ').next();
            let word = word.unwrap_or_default();
            let word = String::from_utf8_lossy(&word[..word.len().min(PROGRAM_BYTES)]);
            self.program.get_or_init(|| word.into());
        }
    }

    /// Returns the credential of a call. It is the last call's if both have the same token.
    pub(crate) fn credential(
        &self,
        token: Option<&str>,
        common_name: Option<&Arc<str>>,
    ) -> Option<Arc<Credential>> {
        if token.is_none() && common_name.is_none() {
            return None;
        }
        let mut last = self.credential.lock();
        if last.as_ref().is_none_or(|last| last.token() != token) {
            *last = Some(Arc::new(Credential::new(token, common_name)));
        }
        last.clone()
    }

    /// Begins to count the leases of a stream of renewals.
    pub(crate) fn begin_renewals(&self) -> Arc<RenewedLeases> {
        let (leases, mut streams) = (Arc::default(), self.streams.lock());
        if streams.len() == streams.capacity() {
            streams.retain(|stream| stream.strong_count() > 0);
        }
        streams.push(Arc::downgrade(&leases));
        leases
    }

    pub(super) fn program(&self) -> Option<Arc<str>> {
        self.program.get().cloned()
    }

    pub(super) fn user(&self) -> Option<Arc<str>> {
        self.credential.lock().as_ref()?.user().cloned()
    }

    /// Counts the leases of the open streams that still exist.
    pub(super) fn renewed_leases(&self, exists: &dyn Fn(i64) -> bool) -> u64 {
        let streams = Vec::from_iter(self.streams.lock().iter().filter_map(Weak::upgrade));
        let count = |stream: &Arc<RenewedLeases>| {
            // The shard must not wait for the look-ups.
            let ids = stream.0.lock().clone();
            ids.into_iter().filter(|id| exists(*id)).count() as u64
        };
        streams.iter().map(count).sum()
    }
}

impl RenewedLeases {
    /// Notes a renewal. Leases that have ended are forgotten before the set grows.
    pub(crate) fn note(&self, id: i64, exists: impl Fn(i64) -> bool) {
        let mut ids = self.0.lock();
        if ids.len() >= LEASES_PER_STREAM || ids.contains(&id) {
            return;
        }
        if ids.len() == ids.capacity() {
            ids.retain(|id| exists(*id));
            let kept = ids.len();
            ids.reserve(kept);
        }
        ids.insert(id);
    }
}
