//! Exponential backoff with an upper limit. Random jitter keeps clients from retrying in step.

use std::ops::Range;
use std::time::Duration;

use fastrand::Rng;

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

/// Before a handshake with an address that has already had one. Four fit into the time that a late
/// renewal leaves.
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

    /// The delay after `failures` consecutive failures (at least one): half of it is fixed, half is
    /// random.
    pub(crate) fn after(self, failures: u32) -> Duration {
        draw(
            self.range_after(failures),
            &mut Rng::with_seed(fastrand::u64(..)),
        )
    }

    /// The range from which [`Backoff::after`] draws.
    pub(crate) fn range_after(self, failures: u32) -> Range<Duration> {
        let doublings = failures.saturating_sub(1).min(16);
        self.range(self.min.saturating_mul(1 << doublings))
    }

    /// The range that doubling has reached after `time`, however many callers have failed in it.
    pub(crate) fn range_after_failing_for(self, time: Duration) -> Range<Duration> {
        self.range(self.min + time * 4 / 3)
    }

    fn range(self, full: Duration) -> Range<Duration> {
        let full = full.min(self.max);
        full / 2..full
    }
}

/// A random duration in `range`.
pub(crate) fn draw(range: Range<Duration>, rng: &mut Rng) -> Duration {
    range.start + (range.end - range.start).mul_f64(rng.f64())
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
