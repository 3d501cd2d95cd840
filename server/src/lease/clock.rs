//! The clock that measures lease deadlines. Only the lessor reads it.

use std::time::Duration;

use parking_lot::Mutex;

/// How often a [`RunningClock`] is read at least.
pub(super) const TICK: Duration = Duration::from_millis(250);
/// If there was no reading for longer than this, the process did not run. The shortest TTL is well
/// above it.
const LONGEST_GAP: Duration = Duration::from_millis(750);

/// A monotonic clock.
pub trait Clock: Send + Sync {
    /// The time since a fixed moment. It never goes back.
    fn now(&self) -> Duration;
}

/// The time since boot. It cannot be set, and it counts the time that the machine was suspended.
#[derive(Clone, Copy, Debug, Default)]
pub struct BootClock;

impl Clock for BootClock {
    fn now(&self) -> Duration {
        keystead_platform::time_since_boot()
    }
}

/// The time in which this process ran. A member that is frozen cannot receive renewals, so that
/// time must not count for leases. [`monitor_leader`](super::monitor_leader) must run concurrently.
pub struct RunningClock<C> {
    clock: C,
    /// The last reading of `clock`, and this clock's time then.
    last: Mutex<(Duration, Duration)>,
}

impl<C: Clock> RunningClock<C> {
    /// A clock that follows `clock` while the process runs.
    pub fn new(clock: C) -> Self {
        let last = Mutex::new((clock.now(), Duration::ZERO));
        Self { clock, last }
    }
}

impl<C: Clock> Clock for RunningClock<C> {
    fn now(&self) -> Duration {
        let (read, ran) = &mut *self.last.lock();
        let now = self.clock.now();
        let gap = now.saturating_sub(std::mem::replace(read, now));
        // A gap counts as one tick, so that leases still expire on a machine that is always late.
        let was_frozen = gap > LONGEST_GAP;
        *ran += if was_frozen { TICK } else { gap };
        *ran
    }
}

/// A clock that only tests advance.
#[cfg(test)]
#[derive(Default)]
pub(super) struct ManualClock(parking_lot::Mutex<Duration>);

#[cfg(test)]
impl ManualClock {
    /// Advances the clock.
    pub(super) fn sleep(&self, millis: u64) {
        *self.0.lock() += Duration::from_millis(millis);
    }
}

#[cfg(test)]
impl Clock for ManualClock {
    fn now(&self) -> Duration {
        *self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_running_clock_counts_a_freeze_as_one_tick() {
        let running = RunningClock::new(ManualClock::default());
        for (gap, expected) in [(250, 250), (750, 1000), (60_000, 1250), (1, 1251)] {
            running.clock.sleep(gap);
            assert_eq!(running.now(), Duration::from_millis(expected));
        }
    }
}
