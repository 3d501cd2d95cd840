//! Makes a new connection before streams leave their old one.
//!
//! A GOAWAY *retires* a connection: it takes no new calls, but still serves its streams. Their
//! owners wait for a [`Replacement`], and then open them again. Nothing is at risk meanwhile, so
//! one dial is enough however slow it is, unless a call waits for it too.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::policy::HEDGE_DELAY;
use super::{Balancer, BalancerState, DrivenBy};
use crate::channel::endpoint::address::Address;
use crate::channel::transport::connection::Connection;

/// How long the dial of a move may exceed the dial timeout. A member that drains for 30 s then has
/// time for a second one.
const PATIENCE: Duration = Duration::from_secs(12);

/// The connection that will replace that of a stream.
pub(crate) struct Replacement {
    pub(in crate::channel) balancer: Arc<Balancer>,
    pub(in crate::channel) old: Arc<Connection>,
}

impl Replacement {
    /// Waits until the old connection is retired, and a new one is open.
    pub(crate) async fn ready(&self) {
        let Replacement { balancer, old } = self;
        old.retired().await;
        // Without a pause, a server that greets with GOAWAY would cause a tight loop of dials.
        sleep(HEDGE_DELAY.saturating_sub(old.age())).await;

        let _moving = balancer.state.lock().moves.clone();
        let connected = balancer.wait_for(BalancerState::main, |_, _, _| false);
        if connected.await.is_err() {
            // The client is closed.
            pending().await
        }
    }
}

impl Balancer {
    /// Dials `wanted` without any effect on the client's state. If that is no longer an endpoint,
    /// any other than `avoided` will do.
    pub(in crate::channel) async fn dial_aside(
        &self,
        wanted: &Address,
        avoided: &Address,
    ) -> Option<Connection> {
        let mut address = {
            let mut state = self.state.lock();
            state.prune().ok()?;
            let others = state
                .policy
                .addresses()
                .filter(|it| !it.is_same_endpoint(avoided));
            match state.policy.contains(wanted) {
                true => wanted.clone(),
                false => fastrand::choice(Vec::from_iter(others))?.clone(),
            }
        };
        if let Some(host) = address.host_name() {
            let lookup = self
                .lookups
                .clone()
                .host(host, self.configured.dial_timeout);
            let found = self.tasks.spawn_to_completion(lookup).await.ok()?.ok()?;
            if found.is_fallback {
                return None;
            }
            if address.resolved.is_none_or(|it| !found.value.contains(&it)) {
                address = address.at(fastrand::choice(found.value)?);
            }
        }
        self.dialler.dial(&address, || ()).await.ok()
    }

    /// Retires the current connections in favour of one from [`Balancer::dial_aside`].
    pub(in crate::channel) fn move_to(&self, connection: Connection) {
        let mut state = self.state.lock();
        std::mem::take(&mut state.pool)
            .iter()
            .for_each(|it| it.retire());
        state.policy.worked(connection.address());
        state.add(Arc::new(connection), DrivenBy::current_runtime());
        drop(state);
        self.changed.notify_waiters();
    }

    /// Whether streams wait for a new connection while their old one serves them.
    pub(in crate::channel) fn is_moving(&self) -> bool {
        Arc::strong_count(&self.state.lock().moves) > 1
    }

    /// Whether an accepted dial with this `deadline` needs no hedge and has not failed yet, because
    /// only moves wait for it.
    pub(super) fn is_patient(&self, deadline: Instant) -> bool {
        let state = self.state.lock();
        let waiters = state.demands.iter().filter_map(|demand| {
            let has_task = demand.upgrade()?.has_task.load(Ordering::Acquire);
            demand.strong_count().checked_sub(has_task.into())
        });
        (1..Arc::strong_count(&state.moves)).contains(&waiters.sum())
            && !self.configured.is_strict()
            && Instant::now() < deadline + PATIENCE
    }
}
