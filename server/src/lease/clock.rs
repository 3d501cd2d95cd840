//! The clock that measures lease deadlines. Only the lessor reads it.

use std::time::Duration;

/// A monotonic clock.
pub trait Clock: Send + Sync {
    /// The time since a fixed moment. It never goes back.
    fn now(&self) -> Duration;
}

/// The time since boot. It cannot be set, and it counts the time that the machine was suspended. A
/// leader that was suspended past a deadline notices that when it wakes.
#[derive(Clone, Copy, Debug, Default)]
pub struct BootClock;

impl Clock for BootClock {
    fn now(&self) -> Duration {
        keystead_platform::time_since_boot()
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
