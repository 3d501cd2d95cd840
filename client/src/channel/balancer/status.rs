//! The client's one connection state: records successes and setbacks, logs outages, and tells the
//! rest of the client whether and why the cluster is unavailable. `outage.rs` has the rules.

use std::sync::atomic::Ordering::Relaxed;
use std::time::SystemTime;

use super::outage::{Setback, Streak, Success};
use super::{Balancer, BalancerState};
use crate::channel::grpc::failure::Failure;
use crate::connection_status::ConnectionStatus;

/// A few members with a few causes each. Some texts contain the time, so they never repeat.
const MAX_REPORTED_CAUSES: usize = 8;

impl Balancer {
    /// `cause` is `None` if the previous one explains more.
    pub(super) fn record_setback(&self, endpoint: &str, setback: Setback, cause: Option<String>) {
        let mut state = self.state.lock();
        let BalancerState { streak, policy, .. } = &mut *state;
        if streak.is_none() && cause.is_none() {
            return;
        }
        let streak = streak.get_or_insert_with(Streak::new);
        streak.add(endpoint, setback, policy.endpoints());
        if let Some(cause) = cause {
            (streak.cause, streak.setback) = (cause, Some(setback));
        }
        self.has_streak.store(true, Relaxed);

        let is_due = streak.is_lasting_outage() && streak.reported.is_empty();
        let report = is_due.then(|| streak.cause.clone());
        streak.reported.extend(report.clone());
        drop(state);

        if let Some(error) = report {
            tracing::warn!(%error, "the cluster is unavailable; retrying");
        }
        self.changed.notify_waiters();
    }

    /// A member has processed a request, even if it rejected it.
    pub(in crate::channel) fn record_service(&self, required_leader: bool) {
        if !self.was_served.load(Relaxed) {
            self.was_served.store(true, Relaxed);
        }
        self.record_success(match required_leader {
            true => Success::CallWithLeader,
            false => Success::Call,
        });
    }

    pub(super) fn record_success(&self, success: Success) {
        if !self.has_streak.load(Relaxed) {
            return;
        }
        let mut state = self.state.lock();
        let has_connection = state.active().is_some_and(|it| it.is_open());
        let Some(streak) = &mut state.streak else {
            return;
        };
        streak.lacks_connection &= !has_connection;
        // A stream that lives on does not show that new calls get a connection.
        let has_ended = |it: &mut Streak| it.is_ended_by(success) && !it.lacks_connection;
        let Some(ended) = state.streak.take_if(has_ended) else {
            return;
        };
        self.has_streak.store(false, Relaxed);
        if ended.is_outage {
            state.connected_since = Some(SystemTime::now());
        }
        drop(state);

        if !ended.reported.is_empty() {
            tracing::info!("the cluster is available again");
        }
    }

    pub(in crate::channel) fn status(&self) -> ConnectionStatus {
        let (state, counters) = (self.state.lock(), &self.counters);
        let served_since = state
            .connected_since
            .filter(|_| self.was_served.load(Relaxed));
        let (since, cause) = match (&state.streak, served_since) {
            _ if state.closed.is_some() => (state.closed, Some("the client is closed")),
            (Some(streak), None) => (None, Some(&*streak.cause)),
            (None, None) => (None, Some("the client has not connected yet")),
            (Some(streak), _) if streak.is_outage => (Some(streak.since), Some(&*streak.cause)),
            (_, since) => (since, None),
        };
        ConnectionStatus {
            connected: cause.is_none(),
            since: since.unwrap_or(self.created),
            cause: cause.map(str::to_owned),
            endpoint: state.latest.clone().map(|(_, endpoint)| endpoint),
            failures: counters.failures.load(Relaxed),
            calls: counters.calls.load(Relaxed),
            reconnections: counters.reconnections.load(Relaxed),
            lost_sessions: counters.lost_sessions.load(Relaxed),
        }
    }

    /// Whether the client lacks a connection, or its latest news of the cluster is bad.
    pub(in crate::channel) fn is_in_doubt(&self) -> bool {
        let state = self.state.lock();
        state.streak.is_some() || !state.active().is_some_and(|it| it.is_open())
    }

    pub(in crate::channel) fn is_in_outage(&self) -> bool {
        self.state
            .lock()
            .streak
            .as_ref()
            .is_some_and(|it| it.is_outage)
    }

    /// Applications rely on a client being connected as soon as `connect` has returned.
    pub(in crate::channel) fn presume_service(&self) {
        self.was_served.store(true, Relaxed);
    }

    /// Why calls have to wait; `None` while connected.
    pub(in crate::channel) fn last_failure(&self) -> Option<Failure> {
        let state = self.state.lock();
        let streak = state
            .streak
            .as_ref()
            .filter(|it| it.blocks_calls() || it.lacks_connection);
        let cause = streak.map(|it| it.cause.clone()).or_else(|| {
            let seeds = self.seeds.lock();
            let text = format!("no response from DNS ({})", seeds.services.first()?.name);
            (state.policy.endpoints().addresses().len() == 0).then_some(text)
        });
        cause.map(Failure::Unreachable)
    }

    /// Whether calls have to wait because of [`Setback::Untrusted`].
    pub(in crate::channel) fn is_untrusted(&self) -> bool {
        let state = self.state.lock();
        let streak = state.streak.as_ref();
        streak.is_some_and(|it| it.lacks_connection && it.setback == Some(Setback::Untrusted))
    }

    /// Waits until the cluster is unavailable.
    pub(in crate::channel) async fn outage(&self) -> Failure {
        loop {
            let changed = self.changed.notified();
            if let Some(streak) = &self.state.lock().streak
                && streak.blocks_calls()
                && streak.is_current()
            {
                return Failure::Unreachable(streak.cause.clone());
            }
            changed.await;
        }
    }

    /// Logs once for each outage. A wrong endpoint looks like one, so it counts as a mistake.
    pub(in crate::channel) fn report_offline_start(&self, cause: &str) {
        let mut state = self.state.lock();
        if let Some(streak) = &mut state.streak {
            if std::mem::replace(&mut streak.has_offline_start, true) {
                return;
            }
            streak.reported.push(cause.to_owned());
        }
        drop(state);
        mistake!(%cause, "starting without the cluster; retrying in the background");
    }

    /// After an offline start, logs a new cause such as a rejected certificate.
    pub(super) fn report_failed_handshake(&self, error: &str) {
        let mut state = self.state.lock();
        if let Some(streak) = &mut state.streak
            && streak.has_offline_start
            && streak.reported.len() < MAX_REPORTED_CAUSES
            && !streak.reported.iter().any(|it| it == error)
        {
            streak.reported.push(error.to_owned());
            drop(state);
            mistake!(%error, "an endpoint is reachable, but the handshake fails; retrying");
        }
    }
}
