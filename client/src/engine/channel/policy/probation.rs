//! Decides how long the active connection gets to serve before the client dials.

use std::time::Duration;

use tokio::time::Instant;

use super::Policy;
use super::timing::{
    LONG_SPARE_PROBATION, NEW_CONNECTION_PROBATION, SPARE_PROBATION,
    SPARE_PROBATION_WITHOUT_SESSION,
};
use crate::types::backoff::ATTEMPTS;

#[derive(Clone, Copy)]
pub(super) enum Probation {
    /// It is shorter by the time that a renewal has already waited beyond the usual.
    OfSpare(Duration),
    OfNewConnection,
    Over,
}

impl Policy {
    /// Replaces the running probation.
    pub(super) fn set_probation(&mut self, probation: Probation) {
        let usual = self.draw_usual_length(probation);
        let may_lack_quorum = self.has_session() && self.endpoints.may_be_three_members();
        let length = match probation {
            Probation::OfSpare(waited) if may_lack_quorum => self
                .draw_scaled(LONG_SPARE_PROBATION)
                .saturating_sub(waited),
            _ => usual,
        };
        self.failover.probation_end = Some(self.now + length);
        // A lost quorum does not explain an unanswered ping, so such a spare keeps the usual length.
        self.failover.pong_deadline = Some(self.now + usual);
    }

    fn draw_usual_length(&mut self, probation: Probation) -> Duration {
        let has_session = self.has_session();
        match probation {
            Probation::OfSpare(waited) if has_session => {
                self.draw_scaled(SPARE_PROBATION).saturating_sub(waited)
            }
            Probation::OfSpare(waited) => self
                .draw(SPARE_PROBATION_WITHOUT_SESSION)
                .saturating_sub(waited),
            // If it fails too, the cause is probably an election, which no dial shortens.
            // Check: `without_a_leader_dials_back_off`.
            Probation::OfNewConnection
                if has_session && !self.endpoints.may_be_load_balancers() =>
            {
                let first = self.draw_scaled(NEW_CONNECTION_PROBATION);
                self.doubled(first)
            }
            // Checks: `gets_a_moment`; for the guess, `behind_a_load_balancer_refusing_connections`.
            Probation::OfNewConnection => self.draw_backoff(ATTEMPTS),
            Probation::Over => Duration::ZERO,
        }
    }

    /// `None` if there has been no probation in this failover, or no connection is left.
    pub(super) fn probation_end(&self) -> Option<Instant> {
        self.failover
            .probation_end
            .filter(|_| !self.open.is_empty())
    }
}
