//! The task of a registration. It keeps the registry in step with the check's verdict, starts again
//! with a new session after a loss, and publishes the state. It ends when the endpoint is withdrawn
//! or the client is closed.

use std::convert::Infallible;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};

use super::check::Verdict;
use super::claim::{Claim, Goal, Hold};
use super::entry::CheckFailure;
use super::state::RegistrationState;
use super::subject::Subject;
use crate::client::Client;
use crate::engine::session::task::SessionHandle;
use crate::lease::session_source::SessionSource;
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Error, Kind, Outcome, Result, is_rejection, is_transient};
use crate::types::session_state::Loss;

/// The latest result of a registration's first write. `None` while the caller waits for it.
pub(super) type Start = Option<Result<()>>;

/// The task of a registration.
pub(super) struct RegistrationTask {
    client: Client,
    subject: Subject,
    session_source: SessionSource,
    verdicts: watch::Receiver<Verdict>,
    states: watch::Sender<RegistrationState>,
    /// Why an operator keeps the endpoint out of rotation.
    maintenance: watch::Sender<Option<CheckFailure>>,
    start: watch::Sender<Start>,
    /// Why the last session was lost, until the endpoint is registered again.
    loss: Option<Loss>,
    /// The sessions that were lost since the last successful write. The server may still have their
    /// leases, and one of them the key. Dropping a session revokes its lease, so they are kept
    /// until the key has a new one.
    lost_sessions: Vec<Arc<SessionHandle>>,
    /// The number of requests in a row that have failed.
    failures: u32,
    /// One of those failures was logged as a warning.
    warned: bool,
    has_completed: bool,
}

impl Drop for RegistrationTask {
    /// A task that was cancelled must not leave the state at `Registered`.
    fn drop(&mut self) {
        if !self.has_completed && !matches!(*self.states.borrow(), RegistrationState::Lost(_)) {
            self.publish(RegistrationState::Lost(Loss::Revoked));
        }
    }
}

impl RegistrationTask {
    pub(super) fn new(
        client: Client,
        subject: Subject,
        ttl: Duration,
        verdicts: watch::Receiver<Verdict>,
        states: watch::Sender<RegistrationState>,
        maintenance: watch::Sender<Option<CheckFailure>>,
        start: watch::Sender<Start>,
    ) -> RegistrationTask {
        RegistrationTask {
            start,
            client,
            subject,
            session_source: SessionSource::Shared(ttl),
            verdicts,
            states,
            maintenance,
            loss: None,
            lost_sessions: Vec::new(),
            failures: 0,
            warned: false,
            has_completed: false,
        }
    }

    /// Keeps the endpoint registered and polls `checking`, until the sender of `keep` is dropped.
    /// Then it removes the keys, and reports the result to `withdrawal`.
    pub(super) async fn run(
        mut self,
        checking: impl Future<Output = Infallible>,
        keep: oneshot::Receiver<()>,
        withdrawal: watch::Sender<Option<Result<()>>>,
    ) {
        let mut claim = None;
        let outage = limit_wait(self.client.clone(), self.start.clone());
        let requested = tokio::select! {
            biased;
            _ = keep => true,
            _ = self.keep(&mut claim) => false,
            never = checking => match never {},
            never = outage => match never {},
        };
        self.lost_sessions.clear();
        let left = match &mut claim {
            Some(claim) => claim.leave().await,
            None => Ok(()),
        };
        if requested {
            if left.is_ok() {
                self.publish(RegistrationState::Withdrawn);
            }
            withdrawal.send_replace(Some(left));
        }
        self.has_completed = true;
        drop((self, withdrawal));
        if let Some(claim) = claim {
            claim.finish().await;
        }
    }

    /// Registers the endpoint with one session after another. Returns when it must not be
    /// registered any more.
    async fn keep(&mut self, claim: &mut Option<Claim>) -> ControlFlow<(), Infallible> {
        let mut is_removed = false;
        loop {
            let session = match self.session_source.handle(&self.client).await {
                Ok(session) => session,
                Err(error) => {
                    self.back_off(error).await?;
                    continue;
                }
            };
            let former_leases = self
                .lost_sessions
                .iter()
                .map(|lost| lost.validity().lease())
                .collect();
            let new = Claim::new(
                self.client.clone(),
                self.subject.clone(),
                session.clone(),
                former_leases,
                is_removed,
            );
            let lost = tokio::select! {
                biased;
                loss = session.validity().lost() => Some(loss),
                _ = self.hold(claim.insert(new)) => None,
            };
            let loss = match lost {
                Some(loss) => loss,
                // The client was closed, and the key stays until the lease ends. Or the first write
                // has failed, and its caller drops the registration.
                None => session.validity().lost().await,
            };
            // A removal outlasts an outage. But a lease that the cluster has ended may itself have
            // deleted the key.
            is_removed = claim.take().is_some_and(|claim| claim.is_removed())
                && matches!(loss, Loss::Expired | Loss::Paused);
            self.publish(RegistrationState::Lost(loss));
            if lost.is_none() || session.is_closed() {
                return ControlFlow::Break(());
            }
            let key = self.subject.key();
            tracing::warn!(?key, %loss, "the session of a registration was lost; registering again");
            self.loss = Some(loss);
            self.lost_sessions.push(session);
        }
    }

