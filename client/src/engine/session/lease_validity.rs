//! Decides how long a lease is certainly valid, from the times of its renewals and the current
//! time. The renewing task writes here, and guards and sessions read. This file does no I/O and has
//! no task.
//!
//! ```text
//!   sent         sent + ttl/2         sent + ttl - margin   sent + ttl
//!    ├── Active ──────┼────── Suspect ─────┼─── Lost ───────────┼──►  the server may expire the lease
//! ```
//!
//! A renewal counts from the time it was sent. The server renews the lease some time later, so it
//! always expires the lease after the client considers it lost.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Poll;
use std::time::Duration;

use tokio::sync::watch;

use super::clock::BootInstant;
use crate::config::telemetry::{SessionChange, Sink};
use crate::types::connection_status::Counters;
use crate::types::header::Header;
use crate::types::mutex::Mutex;
use crate::types::session_state::{Loss, SessionState};

/// How late the renewing task may run before the process counts as paused.
const PAUSE: Duration = Duration::from_millis(500);

/// The validity of a lease that this process keeps alive.
pub(crate) struct LeaseValidity {
    lease: i64,
    renewal: Mutex<RenewalState>,
    states: watch::Sender<SessionState>,
    sink: Sink,
    counters: Arc<Counters>,
}

struct RenewalState {
    /// When the latest confirmed renewal was sent.
    sent: BootInstant,
    ttl: Duration,
    /// When the renewing task should run next.
    due: BootInstant,
    /// The cluster that granted the lease, and the highest term and revision seen in it.
    cluster_id: u64,
    raft_term: u64,
    revision: i64,
    /// The latest renewal was rejected.
    refused: bool,
}

impl RenewalState {
    fn deadline(&self) -> BootInstant {
        self.sent.after(self.ttl - margin(self.ttl))
    }

    fn suspect_from(&self) -> BootInstant {
        self.sent.after(self.ttl / 2)
    }

    fn evaluate(&self, now: BootInstant) -> SessionState {
        if now < self.suspect_from() {
            SessionState::Active
        } else if now < self.deadline() {
            SessionState::Suspect
        } else if self.refused {
            SessionState::Lost(Loss::AuthFailed)
        } else if self.due.until(now) > PAUSE {
            SessionState::Lost(Loss::Paused)
        } else {
            SessionState::Lost(Loss::Expired)
        }
    }
}

/// The part of the TTL that is not used. It allows for clocks that run at different speeds, and for
/// the time between a check and the action that depends on it.
fn margin(ttl: Duration) -> Duration {
    (ttl / 10).min(Duration::from_secs(1))
}

impl LeaseValidity {
    /// The validity of a lease whose grant was requested at `sent`.
    pub(crate) fn new(
        lease: i64,
        ttl: Duration,
        sent: BootInstant,
        header: Header,
        sink: Sink,
        counters: Arc<Counters>,
    ) -> LeaseValidity {
        let validity = LeaseValidity {
            lease,
            renewal: Mutex::new(RenewalState {
                sent,
                ttl,
                due: sent.after(ttl),
                cluster_id: header.cluster_id,
                raft_term: header.raft_term,
                revision: header.revision,
                refused: false,
            }),
            states: watch::Sender::new(SessionState::Active),
            sink,
            counters,
        };
        validity.report(SessionState::Active);
        validity
    }

    pub(crate) fn lease(&self) -> i64 {
        self.lease
    }

    pub(crate) fn ttl(&self) -> Duration {
        self.renewal.lock().ttl
    }

    /// When the grant or the latest confirmed renewal was sent.
    pub(crate) fn counts_from(&self) -> BootInstant {
        self.renewal.lock().sent
    }

    /// The current state.
    pub(crate) fn state(&self) -> SessionState {
        self.state_at(BootInstant::now())
    }

    /// The state at `now`. A published loss is permanent.
    pub(crate) fn state_at(&self, now: BootInstant) -> SessionState {
        self.update(&self.renewal.lock(), now)
    }

    /// How long after `now` the lease remains valid without another renewal.
    pub(crate) fn remaining_at(&self, now: BootInstant) -> Duration {
        let renewal = self.renewal.lock();
        match self.update(&renewal, now) {
            SessionState::Lost(_) => Duration::ZERO,
            SessionState::Active | SessionState::Suspect => now.until(renewal.deadline()),
        }
    }

    /// How long after `now` the server keeps the lease without another renewal. Unlike the
    /// validity, it has no margin.
    pub(crate) fn until_expiry(&self, now: BootInstant) -> Duration {
        let renewal = self.renewal.lock();
        match self.update(&renewal, now) {
            SessionState::Lost(Loss::Revoked | Loss::Forgotten) => Duration::ZERO,
            _ => now.until(renewal.sent.after(renewal.ttl)),
        }
    }

    /// Subscribes to the changes of the state.
    pub(crate) fn watch(&self) -> watch::Receiver<SessionState> {
        self.states.subscribe()
    }

