//! Tells the owner of a stream when to open it again.
//!
//! The pause counts from the previous attempt, so it overlaps the balancer's wait for a connection.
//! It matters after failures that the balancer does not see, such as a refused password.

use tokio::time::Instant;

use crate::engine::channel::policy::timing::STABLE_AGE;
use crate::types::backoff::Backoff;

/// Paces the attempts to open one stream.
#[derive(Debug)]
pub struct Pacer {
    backoff: Backoff,
    /// Quick failures in a row.
    failures: u32,
    resumed: Instant,
}

impl Pacer {
    pub(crate) fn new(backoff: Backoff) -> Pacer {
        Pacer {
            backoff,
            failures: 0,
            resumed: Instant::now(),
        }
    }

    /// Records that the stream has failed or could not be opened. Returns the end of the pause, if
    /// there must be one.
    pub fn failed(&mut self) -> Option<Instant> {
        let now = Instant::now();
        self.failures = match now >= self.resumed + STABLE_AGE {
            true => 0,
            false => self.failures.saturating_add(1),
        };
        self.resumed = now.max(self.resumed + self.backoff.after(self.failures));
        (self.resumed > now).then_some(self.resumed)
    }
}
