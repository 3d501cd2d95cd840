//! The member's metrics for Prometheus. They have the names, types, labels and help texts of etcd's
//! metrics where those apply, and names with `keystead_` where etcd has none.
//!
//! Each thread counts for itself, and `exporter/` adds up the counts when Prometheus scrapes them.
//! Nothing is computed between scrapes. docs/monitoring.md describes the metrics for operators.

mod call_meter;
pub(crate) mod calls;
pub(crate) mod changes;
pub(crate) mod health;
mod refused_call;
mod shard;
mod slow_request;

use std::sync::Arc;

use keystead_metrics::{Gauge, Histogram, SharedCounter, doubling};

use crate::lease::Lessor;
use crate::rpc::Rpc;
use changes::ChangeStreams;
use health::HealthChecks;

pub use call_meter::ClientMeter;
pub(crate) use call_meter::{CallMeter, ReceivedMeter};
#[cfg(test)]
pub(crate) use calls::ShardCalls;
pub(crate) use shard::ShardMetrics;

/// Buckets from 10 ms to 164 s.
static HASHES: [u64; 15] = doubling(10_000_000);
/// Buckets from 10 ms to 11 minutes.
static SNAPSHOTS: [u64; 17] = doubling(10_000_000);

/// The counters of the server. A member has one instance.
pub struct Metrics {
    /// The counters of each shard, by its number.
    pub(crate) shards: Vec<Arc<ShardMetrics>>,
    /// The source of the metrics of leases.
    pub(crate) lessor: Arc<Lessor>,
    /// The results of health checks.
    pub(crate) health: HealthChecks,
    /// The duration of hashing the whole store, in nanoseconds.
    pub(crate) hashes: Histogram,
    /// The duration of hashing the history up to a revision.
    pub(crate) revision_hashes: Histogram,
    /// The duration of sending a snapshot to a client.
    pub(crate) snapshots: Histogram,
    /// The ranges that got fewer keys than their limit because of the memory budget.
    pub(crate) shortened_pages: SharedCounter,
    /// The compactions that this member has made because its store was near the quota.
    pub(crate) early_compactions: SharedCounter,
    /// The history that the member has found for the next one.
    pub(crate) compactable_bytes: Gauge,
    /// When a scrub has last verified the whole store, in seconds since 1970.
    pub(crate) scrubbed_at_secs: Gauge,
    /// 1 if the scrub's last step has failed.
    pub(crate) is_scrub_failing: Gauge,
    /// 1 if no scrub has verified the store for two intervals.
    pub(crate) is_scrub_overdue: Gauge,
    /// The streams of backups and standbys.
    pub(crate) changes: ChangeStreams,
}

impl Metrics {
    /// Creates counters at zero. `extensive` also measures the duration of calls.
    pub(crate) fn new(
        shards: usize,
        rpcs: &[&'static Rpc],
        extensive: bool,
        lessor: Arc<Lessor>,
    ) -> Self {
        let shards = (0..shards).map(|_| Arc::new(ShardMetrics::new(rpcs, extensive)));
        Self {
            shards: shards.collect(),
            lessor,
            health: HealthChecks::default(),
            hashes: Histogram::new(&HASHES),
            revision_hashes: Histogram::new(&HASHES),
            snapshots: Histogram::new(&SNAPSHOTS),
            shortened_pages: SharedCounter::default(),
            early_compactions: SharedCounter::default(),
            compactable_bytes: Gauge::default(),
            scrubbed_at_secs: Gauge::default(),
            is_scrub_failing: Gauge::default(),
            is_scrub_overdue: Gauge::default(),
            changes: ChangeStreams::default(),
        }
    }

    /// Adds up a counter of all shards.
    pub(crate) fn sum(&self, count: impl Fn(&ShardMetrics) -> u64) -> u64 {
        self.shards.iter().map(|shard| count(shard)).sum()
    }
}