    /// Waits until the lease is lost. Each poll reads the clock: after a pause of the process, the
    /// caller's work may wake before the renewing task has published the loss.
    pub(crate) async fn lost(&self) -> Loss {
        let mut states = self.watch();
        let mut published = pin!(states.wait_for(|state| state.loss().is_some()));
        poll_fn(|context| {
            // This registers the waker. Once it is ready, so is the state below.
            drop(published.as_mut().poll(context));
            self.state().loss().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    /// Records a confirmed renewal that was sent at `sent`. It has no effect after a loss was
    /// published.
    pub(crate) fn renewed(
        &self,
        sent: BootInstant,
        ttl: Duration,
        header: Header,
        now: BootInstant,
    ) {
        let mut renewal = self.renewal.lock();
        if sent >= renewal.sent {
            renewal.sent = sent;
            renewal.ttl = ttl;
        }
        renewal.refused = false;
        renewal.raft_term = renewal.raft_term.max(header.raft_term);
        renewal.revision = renewal.revision.max(header.revision);
        self.update(&renewal, now);
    }

    /// Records the revision at which a key was attached to the lease.
    pub(crate) fn observe_revision(&self, revision: i64) {
        let mut renewal = self.renewal.lock();
        renewal.revision = renewal.revision.max(revision);
    }

    /// The highest revision seen in the lease's cluster.
    pub(crate) fn revision(&self) -> i64 {
        self.renewal.lock().revision
    }

    /// The server does not know the lease. `revision` is the highest one seen before the request.
    pub(crate) fn unknown(&self, header: Header, revision: i64, now: BootInstant) {
        let renewal = self.renewal.lock();
        if self.update(&renewal, now).loss().is_some() {
            return;
        }
        // A wiped server may have the same cluster id and term as before, but its revision is
        // lower. The same holds for a member that lags, so a client that switches to one just when
        // the lease is revoked gets the wrong reason.
        let lost_data = header.cluster_id != renewal.cluster_id
            || header.raft_term < renewal.raft_term
            || header.revision < revision;
        let loss = if lost_data {
            Loss::Forgotten
        } else {
            Loss::Revoked
        };
        self.publish_observed(SessionState::Lost(loss));
    }

    /// A renewal was rejected because of a missing permission or an invalid token.
    pub(crate) fn refused(&self) {
        self.renewal.lock().refused = true;
    }

    /// The client has closed the session.
    pub(crate) fn revoked(&self) {
        let _renewal = self.renewal.lock();
        self.publish(SessionState::Lost(Loss::Revoked));
    }

    /// Nothing renews the lease any more, or would publish its loss in time. Telemetry is not
    /// notified, because its panic may be the cause.
    pub(crate) fn abandoned(&self) {
        self.states.send_if_modified(|state| {
            let was_valid = state.loss().is_none();
            if was_valid {
                *state = SessionState::Lost(Loss::Expired);
            }
            was_valid
        });
    }

    /// When the state next changes without a renewal, after `now`.
    pub(crate) fn next_change(&self, now: BootInstant) -> BootInstant {
        let renewal = self.renewal.lock();
        let suspect = renewal.suspect_from();
        if now < suspect {
            suspect
        } else {
            renewal.deadline()
        }
    }

    /// Sets when the renewing task should run next.
    pub(crate) fn due(&self, due: BootInstant) {
        self.renewal.lock().due = due;
    }

    /// Determines and publishes the state.
    fn update(&self, renewal: &RenewalState, now: BootInstant) -> SessionState {
        self.publish_observed(renewal.evaluate(now))
    }

    /// Publishes a state that the application did not ask for. A loss ends the renewals, so it is
    /// logged.
    fn publish_observed(&self, state: SessionState) -> SessionState {
        let was_valid = self.states.borrow().loss().is_none();
        if let Some(loss) = state.loss().filter(|_| was_valid) {
            self.counters.lost_sessions.fetch_add(1, Ordering::Relaxed);
            let lease = format_args!("{:x}", self.lease);
            tracing::warn!(%lease, %loss, "a session was lost, and with it its locks and keys");
        }
        self.publish(state)
    }

    /// Publishes a state, unless a loss was published before. The caller holds the lock on
    /// `renewal`, so that states are published in order.
    fn publish(&self, state: SessionState) -> SessionState {
        let changed = self.states.send_if_modified(|current| {
            let changes = current.loss().is_none() && *current != state;
            if changes {
                *current = state;
            }
            changes
        });
        if changed {
            self.report(state);
        }
        *self.states.borrow()
    }

    fn report(&self, state: SessionState) {
        if let Some(sink) = &self.sink {
            sink.get().session(&SessionChange {
                lease: self.lease,
                state,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use SessionState::{Active, Lost, Suspect};

    const CLUSTER: Header = Header {
        cluster_id: 1,
        member_id: 2,
        revision: 3,
        raft_term: 4,
    };

    fn at(millis: u64) -> BootInstant {
        BootInstant::default().after(Duration::from_millis(millis))
    }

    /// A lease of ten seconds, requested at 0, whose renewing task runs on time.
    fn lease() -> LeaseValidity {
        let validity = LeaseValidity::new(
            7,
            Duration::from_secs(10),
            at(0),
            CLUSTER,
            None,
            Arc::default(),
        );
        validity.due(at(9_000));
        validity
    }

    fn renew(validity: &LeaseValidity, sent: u64, responded: u64) {
        validity.renewed(at(sent), Duration::from_secs(10), CLUSTER, at(responded));
    }

    #[test]
    fn a_waiter_sees_an_expiry_that_nobody_has_published() {
        let (ttl, now) = (Duration::from_secs(3600), BootInstant::now());
        let validity = LeaseValidity::new(7, ttl, now, CLUSTER, None, Arc::default());
        let mut lost = pin!(validity.lost());
        assert_eq!(lost.as_mut().now_or_never(), None);
        validity.renewal.lock().ttl = Duration::ZERO;
        assert_eq!(lost.now_or_never(), Some(Loss::Expired));
    }

    #[test]
    fn a_lease_is_lost_on_the_client_before_the_server_can_end_it() {
        let validity = lease();
        for (millis, state) in [
            (0, Active),
            (4_999, Active),
            (5_000, Suspect),
            (8_999, Suspect),
            (9_000, Lost(Loss::Expired)),
        ] {
            assert_eq!(validity.state_at(at(millis)), state, "at {millis} ms");
        }
        assert_eq!(validity.remaining_at(at(9_000)), Duration::ZERO);
    }

    #[test]
    fn a_renewal_counts_from_when_it_was_sent() {
        let validity = lease();
        renew(&validity, 3_000, 7_000);
        assert_eq!(validity.state_at(at(7_999)), Active);
        assert_eq!(validity.remaining_at(at(8_000)), Duration::from_secs(4));
        assert_eq!(validity.state_at(at(8_000)), Suspect);
        validity.due(at(12_000));
        assert_eq!(validity.state_at(at(12_000)), Lost(Loss::Expired));
    }

    #[test]
    fn responses_out_of_order_never_shorten_the_validity() {
        let validity = lease();
        renew(&validity, 6_000, 6_100);
        renew(&validity, 3_000, 6_200);
        assert_eq!(
            validity.remaining_at(at(6_200)),
            Duration::from_millis(8_800)
        );
    }

    #[test]
    fn a_response_after_the_loss_has_no_effect() {
        let validity = lease();
        assert_eq!(validity.state_at(at(9_000)), Lost(Loss::Expired));
        renew(&validity, 8_000, 9_001);
        assert_eq!(validity.state_at(at(9_002)), Lost(Loss::Expired));
        assert_eq!(validity.remaining_at(at(9_002)), Duration::ZERO);
    }

    #[test]
    fn a_lease_unknown_to_the_server_was_revoked_or_forgotten() {
        let restored = Header {
            raft_term: 1,
            ..CLUSTER
        };
        let another = Header {
            cluster_id: 9,
            ..CLUSTER
        };
        let wiped = Header {
            revision: 1,
            ..CLUSTER
        };
        let later = Header {
            revision: 8,
            ..CLUSTER
        };
        for (header, known, now, loss) in [
            (CLUSTER, 3, 1_000, Loss::Revoked),
            (later, 8, 1_000, Loss::Revoked),
            (restored, 3, 1_000, Loss::Forgotten),
            (another, 3, 1_000, Loss::Forgotten),
            (wiped, 3, 1_000, Loss::Forgotten),
            (CLUSTER, 8, 1_000, Loss::Forgotten),
            (CLUSTER, 3, 9_000, Loss::Expired),
        ] {
            let validity = lease();
            validity.unknown(header, known, at(now));
            assert_eq!(validity.state_at(at(now)), Lost(loss));
        }
    }

    #[test]
    fn keys_and_renewals_raise_the_highest_seen_revision() {
        let validity = lease();
        assert_eq!(validity.revision(), 3);
        validity.observe_revision(8);
        renew(&validity, 3_000, 3_100);
        assert_eq!(validity.revision(), 8);
        let header = Header {
            revision: 9,
            ..CLUSTER
        };
        validity.renewed(at(4_000), Duration::from_secs(10), header, at(4_100));
        assert_eq!(validity.revision(), 9);
    }

    #[test]
    fn a_late_renewing_task_counts_as_a_pause() {
        let validity = lease();
        validity.due(at(3_000));
        assert_eq!(validity.state_at(at(8_000)), Suspect);
        assert_eq!(validity.state_at(at(60_000)), Lost(Loss::Paused));
    }

    #[test]
    fn a_loss_after_rejected_renewals_is_an_auth_failure_unless_one_succeeds() {
        let validity = lease();
        validity.refused();
        assert_eq!(validity.state_at(at(1_000)), Active);
        renew(&validity, 2_000, 2_100);
        validity.due(at(11_000));
        assert_eq!(validity.state_at(at(11_000)), Lost(Loss::Expired));
        let validity = lease();
        validity.refused();
        assert_eq!(validity.state_at(at(9_000)), Lost(Loss::AuthFailed));
    }

    #[test]
    fn a_revoked_lease_is_lost_immediately() {
        let validity = lease();
        validity.revoked();
        assert_eq!(validity.state_at(at(1)), Lost(Loss::Revoked));
    }
}
