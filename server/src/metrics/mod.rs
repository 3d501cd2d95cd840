//! The member's metrics for Prometheus. They have the names, types, labels and help texts of etcd's
//! metrics where those apply, and names with `keystead_` where etcd has none.
//!
//! Each thread counts for itself, and [`render`] adds up the counts when Prometheus scrapes them.
//! Nothing is computed between scrapes. docs/monitoring.md describes the metrics for operators.

mod call_meter;
mod calls;
mod changes;
mod disks;
mod families;
mod health;
mod lease;
mod memory;
mod network;
mod process;
mod queues;
mod server;
mod shard;
mod slow_request;
mod standby;
mod store;

use std::sync::Arc;

use keystead_counters::{Histogram, doubling};

use crate::lease::Lessor;
use crate::local_member::LocalMember;
use crate::rpc::Rpc;
use changes::ChangeStreams;
use families::Families;
use health::HealthChecks;

pub use call_meter::ClientMeter;
pub(crate) use call_meter::{CallMeter, ReceivedMeter};
#[cfg(test)]
pub(crate) use calls::ShardCalls;
pub(crate) use shard::ShardMetrics;

/// The content type of the text from [`render`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8; escaping=underscores";

/// Buckets from 10 ms to 164 s.
static HASHES: [u64; 15] = doubling(10_000_000);
/// Buckets from 10 ms to 11 minutes.
static SNAPSHOTS: [u64; 17] = doubling(10_000_000);

/// The counters of the server. A member has one instance.
pub struct Metrics {
    /// The counters of each shard, by its number.
    pub(crate) shards: Vec<Arc<ShardMetrics>>,
    lessor: Arc<Lessor>,
    /// The results of health checks.
    pub(crate) health: HealthChecks,
    /// The duration of hashing the whole store, in nanoseconds.
    pub(crate) hashes: Histogram,
    /// The duration of hashing the history up to a revision.
    pub(crate) revision_hashes: Histogram,
    /// The duration of sending a snapshot to a client.
    pub(crate) snapshots: Histogram,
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
            changes: ChangeStreams::default(),
        }
    }

    /// Adds up a counter of all shards.
    fn sum(&self, count: impl Fn(&ShardMetrics) -> u64) -> u64 {
        self.shards.iter().map(|shard| count(shard)).sum()
    }
}

/// Returns the text of `/metrics`. It takes about a millisecond and only briefly holds locks that
/// writes need.
pub fn render(member: &LocalMember) -> String {
    let mut families = Families::default();
    let calls: Vec<_> = member
        .metrics
        .shards
        .iter()
        .map(|shard| shard.calls.clone())
        .collect();
    calls::collect(&calls, &mut families);
    server::collect(member, &calls, &mut families);
    store::collect(member, &calls, &mut families);
    lease::collect(member.metrics.lessor.metrics(), &mut families);
    network::collect(member, &mut families);
    health::collect(&member.metrics.health, &mut families);
    queues::collect(member, &mut families);
    memory::collect(&member.budget, &mut families);
    disks::collect(member, &mut families);
    changes::collect(member, &mut families);
    standby::collect(member, &mut families);
    process::collect(&mut families);
    families.text()
}
