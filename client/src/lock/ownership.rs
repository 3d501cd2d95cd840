//! Notifies a holder when its ownership ends: its session is lost, or its key is no longer its own.
//! Guards and the runs of jobs both use it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::mvccpb::KeyValue;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::client::Client;
use crate::engine::session::clock::BootInstant;
use crate::engine::session::task::SessionHandle;
use crate::engine::watch::Watch;
use crate::engine::watch::notice::{EventKind, Notice, ResetCause};
use crate::types::backoff::ATTEMPTS;
use crate::types::error::{Kind, Result};
use crate::types::key_range::KeyRange;
use crate::types::session_state::{Loss, SessionState};

/// A holder starts to watch its key after this time, so that a short hold costs no further request.
const WATCH_AFTER: Duration = Duration::from_millis(500);

/// The time for which this process holds something through a key and a session. Clones share it.
#[derive(Clone)]
pub(crate) struct Ownership {
    session: Arc<SessionHandle>,
    end: watch::Sender<Option<End>>,
}

/// An end that the session does not know of.
#[derive(Clone, Copy)]
struct End {
    loss: Loss,
    /// When the next holder may start. `None` if only the session's lease is known to limit that.
    handover: Option<BootInstant>,
}

/// What became of a holder's key.
pub(crate) enum KeyChange {
    /// It was deleted or replaced.
    Gone(Loss),
    /// An operator has moved it to this lease, with which it ends.
    TakenAway { lease: i64 },
}

impl Ownership {
    pub(crate) fn new(session: Arc<SessionHandle>) -> Ownership {
        let end = watch::Sender::new(None);
        Ownership { session, end }
    }

    pub(crate) fn state(&self) -> SessionState {
        let end = *self.end.borrow();
        match end {
            Some(end) => SessionState::Lost(end.loss),
            None => self.session.validity().state(),
        }
    }

    pub(crate) async fn lost(&self) -> Loss {
        let mut ends = self.end.subscribe();
        let ended = async {
            // The sender is a field of `self`, so the channel is open.
            let end = ends.wait_for(Option::is_some).await.map(|end| *end);
            let end = end.ok().flatten();
            end.map_or(Loss::Revoked, |end| end.loss)
        };
        tokio::select! {
            biased;
            loss = ended => loss,
            loss = self.session.validity().lost() => loss,
        }
    }

    /// The time until the next holder may start, if no further renewal succeeds.
    pub(crate) fn time_left(&self) -> Duration {
        let now = BootInstant::now();
        let of_lease = self.session.validity().until_expiry(now);
        let handover = self.end.borrow().and_then(|end| end.handover);
        handover.map_or(of_lease, |handover| of_lease.min(now.until(handover)))
    }

    /// Ends the ownership at once, and with it the watch of the key.
    pub(crate) fn end(&self) {
        self.publish(Loss::Revoked, Some(BootInstant::now()));
    }

    /// Keeps the first cause and the earliest handover.
    fn publish(&self, loss: Loss, handover: Option<BootInstant>) {
        self.end.send_modify(|end| {
            let end = end.get_or_insert(End { loss, handover });
            end.handover = end.handover.into_iter().chain(handover).min();
        });
    }

    /// Watches `key` until the ownership ends, and ends it when the key is deleted or `judge` finds
    /// a change in it.
    pub(crate) async fn watch(
        self,
        client: Client,
        key: Bytes,
        judge: impl Fn(&KeyValue) -> Option<KeyChange>,
    ) {
        let changed = async {
            sleep(WATCH_AFTER).await;
            // Boxed, so that a short hold does not allocate the memory of a watch.
            Box::pin(until_changed(&client, &key, &judge)).await
        };
        let change = tokio::select! {
            biased;
            _ = self.lost() => None,
            change = changed => change,
        };

        // A process that was paused may see the deletion first. Its session knows the cause.
        if self.state().loss().is_some() {
            return;
        }
        match change {
            Some(KeyChange::Gone(loss)) => {
                tracing::warn!(?key, "a lock was lost: its key was deleted or replaced");
                self.publish(loss, Some(BootInstant::now()));
            }
            Some(KeyChange::TakenAway { lease }) => {
                tracing::warn!(?key, "a lock was lost: an operator released it");
                self.publish(Loss::Revoked, None);
                Box::pin(self.follow_handover(&client, &key, lease, &judge)).await;
            }
            None => {}
        }
    }

    /// Publishes when the next holder may start: when `lease` expires, or at once if the key is
    /// deleted before that.
    async fn follow_handover(
        &self,
        client: &Client,
        key: &Bytes,
        lease: i64,
        judge: &impl Fn(&KeyValue) -> Option<KeyChange>,
    ) {
        let asked = BootInstant::now();
        if let Ok(lease) = client.time_to_live(lease).await {
            let handover = asked.after(lease.remaining.unwrap_or_default());
            self.publish(Loss::Revoked, Some(handover));
        }

        let is_gone = |kv: &KeyValue| judge(kv).filter(|it| matches!(it, KeyChange::Gone(_)));
        let is_over = |end: &Option<End>| {
            let handover = end.and_then(|end| end.handover);
            handover.is_some_and(|handover| BootInstant::now().until(handover).is_zero())
        };
        let mut ends = self.end.subscribe();
        let was_deleted = tokio::select! {
            biased;
            _ = ends.wait_for(is_over) => false,
            change = until_changed(client, key, &is_gone) => change.is_some(),
        };
        if was_deleted {
            self.end();
        }
    }
}

/// Waits for a change of the key, through all failures. `None` if the client was closed.
async fn until_changed(
    client: &Client,
    key: &Bytes,
    judge: &impl Fn(&KeyValue) -> Option<KeyChange>,
) -> Option<KeyChange> {
    let mut failures = 0_u32;
    loop {
        match watch_once(client, key, judge).await {
            Ok(change) => return change,
            Err(error) if error.kind == Kind::Closed => return None,
            Err(error) => tracing::debug!(%error, "could not watch a holder's key; trying again"),
        }
        failures = failures.saturating_add(1);
        sleep(ATTEMPTS.after(failures)).await;
    }
}

async fn watch_once(
    client: &Client,
    key: &Bytes,
    judge: &impl Fn(&KeyValue) -> Option<KeyChange>,
) -> Result<Option<KeyChange>> {
    let state_and_changes = Watch {
        state_first: true,
        ..Watch::new(KeyRange::key(key.clone()))
    };
    let watcher = client.watch_as_holder(state_and_changes).await?;

    while let Some(notice) = watcher.next().await? {
        let change = match notice {
            Notice::Reset { cause, kvs, .. } => match (kvs.first(), cause) {
                (Some(kv), _) => judge(kv),
                (None, ResetCause::Restored) => Some(KeyChange::Gone(Loss::Forgotten)),
                (None, _) => Some(KeyChange::Gone(Loss::Revoked)),
            },
            Notice::Events { events, .. } => events.iter().find_map(|event| match event.kind {
                EventKind::Put => judge(&event.kv),
                EventKind::Delete => Some(KeyChange::Gone(Loss::Revoked)),
            }),
            _ => None,
        };
        if change.is_some() {
            return Ok(change);
        }
    }
    Ok(None)
}
