//! Two clocks that cannot be set and never go back. They run at the same rate, so their difference
//! is the time in suspend.

use std::time::Duration;

use crate::os;

/// The time since the machine started, including the time that it was suspended.
pub fn time_since_boot() -> Duration {
    os::time_since_boot()
}

/// The time since the machine started, without the time that it was suspended.
/// [`std::time::Instant`] reads this clock.
pub fn time_awake() -> Duration {
    os::time_awake()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_clocks_advance_and_the_one_that_stops_is_never_ahead() {
        let pause = Duration::from_millis(2);
        let (awake, since_boot) = (time_awake(), time_since_boot());
        assert!(awake <= since_boot);
        std::thread::sleep(2 * pause);
        assert!(time_awake() >= awake + pause);
        assert!(time_since_boot() >= since_boot + pause);
    }
}
