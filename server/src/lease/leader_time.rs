//! Measures the time during which this member has had a working leader, itself or another member.
//! Clients can renew leases only during that time. A plain value without a clock: callers pass the
//! time.

use std::time::Duration;

/// A clock that stops while there is no leader.
#[derive(Clone, Copy, Default)]
pub(super) struct LeaderTime {
    /// The clock's time at the last observation.
    total: Duration,
    /// When the last observation was made, if it found a leader.
    running_since: Option<Duration>,
    /// The term of the latest leader, and the clock's time when it began.
    term: (u64, Duration),
    previous_term_length: Duration,
}

impl LeaderTime {
    pub(super) fn at(&self, now: Duration) -> Duration {
        self.total + now.saturating_sub(self.running_since.unwrap_or(now))
    }

    /// Notes the term of the active leader at `now`, if there is one.
    pub(super) fn observe(&mut self, term: Option<u64>, now: Duration) {
        self.total = self.at(now);
        self.running_since = term.map(|_| now);
        if let Some(term) = term.filter(|term| *term != self.term.0) {
            self.previous_term_length = self.total - self.term.1;
            self.term = (term, self.total);
        }
    }

    /// Notes that this member was elected. Returns how long it has seen the previous leader work.
    pub(super) fn elected(&mut self, term: u64, now: Duration) -> Duration {
        self.observe(Some(term), now);
        std::mem::take(&mut self.previous_term_length)
    }
}
