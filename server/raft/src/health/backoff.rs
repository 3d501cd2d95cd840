//! A pause that doubles while its cause recurs. Times count from any fixed instant.

use std::time::Duration;

#[derive(Clone, Copy)]
pub(crate) struct Backoff {
    first: Duration,
    longest: Duration,
    pause: Duration,
    began: Duration,
    /// The last result of [`Self::hold`].
    holds: bool,
}

impl Backoff {
    pub(crate) fn new(first: Duration, longest: Duration) -> Self {
        Self {
            first,
            longest,
            pause: Duration::ZERO,
            began: Duration::ZERO,
            holds: false,
        }
    }

    /// Begins the next pause. After four times the longest one, the earlier ones are forgotten.
    pub(crate) fn begin(&mut self, now: Duration) {
        let factor = if now < self.began + 4 * self.longest {
            2
        } else {
            0
        };
        self.pause = (factor * self.pause).clamp(self.first, self.longest);
        self.began = now;
    }

    pub(crate) fn is_over(&self, now: Duration) -> bool {
        now >= self.began + self.pause
    }

    /// Whether a fault counts: while it `is_present`, and for one pause afterwards.
    pub(crate) fn hold(&mut self, now: Duration, is_present: bool) -> bool {
        if is_present && !self.holds {
            self.begin(now);
        } else if is_present {
            self.began = now;
        }
        self.holds = !self.is_over(now);
        self.holds
    }
}
