//! The client's one connection state: records successes and setbacks, logs outages, and tells the
//! rest of the client whether and why the cluster is unavailable. `outage.rs` has the rules.

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::time::SystemTime;

use super::outage::{Setback, Streak, Success};
use super::{Balancer, BalancerState, until};
use crate::config::telemetry::{self, ConnectionEvent};
use crate::engine::channel::policy::Unreachable;
use crate::engine::channel::{Address, Effect, Failure};
use crate::types::connection_status::ConnectionStatus;
use crate::types::error::Error;

/// A few members with a few causes each. Some texts contain the time, so they never repeat.
const MAX_REPORTED_CAUSES: usize = 8;

impl Balancer {
    pub(super) fn record_dial_failure(&self, at: &Address, cause: Unreachable, error: &io::Error) {
        let (text, sink) = (format!("connect to {at}: {error}"), &self.dialler.sink);
        tracing::debug!(%text, address = ?at.resolved, "could not connect");
        telemetry::connection(sink, at.name(), ConnectionEvent::DialFailed, &text);
        if cause == Unreachable::Handshake && error.kind() != io::ErrorKind::TimedOut {
            self.report_failed_handshake(&text);
        }

        let setback = match cause {
            Unreachable::ClosedPort => Setback::ClosedPort,
            _ => Setback::of_dial(error),
        };
        let explains = self.read(|it| it.endpoints.is_explained_by(at, cause));
        self.record_setback(at.name(), setback, explains.then_some(text));
    }

    /// `cause` is `None` if the previous one explains more.
    pub(super) fn record_setback(&self, endpoint: &str, setback: Setback, cause: Option<String>) {
        let mut state = self.state.lock();
        let BalancerState { streak, policy, .. } = &mut *state;
        if streak.is_none() && cause.is_none() {
            return;
        }
        let streak = streak.get_or_insert_default();
        streak.add(endpoint, setback, &policy.endpoints);
        if let Some(cause) = cause {
            (streak.cause, streak.setback) = (cause, Some(setback));
        }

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
    pub(crate) fn record_service(&self, required_leader: bool) {
        self.record_success(match required_leader {
            true => Success::CallWithLeader,
            false => Success::Call,
        });
    }

    pub(super) fn record_success(&self, success: Success) {
        let mut state = self.state.lock();
        state.was_served |= success > Success::Dial;
        let has_connection = state.active().is_some_and(|it| it.is_open());
        let has_ended = |streak: &mut Streak| {
            streak.lacks_connection &= !has_connection;
            streak.is_ended_by(success)
        };
        let Some(ended) = state.streak.take_if(has_ended) else {
            return;
        };
        if ended.is_outage {
            state.connected_since = Some(SystemTime::now());
        }
        drop(state);

        if !ended.reported.is_empty() {
            tracing::info!("the cluster is available again");
        }
    }

    pub(crate) fn status(&self) -> ConnectionStatus {
        let (state, counters) = (self.state.lock(), &self.counters);
        let served_since = state.connected_since.filter(|_| state.was_served);
        let (since, cause) = match (&state.streak, served_since) {
            _ if state.closed.is_some() => (state.closed, Some("the client is closed")),
            (Some(streak), None) => (None, Some(&*streak.cause)),
            (None, None) => (None, Some("the client has not connected yet")),
            (Some(streak), _) if streak.is_outage => (streak.since, Some(&*streak.cause)),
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
    pub(crate) fn is_in_doubt(&self) -> bool {
        let state = self.state.lock();
        state.streak.is_some() || !state.active().is_some_and(|it| it.is_open())
    }

    pub(crate) fn is_in_outage(&self) -> bool {
        self.cause_if(|it| it.is_outage).is_some()
    }

    /// The failure of a call whose deadline passed before it was sent: why calls have to wait, if
    /// that is known.
    pub(crate) fn timeout_failure(&self) -> Failure {
        let cause = self.cause_if(|it| it.blocks_calls() || it.lacks_connection);
        let cause = cause.or_else(|| {
            let name = self.seeds.lock().services.first()?.name.clone();
            (self.endpoints() == 0).then(|| format!("no response from DNS ({name})"))
        });
        cause.map_or(Failure::TimedOut { sent: false }, Failure::Unreachable)
    }

    /// Whether connections fail because one side does not accept the identity of the other.
    pub(crate) fn is_untrusted(&self) -> bool {
        self.cause_if(|it| it.lacks_connection && it.setback == Some(Setback::Untrusted))
            .is_some()
    }

    /// Waits until the cluster is unavailable, and returns why. The caller's own requests must
    /// cause the attempts.
    pub(crate) async fn outage(&self) -> Error {
        let cause = || self.cause_if(|it| it.blocks_calls() && it.is_current());
        let cause = until(&self.changed, cause).await;
        Error::new(Failure::Unreachable(cause), Effect::Read, "")
    }

    fn cause_if(&self, applies: fn(&&Streak) -> bool) -> Option<String> {
        let state = self.state.lock();
        Some(state.streak.as_ref().filter(applies)?.cause.clone())
    }

    /// Logs, once for each outage, that something has started without the cluster. A wrong endpoint
    /// looks like an outage, so it counts as a mistake.
    pub(crate) fn report_offline_start(&self, cause: &str) {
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
    fn report_failed_handshake(&self, error: &str) {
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
