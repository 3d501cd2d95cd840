//! Owns the connections, and shares them among calls, keepalives, watches and feeds. Its users ask
//! for a connection and report what has happened on it. The [`Policy`] decides everything else, and
//! `driver.rs` does what that asks for.
//!
//! `resolving.rs` looks up names, `status.rs` knows whether the cluster is available, and
//! `second.rs` and `overflow.rs` add connections to the active address for heavy use.

mod driver;
mod lookups;
mod outage;
mod overflow;
mod resolving;
mod second;
mod status;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, SystemTime};

use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout_at};

use self::lookups::Lookups;
use self::outage::{Setback, Streak};
use self::second::Callers;
use super::Boxed;
use super::endpoint::address::Address;
use super::endpoint::seeds::Seeds;
use super::endpoint::srv::Srv;
use super::grpc::failure::Failure;
use super::grpc::routes::Routes;
use super::policy::{
    Event, Fault, HEDGE_DELAY, Id, Member, Need, Policy, Probe, Proof, STABLE_AGE, State,
};
use super::transport::connection::Connection;
use super::transport::dial::Dialler;
use crate::background::Tasks;
use crate::connection_status::Counters;
use crate::deadline::capped;
use crate::mutex::Mutex;
use crate::profile::LiveProfile;
use crate::settings::{DialTimeout, Settings};
use crate::telemetry::{self, ConnectionEvent};

/// Probes a connection. The balancer cannot do that by itself, because it may need a login.
pub(super) type Prober =
    Box<dyn Fn(Arc<Balancer>, Arc<Connection>) -> Boxed<'static, Probe> + Send + Sync>;

/// Whether a wait for a connection ends with the cause of the streak.
type GivesUp = fn(&Balancer, &BalancerState, &Streak) -> bool;

pub(crate) struct Balancer {
    state: Mutex<BalancerState>,
    /// Notified when a waiting caller may get a connection or give up.
    changed: Notify,
    seeds: Mutex<Seeds>,
    /// Replaces the seeds.
    profile: Option<LiveProfile>,
    lookups: Arc<Lookups>,
    dial_timeout: DialTimeout,
    /// Calls wait for the first connection even if every endpoint refuses it.
    wait_for_server: bool,
    prober: Prober,
    created: SystemTime,
    /// Whether the state has a streak, so that a successful call takes no lock.
    has_streak: AtomicBool,
    was_served: AtomicBool,
    pub(super) dialler: Arc<Dialler>,
    pub(super) counters: Arc<Counters>,
    pub(super) probes: Notify,
    pub(super) routes: Routes,
    pub(super) tasks: Tasks,
}

struct BalancerState {
    policy: Policy,
    connections: BTreeMap<Id, Arc<Connection>>,
    /// Each works for a dial or a connection, or else lists the endpoints.
    tasks: Vec<(Option<Id>, Task)>,
    timer: Option<(Instant, Task)>,
    callers: Callers,
    overflow: Vec<Arc<Connection>>,
    overflow_dial: Option<Task>,
    /// How often the active connection has changed.
    moves: u64,
    /// The SRV records in use that are fallbacks.
    old_records: Vec<(Srv, Vec<Address>)>,
    /// The endpoints came from the member list.
    from_member_list: bool,
    /// The cluster has refused a call that another cluster may serve, so its member list is not
    /// enough.
    needs_other_cluster: bool,
    streak: Option<Streak>,
    /// The time of the first connection, or the end of the latest outage.
    connected_since: Option<SystemTime>,
    /// The connection that has last worked, and its endpoint.
    latest: Option<(Id, String)>,
    closed: Option<SystemTime>,
}

/// Dropping it aborts the task.
struct Task(AbortHandle);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Tells the policy of a [`Need`] until it is dropped.
pub(crate) struct Demand(Arc<Balancer>, Need);

impl Drop for Demand {
    fn drop(&mut self) {
        self.0.handle(Event::Ended(self.1));
    }
}

impl Balancer {
    /// Creates a balancer that is not connected.
    pub(super) fn new(
        settings: &Settings,
        seeds: Seeds,
        dialler: Dialler,
        prober: Prober,
    ) -> Balancer {
        let state = BalancerState {
            policy: Policy::new(seeds.addresses.clone(), settings.dial, Instant::now()),
            connections: BTreeMap::new(),
            tasks: Vec::new(),
            timer: None,
            callers: Callers::default(),
            overflow: Vec::new(),
            overflow_dial: None,
            moves: 0,
            old_records: Vec::new(),
            from_member_list: false,
            needs_other_cluster: false,
            streak: None,
            connected_since: None,
            latest: None,
            closed: None,
        };
        let lookups = Lookups::new(settings.nameservers.clone(), capped(settings.dial.limit()));
        Balancer {
            state: Mutex::new(state),
            changed: Notify::new(),
            seeds: Mutex::new(seeds),
            profile: settings.extras.profile.clone(),
            lookups: Arc::new(lookups),
            dial_timeout: settings.dial,
            wait_for_server: settings.wait_for_server,
            prober,
            created: SystemTime::now(),
            has_streak: AtomicBool::new(false),
            was_served: AtomicBool::new(false),
            dialler: Arc::new(dialler),
            counters: Arc::default(),
            probes: Notify::new(),
            routes: Routes::default(),
            tasks: Tasks::new(settings.extras.executor.clone()),
        }
    }

