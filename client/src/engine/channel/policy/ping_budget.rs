//! Limits the rate of pings with a token bucket.

use tokio::time::Instant;

use super::timing::PING_INTERVAL;

/// One for each connection, and one more.
const BURST: u32 = 4;

pub(super) struct PingBudget {
    /// When the bucket is full again.
    full: Instant,
}

impl PingBudget {
    pub(super) fn new(now: Instant) -> PingBudget {
        PingBudget { full: now }
    }

    /// Returns whether a ping is allowed, and then counts it.
    pub(super) fn take(&mut self, now: Instant) -> bool {
        let is_allowed = self.next(now) == now;
        if is_allowed {
            self.full = self.full.max(now) + PING_INTERVAL;
        }
        is_allowed
    }

    /// When the next ping is allowed.
    pub(super) fn next(&self, now: Instant) -> Instant {
        now + (self.full - now).saturating_sub(PING_INTERVAL * (BURST - 1))
    }
}
