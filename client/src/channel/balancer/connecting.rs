//! Makes the dials that the policy asks for, until one succeeds, and resolves the configured SRV names before each.

use std::future::poll_fn;
use std::task::Poll;

use tokio::time::{Instant, sleep_until, timeout};

use super::Balancer;
use super::policy::{HEDGE_DELAY, Next};
use super::pool::DrivenBy;
use crate::channel::Boxed;
use crate::channel::address::Address;
use crate::channel::dial::DialError;
use crate::channel::failure::Failure;

/// How far the dial of one endpoint got.
enum Dial<'a> {
    Connected,
    Failed,
    /// It is still running, and a lease cannot wait for it. The future returns whether it has connected.
    Slow(Boxed<'a, bool>),
}

impl Balancer {
    /// Dials until there is one more connection, or no call waits for one.
    pub(super) async fn connect(
        &self,
        driven_by: DrivenBy,
        is_awaited: &(dyn Fn() -> bool + Sync),
    ) {
        // One is added per `HEDGE_DELAY` at most, and each ends within the dial timeout.
        let mut slow = Vec::new();
        while is_awaited() && !self.is_closed() {
            let dial = tokio::select! {
                biased;
                () = first_success(&mut slow) => Dial::Connected,
                dial = self.dial_next(driven_by) => dial,
            };
            match dial {
                Dial::Connected => return,
                Dial::Failed => {}
                Dial::Slow(dial) => slow.push(dial),
            }
        }
    }

    async fn dial_next(&self, driven_by: DrivenBy) -> Dial<'_> {
        self.resolve_services().await;
        let Some(address) = self.next_address().await else {
            return Dial::Failed;
        };
        let began = Instant::now();
        let mut dial: Boxed<'_, bool> = Box::pin(self.dial(address.clone(), driven_by));
        let unconnected = loop {
            match timeout(HEDGE_DELAY, &mut dial).await {
                Ok(true) => return Dial::Connected,
                Ok(false) => break Dial::Failed,
                Err(_) if self.is_overdue(began) => break Dial::Slow(dial),
                Err(_) => {}
            }
        };
        self.state.lock().policy.failed(&address, began);
        unconnected
    }

    /// Waits for the end of a pause. `None` if there are no endpoints.
    async fn next_address(&self) -> Option<Address> {
        loop {
            let now = Instant::now();
            let next = self.state.lock().policy.next(now);
            match next {
                Next::Dial(address) => return Some(address),
                // A lease may shorten the pause meanwhile.
                Next::WaitUntil(end) => sleep_until(end.min(now + HEDGE_DELAY)).await,
                Next::Resolve => return None,
            }
        }
    }

    /// Whether a lease cannot wait for this dial any longer. It waits for none while there is a main connection.
    fn is_overdue(&self, began: Instant) -> bool {
        let state = self.state.lock();
        let budget = state.policy.budget(Instant::now());
        budget.is_some_and(|budget| state.met_silence || began.elapsed() >= budget)
            && self
                .background()
                .is_some_and(|it| state.pool.main(it).is_none())
            && !failpoint!(WaitForSlowDial)
    }

    /// Dials and records the result. Returns whether it has connected.
    async fn dial(&self, address: Address, driven_by: DrivenBy) -> bool {
        match self.dialler.dial(&address).await {
            Ok(connection) => {
                tracing::debug!(endpoint = %address, "connected");
                let mut state = self.state.lock();
                (state.last_failure, state.refusals, state.refusing) = (None, None, None);
                // If the endpoint was removed in the meantime, the waiting calls start another dial.
                if state.policy.contains(&address) && !state.closed {
                    state.policy.connected(&address);
                    state.pool.add(connection, driven_by);
                }
                true
            }
            Err(DialError { text, refused }) => {
                tracing::debug!(%text, "could not connect");
                let mut state = self.state.lock();
                state.refusals = state
                    .refusals
                    .map(|before| if refused { before + 1 } else { 0 });
                state.policy.mark_unreachable(&address);
                state.last_failure = Some(Failure::Unreachable(text));
                drop(state);
                self.changed.notify_waiters();
                false
            }
        }
    }

    /// Resolves the configured SRV names; the result replaces the previous one. Endpoints from the member list are
    /// kept, and DNS is asked only after all of them have failed.
    async fn resolve_services(&self) {
        let from_member_list = {
            let mut state = self.state.lock();
            let needs_other_cluster = std::mem::take(&mut state.needs_other_cluster);
            if state.from_member_list && !state.policy.all_unreachable() && !needs_other_cluster {
                return;
            }
            state.from_member_list
        };
        if self.configured.services.is_empty() && !from_member_list {
            return;
        }
        let mut found = self.configured.addresses.clone();
        let mut failure = None;
        for service in &self.configured.services {
            // The other half of the time limit is left for connecting.
            let limit = self.dialler.limit / 2;
            match service.look_up(&self.configured.nameservers, limit).await {
                Ok(addresses) => found.extend(addresses),
                Err(text) => {
                    tracing::debug!(%text, "an SRV lookup failed");
                    failure = Some(text);
                }
            }
        }
        let mut state = self.state.lock();
        if from_member_list {
            found.splice(0..0, state.policy.addresses().cloned());
        }
        if from_member_list || failure.is_none() {
            state.replace(found);
        }
        if state.policy.addresses().len() == 0 {
            state.policy.end_round(Instant::now());
            state.last_failure = failure.map(Failure::Unreachable);
            drop(state);
            self.changed.notify_waiters();
        }
    }
}

/// Waits until one of the dials has connected, and removes those that fail.
async fn first_success(dials: &mut Vec<Boxed<'_, bool>>) {
    poll_fn(|context| {
        for index in (0..dials.len()).rev() {
            match dials[index].as_mut().poll(context) {
                Poll::Ready(true) => return Poll::Ready(()),
                Poll::Ready(false) => drop(dials.swap_remove(index)),
                Poll::Pending => {}
            }
        }
        Poll::Pending
    })
    .await
}