    /// Keeps the claim in step with the verdict. Returns if the first write has failed or the
    /// client was closed.
    async fn hold(&mut self, claim: &mut Claim) -> ControlFlow<(), Infallible> {
        loop {
            match self.step(claim).await {
                Ok(()) => (self.failures, self.warned) = (0, false),
                Err(error) => {
                    // The watch does not report an interruption that ends while this task is not
                    // reading it.
                    if is_transient(&error) {
                        claim.suspect_restore();
                    }
                    self.back_off(error).await?;
                }
            }
        }
    }

    /// Stores the current verdict, and waits until it or the keys change.
    async fn step(&mut self, claim: &mut Claim) -> Result<()> {
        let verdict = self.verdicts.borrow_and_update().clone();
        let goal = match &verdict {
            Verdict::Healthy => Goal::Healthy,
            Verdict::Failing(failure) => Goal::Failing(failure),
        };
        // The caller must learn of a refusal now, and not only when the check first passes.
        if self.start.borrow().is_none() && goal != Goal::Healthy {
            claim.check_permission().await?;
        }
        let before = *self.states.borrow();
        let state = match claim.settle(goal).await? {
            Hold::Key(_) if matches!(before, RegistrationState::Registered { .. }) => before,
            Hold::Key(kv) => RegistrationState::Registered {
                revision: kv.mod_revision,
                after: self.loss.take(),
            },
            Hold::None => RegistrationState::Failing,
            Hold::Missing { .. } | Hold::Vanished | Hold::Removed => RegistrationState::Removed,
        };
        self.maintenance.send_replace(claim.maintenance());
        if self.publish(state) {
            self.log(before, state, &verdict);
        }
        self.lost_sessions.clear();
        self.start.send_replace(Some(Ok(())));
        tokio::select! {
            Ok(()) = self.verdicts.changed() => Ok(()),
            changed = claim.changed() => changed,
        }
    }

    /// Waits before the next attempt, or breaks if there must be none.
    async fn back_off(&mut self, error: Error) -> ControlFlow<()> {
        let transient = is_transient(&error);
        if self.fails_start(&error) || error.kind == Kind::Closed {
            return ControlFlow::Break(());
        }
        if transient || self.warned || error.kind == Kind::LeaseNotFound {
            tracing::debug!(key = ?self.subject.key(), %error, "could not update a registration; retrying");
        } else {
            self.warned = true;
            mistake!(key = ?self.subject.key(), %error, "the server refused to update a registration; retrying");
        }
        self.failures = self.failures.saturating_add(1);
        sleep(ATTEMPTS.after(self.failures)).await;
        ControlFlow::Continue(())
    }

    /// Publishes a failure of the first write, and returns whether the caller gets it as an error.
    fn fails_start(&self, error: &Error) -> bool {
        let is_awaited = match *self.start.borrow() {
            Some(Ok(())) => return false,
            Some(Err(_)) => false,
            None => true,
        };
        // The caller waits on only after an unknown outcome; the channel has retried the other
        // failures.
        if is_transient(error) && error.outcome == Outcome::Unknown && is_awaited {
            return false;
        }

        self.start.send_replace(Some(Err(error.clone())));
        is_awaited && (!self.client.starts_offline || is_rejection(error))
    }

    /// Returns whether the state has changed.
    fn publish(&self, state: RegistrationState) -> bool {
        self.states
            .send_if_modified(|current| std::mem::replace(current, state) != state)
    }

    fn log(&self, before: RegistrationState, state: RegistrationState, verdict: &Verdict) {
        let key = self.subject.key();
        if let Some(CheckFailure { reason, .. }) = &*self.maintenance.borrow() {
            tracing::info!(
                ?key,
                ?reason,
                "an endpoint is not registered during its maintenance"
            );
            return;
        }
        match (before, state, verdict) {
            (_, RegistrationState::Removed, _) => {
                tracing::warn!(?key, "another client has removed a registration")
            }
            (_, _, Verdict::Failing(failure)) => {
                tracing::warn!(?key, reason = ?failure.reason, "an endpoint is not registered while its check fails");
            }
            (RegistrationState::Failing, ..) => {
                tracing::info!(?key, "an endpoint is registered because its check passes")
            }
            _ => {}
        }
    }
}

/// Ends the caller's wait at its deadline, or in an outage if the client starts offline.
async fn limit_wait(client: Client, start: watch::Sender<Start>) -> Infallible {
    let decided = async {
        let mut start = start.subscribe();
        let decided = timeout(
            client.call_options().deadline,
            start.wait_for(Option::is_some),
        )
        .await;
        decided
            .map(drop)
            .map_err(|_| client.channel().timeout_error())
    };
    if let Err(outage) = client.unless_offline(decided).await {
        start.send_modify(|it| _ = it.get_or_insert(Err(outage)));
    }
    std::future::pending().await
}
