//! Passes events to the policy, and carries out its actions. It decides nothing.
//!
//! Its tasks run on the I/O thread, so an application's runtime that is blocked or has ended delays
//! no other. Those that can last hold only a weak reference, and so end with their client.

use std::io;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until, timeout};

use super::outage::{Setback, Success};
use super::{Balancer, BalancerState, Task};
use crate::channel::endpoint::address::Address;
use crate::channel::policy::{Action, Closure, Event, Id, PATIENCE, State, Unreachable};
use crate::channel::transport::connection::Connection;
use crate::telemetry::{self, ConnectionEvent};

impl Balancer {
    pub(in crate::channel) fn handle(self: &Arc<Self>, event: Event) {
        self.handle_after(|_| (), event);
    }

    /// Runs `prepare` under the same lock.
    fn handle_after(self: &Arc<Self>, prepare: impl FnOnce(&mut BalancerState), event: Event) {
        let mut state = self.state.lock();
        if state.closed.is_some() {
            return;
        }
        prepare(&mut state);
        let before = state.policy.active();
        let may_end_turn = matches!(event, Event::Tick | Event::DialFailed(..));

        let ended = state
            .connections
            .iter()
            .filter_map(|(id, it)| Some(Event::Closed(*id, closure(it)?)));
        let mut events = Vec::from_iter(ended);
        // A fault is only a symptom of its connection's end, while a response has preceded that.
        let index = if matches!(event, Event::Failed(..)) {
            events.len()
        } else {
            0
        };
        events.insert(index, event);
        let mut overdue = Vec::new();
        for event in events {
            for action in state.policy.handle(event, Instant::now()) {
                self.perform(&mut state, action, &mut overdue);
            }
        }

        self.set_timer(&mut state);
        for (id, connection) in &state.connections {
            connection.set_last_resort(!state.policy.is_connected());
            connection
                .is_settled
                .store(state.policy.is_settled(*id), Relaxed);
        }
        let has_changed = state.policy.active() != before;
        if has_changed {
            self.follow_active(&mut state, before);
        }
        drop(state);

        for (address, cause) in overdue {
            let text = format!("no response within {:?}", self.dial_timeout.timeout());
            self.record_dial_failure(
                &address,
                cause,
                &io::Error::new(io::ErrorKind::TimedOut, text),
            );
        }
        if has_changed || may_end_turn {
            self.changed.notify_waiters();
        }
    }

    fn perform(
        self: &Arc<Self>,
        state: &mut BalancerState,
        action: Action,
        overdue: &mut Vec<(Address, Unreachable)>,
    ) {
        let this = Arc::downgrade(self);
        let task = match action {
            Action::List => (None, self.spawn(self.clone().list())),
            Action::Dial(id, address) => (Some(id), self.spawn(run_connection(this, id, address))),
            Action::Ping(id) => (
                Some(id),
                self.spawn(ping(this, id, state.connections[&id].clone())),
            ),
            Action::Probe(id) => {
                state.connections[&id].is_spare.store(true, Relaxed);
                let probe = (self.prober)(self.clone(), state.connections[&id].clone());
                let report = async move { tell(&this, Event::Probed(id, probe.await)) };
                (
                    Some(id),
                    self.spawn(async move { timeout(PATIENCE, report).await }),
                )
            }
            Action::ReportTimeout(address, cause) => return overdue.push((address, cause)),
            Action::Close(id) => {
                state.connections.remove(&id);
                return state.tasks.retain(|(of, _)| *of != Some(id));
            }
        };
        state.tasks.retain(|(_, it)| !it.0.is_finished());
        state.tasks.push(task);
    }

    fn set_timer(self: &Arc<Self>, state: &mut BalancerState) {
        let due = state.policy.next_tick();
        state
            .timer
            .take_if(|(time, task)| Some(*time) != due || task.0.is_finished());
        if let Some(time) = due.filter(|_| state.timer.is_none()) {
            let this = Arc::downgrade(self);
            let tick = self.spawn(async move {
                sleep_until(time).await;
                tell(&this, Event::Tick);
            });
            state.timer = Some((time, tick));
        }
    }

