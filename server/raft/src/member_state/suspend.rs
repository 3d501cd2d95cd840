//! Detects that the machine was suspended. openraft uses a clock that stops during a suspend. After
//! the machine resumes, an old acknowledgement therefore looks recent to a leader that may have
//! been replaced in the meantime.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use keystead_platform::{time_awake, time_since_boot};

/// Shorter suspends cannot be distinguished from the time between two readings of the clocks.
const SHORTEST_MS: u64 = 50;

/// Compares a clock that continues during suspends with one that stops.
pub(crate) struct SuspendDetector {
    /// The total time in suspend at the last reading.
    suspended_ms: AtomicU64,
    /// When the last suspend was detected, on the clock that stops.
    resumed_ms: AtomicU64,
}

impl SuspendDetector {
    pub(crate) fn new() -> Self {
        let (suspended, _) = read_clocks();
        Self {
            suspended_ms: AtomicU64::new(suspended),
            resumed_ms: AtomicU64::new(0),
        }
    }

    /// The time since the last suspend was detected, on the clock that stops.
    pub(crate) fn awake(&self) -> Duration {
        let (suspended, now) = read_clocks();
        self.awake_at(suspended, now)
    }

    /// Makes it look as if the machine had just resumed after an hour.
    #[cfg(test)]
    pub(crate) fn pretend_to_resume(&self) {
        let (suspended, now) = read_clocks();
        self.awake_at(suspended + 3_600_000, now);
    }

    fn awake_at(&self, suspended_ms: u64, now_ms: u64) -> Duration {
        let known = self.suspended_ms.fetch_max(suspended_ms, Ordering::AcqRel);
        if suspended_ms >= known + SHORTEST_MS {
            self.resumed_ms.store(now_ms, Ordering::Release);
        }
        Duration::from_millis(now_ms.saturating_sub(self.resumed_ms.load(Ordering::Acquire)))
    }
}

/// Returns the total time in suspend and the time on the clock that stops, in milliseconds. The
/// clock that stops is read last, so that a thread that is interrupted between the readings sees a
/// shorter suspend, never one that did not happen.
fn read_clocks() -> (u64, u64) {
    let boot = time_since_boot().as_millis() as u64;
    let awake = time_awake().as_millis() as u64;
    (boot.saturating_sub(awake), awake)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_awake_starts_again_after_a_suspend() {
        let detector = SuspendDetector::new();
        let known = detector.suspended_ms.load(Ordering::Relaxed);
        let awake = |suspended, now| detector.awake_at(known + suspended, now);
        assert_eq!(awake(0, 10_000), Duration::from_secs(10));
        assert_eq!(awake(1, 10_100), Duration::from_millis(10_100), "jitter");
        // An hour in suspend, detected at once, and a reading 100 ms later.
        assert_eq!(awake(3_600_000, 10_200), Duration::ZERO);
        assert_eq!(awake(3_600_001, 10_300), Duration::from_millis(100));
    }

    #[test]
    fn a_machine_that_is_awake_was_never_suspended() {
        let detector = SuspendDetector::new();
        assert!(detector.awake() >= Duration::from_millis(1));
        assert_eq!(detector.resumed_ms.load(Ordering::Relaxed), 0);
    }
}
