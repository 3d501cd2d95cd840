//! The lessor's counters for metrics. Any thread may write them, because leases change much less
//! often than keys.

use keystead_metrics::{Histogram, SharedCounter, doubling};

/// Buckets from a second to three months.
static TTLS_SECS: [u64; 24] = doubling(1);

/// The counters of granted, revoked and renewed leases.
#[derive(Debug)]
pub struct LeaseMetrics {
    /// The granted leases.
    pub granted: SharedCounter,
    /// The revoked and expired leases.
    pub revoked: SharedCounter,
    /// The renewals by this member as the leader.
    pub renewed: SharedCounter,
    /// The expired leases that this member revoked as the leader.
    pub expired: SharedCounter,
    /// The keepalive streams that this member refused, or closed because it could not renew.
    pub keepalives_refused: SharedCounter,
    /// The keepalives whose responses were late.
    pub keepalives_delayed: SharedCounter,
    /// The TTLs of the granted leases, in seconds.
    pub ttls_secs: Histogram,
}

impl Default for LeaseMetrics {
    fn default() -> Self {
        Self {
            granted: SharedCounter::default(),
            revoked: SharedCounter::default(),
            renewed: SharedCounter::default(),
            expired: SharedCounter::default(),
            keepalives_refused: SharedCounter::default(),
            keepalives_delayed: SharedCounter::default(),
            ttls_secs: Histogram::new(&TTLS_SECS),
        }
    }
}
