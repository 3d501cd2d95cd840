//! Decides when a renewal is late, and is repeated elsewhere.
//!
//! The earliest repetition comes before the lease is suspect. On a busy cluster it would only add
//! load, and keep that overloaded. So, as in TCP, the delay grows with the measured round trip. The
//! latest repetition still leaves time for a dial. The other liveness checks wait longer as well.

use std::time::Duration;

use tokio::time::Instant;

use super::{HEDGE_DELAY, Id, Policy, State};

/// With the default keepalive, a call then still leaves a dead connection before its deadline.
const MAX_GRACE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct Hedging {
    /// The last two, newest first.
    round_trips: [Duration; 2],
    /// A member has failed. Until this time the others take over its clients, and may be slow.
    pub takeover_end: Option<Instant>,
    /// A response was overdue, and no renewal has been confirmed since.
    pub is_repeating: bool,
    /// How far the last delay has exceeded the earliest.
    pub postponement: Duration,
}

impl Hedging {
    pub(super) fn renewed(&mut self, round_trip: Duration) {
        self.round_trips = [round_trip, self.round_trips[0]];
        self.is_repeating = false;
    }
}

impl Policy {
    /// How long a renewal that is sent now may take, if its lease has `remaining` time.
    pub(crate) fn plan_hedge(&mut self, remaining: Duration, now: Instant) -> Duration {
        let (earliest, latest) = (remaining / 4, remaining / 5 * 3);
        let [last, previous] = self.hedging.round_trips;
        let has_failed_over = self.hedging.takeover_end > Some(now);
        let is_takeover = has_failed_over && self.is_connected();
        // A load balancer may give several dials or streams in a row to a silent member. That
        // takes time, which neither a takeover nor a single stall alone may use up.
        let needs_luck = self.endpoints.may_be_load_balancers()
            && (self.open.len() < 2 || self.hedging.is_repeating);
        let delay = latest.min(match (needs_luck, is_takeover) {
            // The spare is on trial, along with those of all other holders of the failed member.
            (false, false) if has_failed_over => (remaining / 2).max(earliest + 2 * last),
            (false, false) => earliest + 2 * last,
            (false, true) => latest,
            (true, false) => earliest + 2 * last.min(previous),
            (true, true) => remaining / 3 + 2 * last,
        });
        self.hedging.postponement = delay.saturating_sub(earliest);
        delay.max(HEDGE_DELAY)
    }

    /// How much longer than usual a connection may be silent before it is checked.
    pub(crate) fn grace(&self, id: Id) -> Duration {
        let index = self.position(id).filter(|_| self.session_pace().is_some());
        let [round_trip, _] = self.hedging.round_trips;
        match index.map(|it| self.open[it].state) {
            None | Some(State::Suspect(_)) => Duration::ZERO,
            Some(State::Spare) => MAX_GRACE,
            _ if self.hedging.takeover_end > Some(self.now) => MAX_GRACE,
            _ if round_trip < HEDGE_DELAY => Duration::ZERO,
            _ => MAX_GRACE.min(2 * round_trip),
        }
    }
}
