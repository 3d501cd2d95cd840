//! Passes events to the policy, and carries out its actions. It decides nothing.
//!
//! Its tasks run on the I/O thread, so an application's runtime that is blocked or has ended delays
//! no other. Those that can last hold only a weak reference, and so end with their client.

use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until, timeout};

use super::outage::Success;
use super::{Balancer, BalancerState, Task};
use crate::engine::channel::policy::timing::PROBE_TIMEOUT;
use crate::engine::channel::policy::{Action, Closure, Event, Id, Proof, State, Unreachable};
use crate::engine::channel::transport::connection::{Connection, Head};
use crate::engine::channel::{Address, Failure};
use crate::types::mutex::MutexGuard;

impl Balancer {
    pub(in crate::engine::channel) fn handle(self: &Arc<Self>, event: Event) {
        self.handle_locked(self.state.lock(), event);
    }

    pub(super) fn handle_locked(
        self: &Arc<Self>,
        mut state: MutexGuard<BalancerState>,
        event: Event,
    ) {
        if state.closed.is_some() {
            return;
        }
        let before = state.policy.active();
        let may_end_attempt = matches!(event, Event::Tick | Event::DialFailed(..));

        let closed = |it: &Arc<Connection>| Some(Event::Closed(it.id, it.state().closure?));
        let mut events = Vec::from_iter(state.connections.values().filter_map(closed));
        // A fault is only a symptom of its connection's end, while a response has preceded that.
        match event {
            Event::Failed(..) => events.push(event),
            _ => events.insert(0, event),
        }
        let (mut overdue, mut decisions) = (Vec::new(), Vec::new());
        for event in events {
            for action in state.policy.handle(event, Instant::now()) {
                let this = Arc::downgrade(self);
                let connection = |id| state.connections[&id].clone();
                let task = match action {
                    Action::List => (Id::NONE, self.spawn(self.clone().list())),
                    Action::Dial(id, address) => (id, self.spawn(dial(this, id, address))),
                    Action::Ping(id) => (id, self.spawn(ping(this, connection(id)))),
                    Action::Probe(id, proof) => {
                        (id, self.spawn(probe(this, connection(id), proof)))
                    }
                    Action::ReportTimeout(address, cause) => {
                        overdue.push((address, cause));
                        continue;
                    }
                    Action::Explain(address, decision) => {
                        decisions.push((address, decision));
                        continue;
                    }
                    Action::Close(id) => {
                        state.connections.remove(&id);
                        state.tasks.retain(|(of, _)| *of != id);
                        continue;
                    }
                };
                state.tasks.retain(|(_, it)| !it.0.is_finished());
                state.tasks.push(task);
            }
        }

        self.set_timer(&mut state);
        for (id, connection) in &state.connections {
            let mut connection = connection.state();
            connection.is_last_resort = !state.policy.is_connected();
            connection.grace = state.policy.grace(*id);
        }
        let has_changed = state.policy.active() != before;
        if has_changed {
            self.follow_active(&mut state, before);
        }
        drop(state);

        for (address, decision) in decisions {
            tracing::debug!(endpoint = %address, "{decision}");
        }
        for (address, cause) in overdue {
            let text = format!("no response within {:?}", self.dial_timeout.timeout());
            let error = io::Error::new(io::ErrorKind::TimedOut, text);
            self.record_dial_failure(&address, cause, &error);
        }
        if has_changed || may_end_attempt {
            self.changed.notify_waiters();
        }
    }

    fn set_timer(self: &Arc<Self>, state: &mut BalancerState) {
        let (due, timer) = (state.policy.next_tick(), &mut state.timer);
        timer.take_if(|(time, task)| Some(*time) != due || task.0.is_finished());
        if let Some(time) = due.filter(|_| timer.is_none()) {
            let this = Arc::downgrade(self);
            let tick = self.spawn(async move {
                sleep_until(time).await;
                tell(&this, Event::Tick)
            });
            *timer = Some((time, tick));
        }
    }

    /// The active connection or its state has changed.
    fn follow_active(&self, state: &mut BalancerState, before: Option<(Id, State)>) {
        let active = state.policy.active();
        if active.map(|(id, _)| id) != before.map(|(id, _)| id) {
            state.moves += 1;
            state.drop_additional_connections();
            state.active().inspect(|it| it.state().is_spare = false);
        }
        let Some((id, State::Ready | State::Serving)) = active else {
            return state.callers.drop_connections();
        };

        state.connected_since.get_or_insert_with(SystemTime::now);
        let endpoint = state.connections[&id].name().to_owned();
        let previous = state.latest.replace((id, endpoint));
        if previous.is_some_and(|(it, _)| it != id && before != Some((it, State::Serving))) {
            self.counters.reconnections.fetch_add(1, Relaxed);
        }
    }

