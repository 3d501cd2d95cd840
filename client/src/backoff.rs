//! Exponential backoff with an upper limit. Random jitter keeps clients from retrying in step.

use std::time::Duration;

/// Doubles from `min` up to `max`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backoff {
    min: Duration,
    max: Duration,
}

/// Between attempts of one call, and between dials that fail. A restarted member is usually back
/// within a second.
pub(crate) const ATTEMPTS: Backoff = Backoff {
    min: Duration::from_millis(25),
    max: Duration::from_secs(2),
};

/// The same backoff with higher limits, for an address that has already had a handshake.
pub(crate) const HANDSHAKES: Backoff = Backoff {
    min: Duration::from_millis(250),
    max: Duration::from_secs(16),
};

/// Between attempts that the server refuses until an operator intervenes. Each may cost it a
/// password check.
pub(crate) const REFUSALS: Backoff = Backoff {
    min: Duration::from_millis(250),
    max: Duration::from_secs(4),
};

/// Between rounds of an optimistic transaction whose compare failed because another client wrote
/// first.
pub(crate) const CONTENTION: Backoff = Backoff {
    min: Duration::from_millis(1),
    max: Duration::from_millis(250),
};

impl Backoff {
    /// The same backoff, with no delay above `limit`.
    pub(crate) fn at_most(self, limit: Duration) -> Backoff {
        Backoff {
            max: self.max.min(limit),
            ..self
        }
    }

    /// The same backoff for attempts that go to so many targets in turn.
    pub(crate) fn shared_by(self, targets: usize) -> Backoff {
        self.at_most(self.max / targets.max(1) as u32)
    }

    /// The delay after `failures` consecutive failures (at least one): half of it is fixed, half is
    /// random.
    pub(crate) fn after(self, failures: u32) -> Duration {
        let doublings = failures.saturating_sub(1).min(16);
        self.jitter(self.min.saturating_mul(1 << doublings))
    }

    /// The delay that doubling has reached after `time`, however many callers have failed in it.
    pub(crate) fn after_failing_for(self, time: Duration) -> Duration {
        self.jitter(self.min + time * 4 / 3)
    }

    fn jitter(self, full: Duration) -> Duration {
        full.min(self.max).mul_f64(0.5 + fastrand::f64() / 2.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_its_limit() {
        for (failures, full) in [(1, 25), (2, 50), (3, 100), (8, 2000), (u32::MAX, 2000)] {
            let full = Duration::from_millis(full);
            let wait = ATTEMPTS.after(failures);
            assert!(wait >= full / 2 && wait <= full, "{failures}: {wait:?}");
        }
    }
}