    /// The active connection or its state has changed.
    fn follow_active(&self, state: &mut BalancerState, before: Option<(Id, State)>) {
        let active = state.policy.active();
        if active.map(|(id, _)| id) != before.map(|(id, _)| id) {
            state.moves += 1;
            state.drop_additional_connections();
            state
                .active()
                .inspect(|it| it.is_spare.store(false, Relaxed));
        }
        let Some((id, State::Ready | State::Serving)) = active else {
            return state.callers.drop_connections();
        };

        state.connected_since.get_or_insert_with(SystemTime::now);
        let previous = state
            .latest
            .replace((id, state.connections[&id].name().to_owned()));
        if previous.is_some_and(|(it, _)| it != id && before != Some((it, State::Serving))) {
            self.counters.reconnections.fetch_add(1, Relaxed);
        }
    }

    /// Without an I/O thread, as in the command line or after the exit has begun, the task runs on
    /// the caller's runtime.
    pub(super) fn spawn(&self, task: impl Future<Output: Send> + Send + 'static) -> Task {
        let executor = self.tasks.executor();
        let runtime = executor
            .io_thread()
            .cloned()
            .or_else(|| Handle::try_current().ok());
        Task(
            runtime
                .as_ref()
                .unwrap_or(executor.runtime())
                .spawn(task)
                .abort_handle(),
        )
    }

    /// Ends a dial. If a connection works, it was only for upkeep, and is no setback.
    pub(super) fn fail_dial(
        self: &Arc<Self>,
        id: Id,
        address: &Address,
        cause: Unreachable,
        error: &io::Error,
    ) {
        self.handle(Event::DialFailed(id, cause));
        if !self.read(|it| it.is_connected()) {
            self.record_dial_failure(address, cause, error);
        }
    }

    fn record_dial_failure(&self, address: &Address, cause: Unreachable, error: &io::Error) {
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
            Unreachable::ClosedPort => Setback::ClosedPort,
            _ => Setback::of_dial(error),
        };
        let explains = self.read(|it| it.endpoints().is_explained_by(address, cause));
        self.record_setback(address.name(), setback, explains.then_some(text));
    }
}

/// Dials, and then waits for the end of the connection.
async fn run_connection(this: Weak<Balancer>, id: Id, endpoint: Address) -> Option<()> {
    let (address, fallbacks) = this.upgrade()?.resolve_host(id, endpoint).await?;
    let (dialler, is_accepted) = (this.upgrade()?.dialler.clone(), AtomicBool::new(false));
    let accepted = || {
        is_accepted.store(true, Relaxed);
        tell(&this, Event::Accepted(id));
    };
    let (dialled, balancer) = (dialler.dial(&address, accepted).await, this.upgrade()?);

    let fail = |error: io::Error| {
        let cause = match error.kind() {
            _ if is_accepted.load(Relaxed) => Unreachable::Handshake,
            // The second is a socket file that does not exist.
            io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound => Unreachable::ClosedPort,
            _ => Unreachable::NoRoute,
        };
        balancer.fail_dial(id, &address, cause, &error);
    };
    let connection = Arc::new(dialled.map_err(fail).ok()?);
    tracing::debug!(endpoint = %address, "connected");
    balancer.confirm(&connection, fallbacks);

    let closed = connection.closed();
    let add = |state: &mut BalancerState| {
        if state.policy.dialled(id).is_some() {
            state.connections.insert(id, connection);
        }
    };
    balancer.handle_after(add, Event::Connected(id));
    balancer.record_success(Success::Dial);
    balancer.prefetch_hosts();
    drop(balancer);

    closed.await;
    tell(&this, Event::Tick);
    Some(())
}

async fn ping(this: Weak<Balancer>, id: Id, connection: Arc<Connection>) {
    match timeout(PATIENCE, connection.responds()).await {
        Ok(true) => tell(&this, Event::Ponged(id)),
        Ok(false) | Err(_) => tell(&this, Event::Closed(id, Closure::Broken)),
    }
}

fn tell(balancer: &Weak<Balancer>, event: Event) {
    if let Some(balancer) = balancer.upgrade() {
        balancer.handle(event);
    }
}

/// `None` while it is open.
fn closure(connection: &Connection) -> Option<Closure> {
    match connection {
        it if it.is_open() => None,
        it if it.is_retired() => Some(Closure::Retired),
        it if it.has_ended_in_use() => Some(Closure::Broken),
        _ => Some(Closure::Idle),
    }
}