    /// Without an I/O thread, as in the command line or after the exit has begun, the task runs on
    /// the caller's runtime.
    pub(super) fn spawn(&self, task: impl Future<Output: Send> + Send + 'static) -> Task {
        let (executor, current) = (self.tasks.executor(), Handle::try_current().ok());
        let runtime = executor.io_thread().or(current.as_ref());
        let runtime = runtime.unwrap_or(executor.runtime());
        Task(runtime.spawn(task).abort_handle())
    }

    /// Ends a dial. If a connection works, it was only for a probe, and is no setback.
    pub(super) fn fail_dial(self: &Arc<Self>, id: Id, cause: Unreachable, error: &io::Error) {
        let address = self.read(|it| it.dialled(id).cloned());
        self.handle(Event::DialFailed(id, cause));
        if let Some(address) = address.filter(|_| !self.read(|it| it.is_connected())) {
            self.record_dial_failure(&address, cause, error);
        }
    }
}

/// Dials, and then waits for the end of the connection.
async fn dial(this: Weak<Balancer>, id: Id, endpoint: Address) -> Option<()> {
    let (address, fallbacks) = this.upgrade()?.resolve_host(id, endpoint).await?;
    let (dialler, mut is_accepted) = (this.upgrade()?.dialler.clone(), false);
    let accepted = || {
        is_accepted = true;
        tell(&this, Event::Accepted(id));
    };
    let (dialled, balancer) = (dialler.dial(id, &address, accepted).await, this.upgrade()?);

    let fail = |error: io::Error| {
        let cause = match error.kind() {
            _ if is_accepted => Unreachable::Handshake,
            // The second is a socket file that does not exist.
            io::ErrorKind::ConnectionRefused | io::ErrorKind::NotFound => Unreachable::ClosedPort,
            _ => Unreachable::NoRoute,
        };
        balancer.fail_dial(id, cause, &error);
    };
    let connection = dialled.map_err(fail).ok()?;
    tracing::debug!(endpoint = %address, "connected");
    for fallback in fallbacks {
        let recheck = balancer.lookups.clone().recheck(fallback, &connection);
        balancer.tasks.spawn(recheck);
    }

    let activity = connection.activity.clone();
    {
        let mut state = balancer.state.lock();
        state
            .policy
            .dialled(id)
            .filter(|_| state.closed.is_none())?;
        state.connections.insert(id, connection);
        balancer.handle_locked(state, Event::Connected(id));
    }
    balancer.record_success(Success::Dial);
    balancer.prefetch_hosts();
    drop(balancer);

    loop {
        tokio::select! {
            () = activity.closed() => return tell(&this, Event::Tick),
            () = activity.unacknowledged.notified() => tell(&this, Event::Unacknowledged(id))?,
        }
    }
}

/// Any response to a health check counts, even an error. An HTTP/2 ping would not do, because etcd
/// closes connections that ping while they are idle.
async fn ping(this: Weak<Balancer>, connection: Arc<Connection>) -> Option<()> {
    let head = Head::new("/grpc.health.v1.Health/Check", false);
    match timeout(PROBE_TIMEOUT, connection.ask(&head)).await {
        Ok(Ok(_) | Err(Failure::Status(..))) => tell(&this, Event::Ponged(connection.id)),
        _ => tell(&this, Event::Closed(connection.id, Closure::Broken)),
    }
}

/// The connection is marked at once, so that the mark is cleared if it becomes the active one.
fn probe(
    this: Weak<Balancer>,
    connection: Arc<Connection>,
    proof: Proof,
) -> impl Future<Output = Option<()>> {
    connection.state().is_spare = true;
    async move {
        let (balancer, id) = (this.upgrade()?, connection.id);
        let probe = timeout(
            PROBE_TIMEOUT,
            (balancer.prober)(balancer.clone(), connection, proof),
        );
        tell(&this, Event::Probed(id, probe.await.ok()?))
    }
}

/// `None` if the client is gone.
fn tell(balancer: &Weak<Balancer>, event: Event) -> Option<()> {
    balancer.upgrade().map(|it| it.handle(event))
}
