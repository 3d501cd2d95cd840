//! Tells the owner of a stream when to open it again.
//!
//! If the endpoint was at fault, that is at once: the balancer has left it, and paces the dials.
//! Only failures that keep the connection, such as a refused password, need a pause here.

use std::sync::Arc;

use tokio::time::Instant;

use super::{Balancer, STABLE_AGE};

/// Paces the attempts to open one stream.
pub struct Pacer {
    balancer: Arc<Balancer>,
    /// The balancer's count of ejections at the last failure.
    ejections: u64,
    /// Quick failures in a row on one connection.
    failures: u32,
    resumed: Instant,
}

debug_fields!(Pacer, |it| failures: it.failures);

impl Pacer {
    pub(in crate::channel) fn new(balancer: Arc<Balancer>) -> Pacer {
        let ejections = balancer.state.lock().ejections;
        Pacer {
            balancer,
            ejections,
            failures: 0,
            resumed: Instant::now(),
        }
    }

    /// Records that the stream has failed or could not be opened. Returns the end of the pause, if
    /// there must be one.
    pub fn failed(&mut self) -> Option<Instant> {
        let (state, now) = (self.balancer.state.lock(), Instant::now());
        let has_moved = std::mem::replace(&mut self.ejections, state.ejections) != state.ejections;
        if has_moved || now >= self.resumed + STABLE_AGE {
            (self.failures, self.resumed) = (0, now);
            return None;
        }
        self.failures = self.failures.saturating_add(1);
        self.resumed = now + state.policy.pause(self.failures, now);
        Some(self.resumed)
    }
}
