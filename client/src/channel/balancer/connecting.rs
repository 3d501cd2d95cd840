//! Makes the dials that the policy asks for, until one succeeds.
//!
//! Each address gets a *turn*, which lasts until its dial fails or is slow. A slow dial runs on
//! during later turns.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::dials::{Dials, Ended};
use super::lookups::Fallback;
use super::outage::{Setback, Success};
use super::policy::{HEDGE_DELAY, Next, Unreachable};
use super::pool::DrivenBy;
use super::{Balancer, STABLE_AGE};
use crate::channel::endpoint::address::Address;
use crate::channel::transport::connection::Connection;
use crate::telemetry::{self, ConnectionEvent};

/// Raises the dials for a lease to about ten, of which a random load balancer almost surely gives
/// one to a live member.
const LAST_SECONDS: Duration = Duration::from_millis(2500);
/// How long a late response counts as a sign of load: a few renewals.
const BUSY_PERIOD: Duration = Duration::from_secs(10);
/// How soon the other dials resume after a new connection has failed.
const TRIAL_STEP: Duration = Duration::from_millis(20);

/// An address to dial.
struct Candidate {
    address: Address,
    fallbacks: Vec<Fallback>,
    /// The end of both the dial timeout and the turn, so that the dial reports its timeout before
    /// the next one can succeed and cancel it.
    deadline: Instant,
}

impl Balancer {
    /// Dials until there is one more connection. While no call waits, it starts no dial, but
    /// completes the running ones: otherwise, calls with a short deadline would never reach a slow
    /// member.
    pub(super) async fn connect(
        self: &Arc<Self>,
        driven_by: DrivenBy,
        is_awaited: &(dyn Fn() -> bool + Sync),
    ) {
        let mut dials = Dials::default();
        let dialling = async {
            while !self.is_closed() {
                let has_connected = if is_awaited() {
                    self.take_turn(&mut dials, driven_by).await
                } else if dials.is_empty() || Arc::strong_count(self) == 1 {
                    // The only reference of a dropped client is that of this task.
                    return;
                } else {
                    matches!(
                        dials.run_until(Instant::now() + HEDGE_DELAY).await,
                        Some(Ended::Connected)
                    )
                };
                if has_connected {
                    self.prefetch_hosts();
                    if !dials.has_accepted() || self.keeps_connection(driven_by).await {
                        return;
                    }
                }
            }
        };
        tokio::select! {
            biased;
            () = self.reinstated.notified(), if Some(driven_by) == self.background() => {}
            () = dialling => {}
        }
    }

    /// Whether a new connection survives its first calls. An idle standby connects sooner than a
    /// busy primary, whose handshakes must not start again after the standby's refusal.
    async fn keeps_connection(&self, driven_by: DrivenBy) -> bool {
        let is_lost = async {
            while self.state.lock().pool.main(driven_by).is_some() {
                sleep(TRIAL_STEP).await;
            }
        };
        timeout(STABLE_AGE, is_lost).await.is_err()
    }

    /// Gives the next address its turn. Returns whether any dial has connected.
    async fn take_turn<'a>(&'a self, dials: &mut Dials<'a>, driven_by: DrivenBy) -> bool {
        let candidate = match dials.run_during(self.next_candidate()).await {
            Some(Some(candidate)) => candidate,
            Some(None) => return false,
            None => return true,
        };
        let (address, deadline) = (candidate.address.clone(), candidate.deadline);

        let is_due = self.may_dial(dials, &address);
        if is_due {
            dials.start(address.clone(), |is_accepted| {
                Box::pin(self.dial(candidate, driven_by, is_accepted))
            });
        }