    /// Returns the active connection, or waits for one without a time limit. It does not wait
    /// because of a `tolerated` fault.
    ///
    /// # Errors
    /// [`Failure::Closed`]: the client was closed. [`Failure::Unreachable`]: every endpoint refused
    /// the first connection, and the options say not to wait.
    pub(super) async fn connection(
        self: &Arc<Self>,
        need: Need,
        tolerated: &[Fault],
    ) -> Result<Arc<Connection>, Failure> {
        let choose = |policy: &Policy, has_paused| match policy.active()? {
            (id, State::Suspect(fault)) if tolerated.contains(&fault) => Some(id),
            _ => policy.choose(need, has_paused),
        };
        self.wait_for(need, choose, Self::finds_no_server).await
    }

    /// Waits for any connection.
    ///
    /// # Errors
    /// The failure of the last endpoint, in an outage.
    pub(super) async fn connect(self: &Arc<Self>) -> Result<(), Failure> {
        self.wait_for(Need::Call, responding, Self::cannot_connect)
            .await
            .map(drop)
    }

    /// Whether there is a connection, or one round of dials makes one.
    pub(super) async fn is_reachable(self: &Arc<Self>) -> bool {
        let gives_up: GivesUp = |_, state, _| state.policy.endpoints().are_all_unreachable();
        self.wait_for(Need::Call, responding, gives_up)
            .await
            .is_ok()
    }

    /// Waits until the active connection is not suspect.
    pub(super) async fn sound_connection(self: &Arc<Self>, need: Need) {
        let choose = |policy: &Policy, _| match policy.active()? {
            (_, State::Suspect(_)) => None,
            _ => policy.choose(need, false),
        };
        if self.wait_for(need, choose, |_, _, _| false).await.is_err() {
            // The client is closed.
            std::future::pending().await
        }
    }

    /// By default a timeout is not enough, because the next dial may reach another member.
    fn cannot_connect(&self, state: &BalancerState, streak: &Streak) -> bool {
        let has_tried_enough = match self.wait_for_server {
            true => {
                streak.is_long()
                    || (streak.has_dial_timeout() && self.dial_timeout != DialTimeout::Default)
            }
            false => streak.is_long_for_a_command() || streak.has_dial_timeout(),
        };
        has_tried_enough && state.policy.endpoints().are_all_unreachable()
    }

    /// Whether calls fail because no server has run so far.
    fn finds_no_server(&self, state: &BalancerState, streak: &Streak) -> bool {
        !self.wait_for_server
            && state.latest.is_none()
            && streak.has_only_closed_ports(state.policy.endpoints())
    }

    /// Has connections made until `choose` finds one, or `gives_up` after a new setback.
    async fn wait_for(
        self: &Arc<Self>,
        need: Need,
        choose: impl Fn(&Policy, bool) -> Option<Id>,
        gives_up: GivesUp,
    ) -> Result<Arc<Connection>, Failure> {
        if let Some(connection) = self.state.lock().take(|it| choose(it, false))? {
            return Ok(connection);
        }
        let (began, _demand) = (Instant::now(), self.demand(need));
        let pause_end = began + self.read(|it| it.pause(need));
        loop {
            let (changed, has_paused) = (self.changed.notified(), Instant::now() >= pause_end);
            {
                let state = self.state.lock();
                if let Some(connection) = state.take(|it| choose(it, has_paused))? {
                    return Ok(connection);
                }
                if let Some(streak) = &state.streak
                    && streak.latest >= began
                    && gives_up(self, &state, streak)
                {
                    return Err(Failure::Unreachable(streak.cause.clone()));
                }
            }
            match has_paused {
                true => changed.await,
                false => drop(timeout_at(pause_end, changed).await),
            }
        }
    }

    pub(super) fn demand(self: &Arc<Self>, need: Need) -> Demand {
        self.handle(Event::Began(need));
        Demand(self.clone(), need)
    }

    pub(super) fn read<T>(&self, question: impl FnOnce(&Policy) -> T) -> T {
        question(&self.state.lock().policy)
    }

    /// Reports a response that may be news to the policy.
    pub(super) fn responded(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        proof: Proof,
        member: Option<Member>,
    ) {
        connection.is_ejected.store(false, Relaxed);
        connection.is_settled.store(true, Relaxed);
        self.report(connection, |id| Event::Responded(id, proof, member));
    }

