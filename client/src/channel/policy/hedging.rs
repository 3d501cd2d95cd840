//! Decides when a renewal is late, and is repeated elsewhere.
//!
//! The earliest repetition comes before the lease is suspect. On a busy cluster it would only add
//! load, and keep that overloaded. So, as in TCP, the delay grows with the measured round trip. The
//! latest repetition still leaves time for a dial.

use std::time::Duration;

use tokio::time::Instant;

use super::{HEDGE_DELAY, Policy};

#[derive(Default)]
pub(super) struct Hedging {
    /// The last two, newest first.
    round_trips: [Duration; 2],
    /// A member has failed. Until this time the others take over its clients, and may be slow.
    pub takeover_end: Option<Instant>,
    /// How far the last delay has exceeded the earliest.
    pub postponement: Duration,
}

impl Hedging {
    pub(super) fn renewed(&mut self, round_trip: Duration) {
        self.round_trips = [round_trip, self.round_trips[0]];
    }
}

impl Policy {
    /// How long a renewal that is sent now may take, if its lease has `remaining` time.
    pub(crate) fn plan_hedge(&mut self, remaining: Duration, now: Instant) -> Duration {
        let (earliest, latest) = (remaining / 4, remaining / 5 * 3);
        let [last, previous] = self.hedging.round_trips;
        let is_takeover = self.hedging.takeover_end > Some(now) && self.is_connected();
        // A load balancer may give several dials or streams in a row to a silent member. That
        // takes time, which neither a takeover nor a single stall alone may use up.
        let needs_luck = self.endpoints.may_be_load_balancers()
            && (self.open.len() < 2 || self.has_silent_connection());
        let delay = latest.min(match (needs_luck, is_takeover) {
            (false, false) => earliest + 2 * last,
            (false, true) => latest,
            (true, false) => earliest + 2 * last.min(previous),
            (true, true) => remaining / 3 + 2 * last,
        });
        self.hedging.postponement = delay.saturating_sub(earliest);
        delay.max(HEDGE_DELAY)
    }
}
