//! Detects an outage for a client that starts offline, and logs the causes that no caller gets as an error.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Balancer;
use crate::channel::failure::Failure;

/// It also precedes the first look, so that a dial can disprove the failures of an earlier outage.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A few members with a few causes each. Some texts contain the time, so they never repeat.
const MAX_REPORTED_CAUSES: usize = 8;

impl Balancer {
    /// Waits until each endpoint is unreachable or has refused to serve.
    pub(in crate::channel) async fn outage(&self) -> Failure {
        loop {
            sleep(POLL_INTERVAL).await;

            let state = self.state.lock();
            if let Some(failure) = state
                .last_failure
                .as_ref()
                .filter(|_| state.policy.all_unreachable())
            {
                return failure.clone();
            }
            if state.refusing.is_some() && state.policy.pause_end(Instant::now()).is_some() {
                return Failure::Unreachable(
                    "the reachable members have no leader, or are not the primary".to_owned(),
                );
            }
        }
    }

    /// Logs once until the next connection. A wrong endpoint looks like an outage, so it counts as a mistake.
    pub(in crate::channel) fn report_offline_start(&self, cause: &str) {
        let mut state = self.state.lock();
        if state.offline_causes.is_empty() {
            state.offline_causes.push(cause.to_owned());
            drop(state);
            mistake!(%cause, "starting without the cluster; retrying in the background");
        }
    }

    /// After an offline start, logs a new cause such as a rejected certificate.
    pub(super) fn report_failed_handshake(&self, error: &str) {
        let mut state = self.state.lock();
        let causes = &mut state.offline_causes;
        if (1..MAX_REPORTED_CAUSES).contains(&causes.len()) && !causes.iter().any(|it| it == error)
        {
            causes.push(error.to_owned());
            drop(state);
            mistake!(%error, "an endpoint is reachable, but the handshake fails; retrying");
        }
    }
}
