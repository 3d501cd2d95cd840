//! Decides when a member may serve data: once it has confirmed its users, roles and revocations
//! with a quorum since its start, and while authentication is on if `--require-auth` demands it.
//!
//! A restarted member opens its ports at once, but authentication may have been enabled, or a
//! permission or a certificate revoked, while it was down. etcd serves no client until it has
//! caught up. A member that loses its quorum later keeps serving serializable reads, as in etcd.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use keystead_state::Refusal;
use tokio::time::{sleep, timeout};

use super::required;
use crate::member::local_member::LocalMember;

/// The pause after a failed attempt, which itself may have failed at once.
const RETRY: Duration = Duration::from_millis(50);
/// Members exchange their conditions once in each election timeout. After this many rounds, each
/// also knows whom the others reach.
const REPORT_ROUNDS: u32 = 2;

impl LocalMember {
    /// Whether the applied users and roles may decide about calls.
    pub(crate) fn is_auth_confirmed(&self) -> bool {
        self.was_current.load(Ordering::Acquire) && !required::is_due(self)
    }

    /// Waits until [`LocalMember::is_auth_confirmed`].
    ///
    /// # Errors
    /// [`Refusal::NoLeader`] after `limit`, which tells a client that nothing was applied and that
    /// it may try another member.
    pub(crate) async fn auth_confirmed(&self, limit: Duration) -> Result<(), Refusal> {
        let mut changes = self.auth_events.subscribe();
        let confirmed = timeout(limit, changes.wait_for(|()| self.is_auth_confirmed()));
        confirmed.await.map(drop).map_err(|_| Refusal::NoLeader)
    }
}

/// Confirms the state without waiting for a client, and then turns authentication on whenever it is
/// due. Never returns.
pub(crate) async fn run(member: Arc<LocalMember>) {
    while member.consensus.read_barrier().await.is_err() {
        sleep(RETRY).await;
    }
    // Such a store may return wrong values, so the member first learns whether it must withdraw.
    if member.reader.store().has_mismatch() {
        sleep(REPORT_ROUNDS * member.config.consensus.election_timeout).await;
    }
    member.was_current.store(true, Ordering::Release);
    member.auth_events.send_replace(());
    let mut changes = member.auth_events.subscribe();
    while changes
        .wait_for(|()| required::is_due(&member))
        .await
        .is_ok()
    {
        if let Err(refusal) = required::turn_on(&member).await {
            tracing::error!(%refusal, "--require-auth: clients are refused until authentication is on");
            sleep(member.config.request_timeout()).await;
        }
    }
}
