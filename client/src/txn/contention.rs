//! The backoff of `update` and `stm` after a conflict with another client.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::Code;

use crate::client::Client;
use crate::time_limit::OVERTIME;
use crate::types::error::{Error, Kind, Result};

/// The resolution of the timer.
const MIN_DELAY: Duration = Duration::from_millis(1);
/// The longest delay, as a share of the deadline. It shrinks with the square of the time that is
/// left, so a call that has waited long tries far more often than newer ones.
const MAX_DELAY_SHARE: f64 = 0.25;
/// From this many attempts on, the time in the application's function counts towards the deadline.
const SLOW_ATTEMPTS: u32 = 64;

/// The conflicts of one call. At first the time in the application's function does not count
/// towards the deadline, so that a slow function is retried too.
pub(super) struct Contention {
    deadline: Duration,
    began: Instant,
    spent: Duration,
    conflicts: u32,
}

impl Contention {
    pub(super) fn new(client: &Client) -> Contention {
        Contention {
            deadline: client.call_options().deadline,
            began: Instant::now(),
            spent: Duration::ZERO,
            conflicts: 0,
        }
    }

    /// Counts a read that began at `sent` towards the deadline.
    pub(super) fn record_read(&mut self, sent: Instant) {
        self.spent += sent.elapsed();
    }

    /// `client` with the rest of the deadline and the overtime. Without that, contention would end
    /// with an unknown outcome.
    pub(super) fn limit(&self, client: &Client) -> Client {
        let left = self
            .deadline
            .saturating_add(OVERTIME)
            .saturating_sub(self.spent);
        client.with_deadline(left.min(self.deadline))
    }

    /// Waits after the conflict of a write that was `sent` at that time. The delay is a random
    /// multiple of the write's duration, so it suits fast and slow clusters. Whatever was read
    /// before it is stale afterwards.
    ///
    /// # Errors
    /// `CompareFailed`: the deadline has passed.
    pub(super) async fn back_off(&mut self, sent: Instant) -> Result<()> {
        self.conflicts = self.conflicts.saturating_add(1);
        if self.conflicts >= SLOW_ATTEMPTS {
            self.spent = sent - self.began;
        }
        let left = self.deadline.checked_sub(self.spent + sent.elapsed());
        let Some(left) = left.filter(|left| !left.is_zero()) else {
            let Contention {
                conflicts,
                deadline,
                ..
            } = self;
            let text = format!(
                "all {conflicts} attempts within {deadline:?} conflicted with other clients; use a lock or a longer deadline"
            );
            return Err(Error::local(Kind::CompareFailed, Code::Aborted, text));
        };
        let most = sent.elapsed().max(MIN_DELAY) * 4_u32.pow(self.conflicts.min(5));
        let share = MAX_DELAY_SHARE * left.div_duration_f64(self.deadline);
        let delay = most.min(left.mul_f64(share)).mul_f64(fastrand::f64());
        sleep(delay.max(MIN_DELAY)).await;
        self.spent += sent.elapsed();
        Ok(())
    }
}
