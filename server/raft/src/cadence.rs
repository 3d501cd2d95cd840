//! A common schedule for a member's periodic checks.
//!
//! A check costs far less than waking its thread. Checks that sleep independently drift apart, and
//! each wakes the thread. Here all periods count from one instant, so their ticks coincide.

use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep, interval_at, sleep_until};

/// The instant from which a member's periodic checks count. Periods must not be zero.
#[derive(Clone, Copy, Debug)]
pub struct Cadence(Instant);

impl Cadence {
    pub(crate) fn from_now() -> Self {
        Self(Instant::now())
    }

    /// Sleeps until the next multiple of `period`.
    pub fn tick(self, period: Duration) -> Sleep {
        sleep_until(self.next(period))
    }

    /// Ticks at each multiple of `period`. Unlike [`tick`](Self::tick), it keeps a tick that passes
    /// while its task does other work.
    pub fn interval(self, period: Duration) -> Interval {
        let mut ticks = interval_at(self.next(period), period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        ticks
    }

    fn next(self, period: Duration) -> Instant {
        let now = Instant::now();
        let into_period = (now - self.0).as_nanos() % period.as_nanos();
        now + (period - Duration::from_nanos(into_period as u64))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn ticks_stay_on_multiples_of_their_period_however_long_the_work_takes() {
        let (cadence, period) = (Cadence::from_now(), Duration::from_millis(100));
        for (work_ms, tick_ms) in [(0, 100), (30, 200), (250, 500)] {
            sleep(Duration::from_millis(work_ms)).await;
            cadence.tick(period).await;
            assert_eq!(cadence.0.elapsed().as_millis(), tick_ms);
        }
    }
}