    /// Reports a fault. Those of the other calls that have run alongside add nothing.
    pub(super) fn eject(self: &Arc<Self>, connection: &Arc<Connection>, fault: Fault, cause: &str) {
        if connection.is_ejected.swap(true, Relaxed) {
            return;
        }
        if connection.is_retired() {
            if fault == Fault::Failed && connection.age() >= STABLE_AGE {
                self.handle(Event::Stopped);
            }
            return;
        }

        let mut state = self.state.lock();
        state.needs_other_cluster |= fault == Fault::WrongCluster;
        let active = state.policy.active().filter(|_| state.uses(connection));
        let id = state.id_of(connection).or(active.map(|(id, _)| id));
        state.overflow.retain(|it| !Arc::ptr_eq(it, connection));
        drop(state);
        if let Some(id) = id {
            self.handle(Event::Failed(id, fault));
        }

        let (setback, endpoint) = (Setback::of_fault(fault), connection.name());
        self.record_setback(
            endpoint,
            setback,
            Some(format!("{cause} (from {endpoint})")),
        );
        tracing::info!(endpoint, "the endpoint failed and is ejected for a while");
        telemetry::connection(&self.dialler.sink, endpoint, ConnectionEvent::Ejected, "");
    }

    /// Passes an event on, if the policy knows the connection.
    pub(super) fn report(
        self: &Arc<Self>,
        connection: &Arc<Connection>,
        event: impl FnOnce(Id) -> Event,
    ) {
        let id = self.state.lock().id_of(connection);
        if let Some(id) = id {
            self.handle(event(id));
        }
    }

    /// Whether new calls or streams use `connection` without reservation.
    pub(super) fn prefers(&self, connection: &Arc<Connection>) -> bool {
        let state = self.state.lock();
        connection.is_open()
            && state.uses(connection)
            && !matches!(state.policy.active(), Some((_, State::Suspect(_))))
    }

    /// Waits until [`Balancer::prefers`] is false.
    pub(super) async fn disfavoured(&self, connection: &Arc<Connection>) {
        loop {
            let changed = self.changed.notified();
            if !self.prefers(connection) {
                return;
            }
            changed.await;
        }
    }

    /// Whether another connection serves the client now.
    pub(super) fn has_replaced(&self, connection: &Arc<Connection>) -> bool {
        let state = self.state.lock();
        !state.uses(connection) && matches!(state.policy.active(), Some((_, State::Serving)))
    }

    /// A number that stays the same for as long as `connection` is the active one.
    pub(super) fn tenure(&self, connection: &Arc<Connection>) -> Option<u64> {
        let state = self.state.lock();
        Arc::ptr_eq(state.active()?, connection).then_some(state.moves)
    }

    /// How long a login may take before it is sent again. `None` unless sessions depend on it and
    /// a response is overdue.
    pub(super) fn login_budget(&self) -> Option<Duration> {
        let pace = self.read(|it| it.session_pace().filter(|_| it.has_silent_connection()));
        pace.map(|it| it.max(HEDGE_DELAY))
    }

    /// Refuses all later calls. Open streams continue.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.closed.get_or_insert_with(SystemTime::now);
        state.connections.clear();
        state.drop_additional_connections();
        (state.tasks, state.timer) = (Vec::new(), None);
        drop(state);
        self.changed.notify_waiters();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().closed.is_some()
    }
}

/// The active connection if it responds, even with refusals.
fn responding(policy: &Policy, _has_paused: bool) -> Option<Id> {
    policy.choose(Need::Call, true)
}

impl BalancerState {
    fn take(
        &self,
        choose: impl Fn(&Policy) -> Option<Id>,
    ) -> Result<Option<Arc<Connection>>, Failure> {
        if self.closed.is_some() {
            return Err(Failure::Closed);
        }
        let chosen = choose(&self.policy).and_then(|it| self.connections.get(&it));
        let chosen = chosen.filter(|it| it.is_open());
        Ok(chosen
            .inspect(|it| it.is_ejected.store(false, Relaxed))
            .cloned())
    }

    fn active(&self) -> Option<&Arc<Connection>> {
        self.connections.get(&self.policy.active()?.0)
    }

    /// Whether `connection` is the active one, or an additional one to its address.
    fn uses(&self, connection: &Arc<Connection>) -> bool {
        let additional = self.overflow.iter().chain(self.callers.connections());
        additional
            .chain(self.active())
            .any(|it| Arc::ptr_eq(it, connection))
    }

    fn id_of(&self, connection: &Arc<Connection>) -> Option<Id> {
        let mut all = self.connections.iter();
        all.find(|(_, it)| Arc::ptr_eq(it, connection))
            .map(|(id, _)| *id)
    }

    fn drop_additional_connections(&mut self) {
        (self.overflow, self.overflow_dial) = (Vec::new(), None);
        self.callers.drop_connections();
    }
}