        let began = Instant::now();
        // A pause counts from a failure. A hedge has already waited.
        let pause_from = loop {
            let mut next_check = Instant::now() + HEDGE_DELAY;
            if Instant::now() < deadline {
                next_check = next_check.min(deadline);
            }
            match dials.run_until(next_check).await {
                Some(Ended::Connected) => return true,
                Some(Ended::Failed(failed)) if failed == address => break Instant::now(),
                Some(Ended::Failed(_)) => {}
                None if dials.was_accepted_by(&address) && self.is_patient(deadline) => {}
                None if Instant::now() >= deadline => {
                    // A dial reports only its first timeout.
                    if !is_due {
                        self.record_setback(address.name(), Setback::DialTimedOut, None);
                    }
                    break deadline;
                }
                None if self.lease_budget().is_some_and(|it| began.elapsed() >= it) => break began,
                None if dials.was_accepted_by(&address) => {}
                None if self.state.lock().policy.has_alternative(&address) => break began,
                None => {}
            }
        };
        self.state.lock().policy.dial_failed(&address, pause_from);
        false
    }

    /// A lease overrides the backoff only in its last seconds, and only if neither a restart nor
    /// load explains the slowness.
    fn may_dial(&self, dials: &Dials<'_>, address: &Address) -> bool {
        let lease_waits = self.lease_budget().is_some();
        let (state, now) = (self.state.lock(), Instant::now());
        let is_busy = state.policy.has_refused(address)
            || state.reinstated_at.is_some_and(|it| now < it + BUSY_PERIOD)
            || dials.show_busy_cluster(state.policy.refusing());
        let is_urgent = lease_waits && state.policy.remaining(now) <= Some(LAST_SECONDS);
        dials.is_due(address, is_busy) || (is_urgent && !is_busy)
    }

    /// Waits for the end of a pause, and looks the next endpoint up. `None` if that gives no
    /// address in time.
    async fn next_candidate(&self) -> Option<Candidate> {
        let old_records = self.resolve_seeds().await;
        let endpoint = loop {
            let now = Instant::now();
            let next = self.state.lock().policy.next(now);
            match next {
                Next::Dial(endpoint) => break endpoint,
                // A lease may shorten the pause meanwhile.
                Next::WaitUntil(end) => sleep_until(end.min(now + HEDGE_DELAY)).await,
                Next::Resolve => return None,
            }
        };

        let began = Instant::now();
        let (turn, is_strict) = (self.lookup_turn(), self.configured.is_strict());
        let pause_from = match timeout(turn, self.resolve_host(&endpoint)).await {
            Ok(Ok((address, host))) => {
                let services = old_records
                    .into_iter()
                    .filter(|(_, found)| found.iter().any(|it| it.is_same_endpoint(&address)))
                    .map(|(service, _)| Fallback::Service(service));
                let start = if is_strict { began } else { Instant::now() };
                return Some(Candidate {
                    fallbacks: services.chain(host).collect(),
                    address,
                    deadline: start + self.configured.dial_timeout,
                });
            }
            Ok(Err(error)) => {
                self.record_failure(&endpoint, Unreachable::NoRoute, &error);
                Instant::now()
            }
            Err(_) if is_strict => {
                let error = io::Error::new(io::ErrorKind::TimedOut, "no response from DNS");
                self.record_failure(&endpoint, Unreachable::NoRoute, &error);
                began
            }
            // The lookup runs on, so the endpoint is not unreachable yet.
            Err(_) => {
                let text = format!("connect to {endpoint}: no response from DNS");
                self.record_setback(endpoint.name(), Setback::SlowLookup, Some(text));
                began
            }
        };
        self.state.lock().policy.failed(&endpoint, pause_from);
        None
    }

    /// Dials and records the result. Returns whether it has connected.
    async fn dial(
        &self,
        candidate: Candidate,
        driven_by: DrivenBy,
        is_accepted: Arc<AtomicBool>,
    ) -> bool {
        let address = candidate.address;
        let fail = |error: io::Error| {
            let cause = match error.kind() {
                _ if is_accepted.load(Ordering::Relaxed) => Unreachable::Handshake,
                // The second is a socket file that does not exist.
                io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound => Unreachable::Refused,
                _ => Unreachable::NoRoute,
            };
            self.record_failure(&address, cause, &error);
        };
        let mut dial = pin!(
            self.dialler
                .dial(&address, || is_accepted.store(true, Ordering::Relaxed))
        );

        let limit = self.configured.dial_timeout;
        let mut dialled = timeout_at(candidate.deadline, &mut dial).await;
        let is_patient =
            || is_accepted.load(Ordering::Relaxed) && self.is_patient(candidate.deadline);
        while dialled.is_err() && is_patient() {
            dialled = timeout(HEDGE_DELAY, &mut dial).await;
        }
        if dialled.is_err() {
            fail(io::Error::new(
                io::ErrorKind::TimedOut,
                format!("no response within {limit:?}"),
            ));
            dialled = timeout(self.configured.dial_limit - limit, dial).await;
        }
        let Ok(Ok(connection)) = dialled.map(|it| it.map_err(fail)) else {
            return false;
        };

        tracing::debug!(endpoint = %address, "connected");
        self.record_connection(Arc::new(connection), driven_by, candidate.fallbacks);
        true
    }

    fn record_connection(
        &self,
        connection: Arc<Connection>,
        driven_by: DrivenBy,
        fallbacks: Vec<Fallback>,
    ) {
        let names = connection.confirmation.require(fallbacks.len());
        for (fallback, may_write) in fallbacks.into_iter().zip(names) {
            self.tasks.spawn(self.lookups.clone().recheck(
                fallback,
                Arc::downgrade(&connection),
                may_write,
            ));
        }

        let mut state = self.state.lock();
        if state.has_lost_connection {
            self.counters.reconnections.fetch_add(1, Ordering::Relaxed);
        }
        state.add(connection, driven_by);
        drop(state);
        self.record_success(Success::Dial);
        self.changed.notify_waiters();
    }

    fn record_failure(&self, address: &Address, cause: Unreachable, error: &io::Error) {
        let text = format!("connect to {address}: {error}");
        tracing::debug!(%text, address = ?address.resolved, "could not connect");
        telemetry::connection(
            &self.dialler.sink,
            address.name(),
            ConnectionEvent::DialFailed,
            &text,
        );
        if cause == Unreachable::Handshake && error.kind() != io::ErrorKind::TimedOut {
            self.report_failed_handshake(&text);
        }

        let setback = match cause {
            Unreachable::Refused => Setback::ClosedPort,
            _ => Setback::of_dial(error),
        };
        let explains = self.state.lock().policy.mark_unreachable(address, cause);
        self.record_setback(address.name(), setback, explains.then_some(text));
    }
}
