//! Gives a runtime that makes many calls a *second connection*, which it drives itself.
//!
//! Calls share the I/O thread's connection, at the price of waking that thread. A second connection
//! avoids that, but costs the member a handshake and memory. It is only an optimisation: no call
//! waits for it, and the failure of its dial counts against no endpoint.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::runtime::{self, Handle};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

use super::{Balancer, Connection, Event, Id, Task};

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
    runtime: runtime::Id,
    since: Instant,
    calls: u32,
    /// Dials its second connection, and later closes it.
    task: Option<Task>,
    connection: Option<Arc<Connection>>,
}

impl Balancer {
    /// Counts a call, and returns the second connection of its runtime if that has one. The runtime
    /// of a waiting thread runs only during calls.
    pub(crate) async fn second_connection(
        self: &Arc<Self>,
        is_for_waiting_thread: bool,
    ) -> Option<Arc<Connection>> {
        let runtime = Handle::current().id();
        if runtime == self.tasks.executor().io_thread()?.id() {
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
        let caller = state.callers.count_call(runtime)?;
        if !caller.has_earned_connection() {
            return caller.connection.clone().filter(|it| it.is_open());
        }
        caller.calls = 0;
        let active = state.active().filter(|_| state.policy.is_connected())?;
        if active.state().unconfirmed_names == 0 {
            let task = tokio::spawn(maintain(Arc::downgrade(self), Arc::downgrade(active)));
            state.callers.find(runtime)?.task = Some(Task(task.abort_handle()));
        }
        None
    }

    /// For a client with a stream that cannot move. All later calls share the connection of the
    /// streams, and the client does not return to its first member.
    pub(crate) fn pin(self: &Arc<Self>) {
        let mut state = self.state.lock();
        (state.callers.must_share, state.callers.recent) = (true, Vec::new());
        self.handle_locked(state, Event::Pinned);
    }

    async fn dial_second(&self, runtime: runtime::Id, active: Weak<Connection>) -> Option<()> {
        let address = active.upgrade()?.address.clone();
        let dial = self.dialler.clone().dial(Id::NONE, &address, || ());
        let second = timeout(KEEPING_PERIOD, dial).await.ok()?.ok()?;

        let mut state = self.state.lock();
        if state.uses(&active.upgrade()?) && state.policy.is_connected() {
            state.callers.find(runtime)?.connection = Some(second);
        }
        Some(())
    }
}

/// Runs on the caller's runtime, so it ends with that runtime, as the connection does.
async fn maintain(balancer: Weak<Balancer>, active: Weak<Connection>) -> Option<()> {
    let runtime = Handle::current().id();
    balancer.upgrade()?.dial_second(runtime, active).await;
    loop {
        sleep(KEEPING_PERIOD).await;
        let balancer = balancer.upgrade()?;
        let mut state = balancer.state.lock();
        let caller = state.callers.find(runtime)?;
        let is_busy = std::mem::take(&mut caller.calls) >= MANY_CALLS;
        caller.connection.take_if(|it| !is_busy || !it.is_open());
        caller.connection.as_ref()?;
    }
}

impl Callers {
    pub(super) fn connections(&self) -> impl Iterator<Item = &Arc<Connection>> {
        self.recent.iter().filter_map(|it| it.connection.as_ref())
    }

    pub(super) fn drop_connections(&mut self) {
        self.recent.iter_mut().for_each(|it| it.connection = None);
    }

    fn count_call(&mut self, runtime: runtime::Id) -> Option<&mut Caller> {
        self.recent.retain(|it| match &it.task {
            Some(task) => !task.0.is_finished(),
            None => it.since.elapsed() < EARNING_PERIOD,
        });
        if !self.must_share && self.find(runtime).is_none() {
            self.recent.push(Caller {
                runtime,
                since: Instant::now(),
                calls: 0,
                task: None,
                connection: None,
            });
        }

        let caller = self.find(runtime)?;
        caller.calls = caller.calls.saturating_add(1);
        Some(caller)
    }

    fn find(&mut self, runtime: runtime::Id) -> Option<&mut Caller> {
        self.recent.iter_mut().find(|it| it.runtime == runtime)
    }
}

impl Caller {
    fn has_earned_connection(&self) -> bool {
        self.task.is_none() && self.calls >= MANY_CALLS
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
                let caller = callers.count_call(Handle::current().id());
                has_earned |= caller.is_some_and(|it| it.has_earned_connection());
                sleep(Duration::from_millis(pause_ms)).await;
            }
            assert_eq!(has_earned, expected, "{pause_ms}");
        }
    }
}
