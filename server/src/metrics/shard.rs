//! The counters of one shard. Its thread writes them, and a scrape reads them.

use std::sync::{Arc, OnceLock};

use keystead_metrics::{Counter, Gauge};
use keystead_state::Refusal;

use super::calls::ShardCalls;
use crate::rpc::Rpc;
use crate::watch::WatchMetrics;

/// The counters of one shard.
pub(crate) struct ShardMetrics {
    /// The shard's calls.
    pub(crate) calls: Arc<ShardCalls>,
    /// The shard's watchers. Set when the shard has started.
    pub(crate) watch: OnceLock<Arc<WatchMetrics>>,
    /// The writes that wait for consensus.
    pub(crate) pending_proposals: Gauge,
    /// The writes that failed in consensus. They may have been applied.
    pub(crate) failed_proposals: Counter,
}

impl ShardMetrics {
    pub(super) fn new(rpcs: &[&'static Rpc], extensive: bool) -> Self {
        Self {
            calls: Arc::new(ShardCalls::new(rpcs, extensive)),
            watch: OnceLock::new(),
            pending_proposals: Gauge::default(),
            failed_proposals: Counter::default(),
        }
    }

    /// Counts a refused write if consensus is the cause, not the request.
    pub(crate) fn note_refusal(&self, refusal: &Refusal) {
        let failed = matches!(
            refusal,
            Refusal::Timeout
                | Refusal::LeaderLost
                | Refusal::ConnectionLost
                | Refusal::NoLeader
                | Refusal::Stopped
        );
        self.failed_proposals.add(u64::from(failed));
    }
}
