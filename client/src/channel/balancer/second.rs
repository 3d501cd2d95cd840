//! Gives a runtime that makes many calls a *second connection*, which it drives itself.
//!
//! Calls share the I/O thread's connection, at the price of waking that thread. A second connection
//! avoids that, but costs the member a handshake and memory. It is only an optimisation: no call
//! waits for it, and the failure of its dial counts against no endpoint.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::task::{AbortHandle, yield_now};
use tokio::time::{Instant, sleep, timeout};

use super::pool::DrivenBy;
use super::{Balancer, BalancerState};
use crate::channel::transport::connection::Connection;

/// The wake-ups of this many calls cost about as much CPU as a TLS handshake.
const MANY_CALLS: u32 = 64;
/// Many calls within this time earn a second connection.
const EARNING_PERIOD: Duration = Duration::from_secs(1);
/// Many calls within this time keep it. It also limits a dial, and a runtime dials only this often.
const KEEPING_PERIOD: Duration = Duration::from_secs(10);

/// The runtimes that have made calls recently.
#[derive(Default)]
pub(super) struct Callers {
    recent: Vec<Caller>,
    must_share: bool,
}

struct Caller {
    runtime: DrivenBy,
    since: Instant,
    calls: u32,
    /// Dials its second connection, and later closes it.
    task: Option<AbortHandle>,
}

impl Balancer {
    /// Counts a call, and returns the second connection of its runtime if that has one. The runtime
    /// of a waiting thread runs only during calls.
    pub(in crate::channel) async fn second_connection(
        self: &Arc<Self>,
        is_for_waiting_thread: bool,
    ) -> Option<Arc<Connection>> {
        let (runtime, main_driver) = (DrivenBy::current_runtime(), self.main_driver());
        if runtime == main_driver {
            return None;
        }
        if is_for_waiting_thread {
            // During the first yield the runtime learns whether data has arrived since the last
            // call, and during the second one the connection reads it. So it is not used if it has
            // ended.
            yield_now().await;
            yield_now().await;
        }

        let mut state = self.state.lock();
        state.prune().ok()?;
        let BalancerState { callers, pool, .. } = &mut *state;
        if let Some(caller) = callers.count_call(runtime)
            && let Some(main) = pool.main(main_driver)
            && !main.confirmation.is_pending()
        {
            let task = tokio::spawn(maintain(
                Arc::downgrade(self),
                runtime,
                Arc::downgrade(main),
            ));
            caller.task = Some(task.abort_handle());
        }
        pool.second(runtime).cloned()
    }

    /// Makes all later calls use the main connection.
    pub(in crate::channel) fn forbid_second_connections(&self) {
        let BalancerState { callers, pool, .. } = &mut *self.state.lock();
        callers.must_share = true;
        for caller in callers.recent.drain(..) {
            pool.remove_second(caller.runtime);
        }
    }

    /// Dials the address of the main connection.
    async fn dial_second(&self, runtime: DrivenBy, main: Weak<Connection>) -> Option<()> {
        let address = main.upgrade()?.address().clone();
        let dial = self.dialler.dial(&address, || ());
        let second = timeout(KEEPING_PERIOD, dial).await.ok()?.ok()?;

        let mut state = self.state.lock();
        let is_wanted = state.pool.contains(&main.upgrade()?) && !state.callers.must_share;
        is_wanted.then(|| state.pool.add_second(Arc::new(second), runtime))
    }

    /// Ends a period, and gives up the second connection unless that had many calls.
    fn keeps_second(&self, runtime: DrivenBy) -> bool {
        let mut state = self.state.lock();
        if state.callers.take_calls(runtime) < MANY_CALLS {
            state.pool.remove_second(runtime);
        }
        state.pool.second(runtime).is_some()
    }
}

/// Runs on `runtime`, so it ends with that runtime, as the connection does.
async fn maintain(
    balancer: Weak<Balancer>,
    runtime: DrivenBy,
    main: Weak<Connection>,
) -> Option<()> {
    balancer.upgrade()?.dial_second(runtime, main).await;
    loop {
        sleep(KEEPING_PERIOD).await;
        if !balancer.upgrade()?.keeps_second(runtime) {
            return None;
        }
    }
}

impl Callers {
    /// Returns the caller if this call has earned it a second connection.
    fn count_call(&mut self, runtime: DrivenBy) -> Option<&mut Caller> {
        self.recent.retain(|it| match &it.task {
            Some(task) => !task.is_finished(),
            None => it.since.elapsed() < EARNING_PERIOD,
        });
        if !self.must_share && self.find(runtime).is_none() {
            self.recent.push(Caller {
                runtime,
                since: Instant::now(),
                calls: 0,
                task: None,
            });
        }

        let caller = self.find(runtime)?;
        caller.calls = caller.calls.saturating_add(1);
        if caller.task.is_some() || caller.calls < MANY_CALLS {
            return None;
        }
        caller.calls = 0;
        Some(caller)
    }

    fn take_calls(&mut self, runtime: DrivenBy) -> u32 {
        self.find(runtime)
            .map_or(0, |it| std::mem::take(&mut it.calls))
    }

    fn find(&mut self, runtime: DrivenBy) -> Option<&mut Caller> {
        self.recent.iter_mut().find(|it| it.runtime == runtime)
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_rate_of_calls_earns_a_connection_and_not_their_number() {
        for (pause_ms, expected) in [(10, true), (20, false), (600, false)] {
            let (mut callers, mut has_earned) = (Callers::default(), false);
            for _ in 0..10 * MANY_CALLS {
                has_earned |= callers.count_call(DrivenBy::current_runtime()).is_some();
                sleep(Duration::from_millis(pause_ms)).await;
            }
            assert_eq!(has_earned, expected, "{pause_ms}");
        }
    }
}
