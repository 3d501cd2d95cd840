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
use std::time::{Duration, SystemTime};

use fastrand::Rng;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use self::lookups::Lookups;
use self::outage::{Setback, Streak};
use self::second::Callers;
use super::endpoint::{seeds::Seeds, srv::Srv};
use super::grpc::routes::Routes;
use super::policy::{
    Endpoints, Event, Fault, Hedge, Id, Need, Policy, PolicyOptions, Probe, Proof, State,
};
use super::task::{Task, until};
use super::transport::{connection::Connection, dial::Dialler};
use super::{Address, Boxed, Failure};
use crate::background::Tasks;
use crate::config::profile::LiveProfile;
use crate::config::settings::{DialTimeout, Settings};
use crate::config::telemetry::{self, ConnectionEvent};
use crate::types::connection_status::Counters;
use crate::types::error::Result;
use crate::types::mutex::Mutex;

/// Probes a connection. The balancer cannot do that by itself, because it may need a login.
pub(super) type Prober =
    Box<dyn Fn(Arc<Balancer>, Arc<Connection>, Proof) -> Boxed<'static, Probe> + Send + Sync>;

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
    pub(super) routes: Routes,
    pub dialler: Arc<Dialler>,
    pub counters: Arc<Counters>,
    /// Notified just before a silent stream is probed or a lease is renewed, so that both can leave
    /// in the same write.
    pub probes: Notify,
    /// The client's background tasks.
    pub tasks: Tasks,
}

struct BalancerState {
    policy: Policy,
    connections: BTreeMap<Id, Arc<Connection>>,
    /// Each works for a dial or a connection, or else lists the endpoints.
    tasks: Vec<(Id, Task)>,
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
    was_served: bool,
    /// The time of the first connection, or the end of the latest outage.
    connected_since: Option<SystemTime>,
    /// The connection that has last worked, and its endpoint.
    latest: Option<(Id, String)>,
    closed: Option<SystemTime>,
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
    ///
    /// # Errors
    /// `InvalidArgument`: an endpoint or a certificate is not valid, or there is no endpoint.
    pub(super) fn new(settings: &Settings, prober: Prober) -> Result<Balancer> {
        let profile = settings.extras.profile.as_ref();
        let inherited = profile.and_then(LiveProfile::last_endpoints);
        let seeds = Seeds::parse(inherited.as_ref().unwrap_or(&settings.endpoints))?;
        let options = PolicyOptions {
            dial_timeout: settings.dial,
            keeps_spare: !settings.extras.has_no_spare,
        };
        let state = BalancerState {
            policy: Policy::new(seeds.addresses.clone(), options, new_rng(), Instant::now()),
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
            was_served: false,
            connected_since: None,
            latest: None,
            closed: None,
        };
        Ok(Balancer {
            state: Mutex::new(state),
            changed: Notify::new(),
            seeds: Mutex::new(seeds),
            profile: settings.extras.profile.clone(),
            lookups: Arc::new(Lookups::new(settings)),
            dial_timeout: settings.dial,
            wait_for_server: settings.wait_for_server,
            prober,
            created: SystemTime::now(),
            dialler: Arc::new(Dialler::new(settings)?),
            counters: Arc::default(),
            probes: Notify::new(),
            routes: Routes::default(),
            tasks: Tasks::new(settings.extras.executor.clone()),
        })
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
        let finds_no_server = |state: &BalancerState, streak: &Streak| {
            !self.wait_for_server
                && state.latest.is_none()
                && streak.has_only_closed_ports(state.endpoints())
        };
        self.wait_for(need, choose, finds_no_server).await
    }

    /// Waits for any connection.
    ///
    /// # Errors
    /// The failure of the last endpoint, in an outage.
    pub(super) async fn connect(self: &Arc<Self>) -> Result<(), Failure> {
        let has_tried_enough =
            |it: &Streak| it.ends_connect(self.wait_for_server, self.dial_timeout);
        self.reach(has_tried_enough).await?;
        // Applications rely on a client being connected as soon as `connect` has returned.
        self.state.lock().was_served = true;
        Ok(())
    }

    /// Whether there is a connection, or one round of dials makes one.
    pub(crate) async fn is_reachable(self: &Arc<Self>) -> bool {
        self.reach(|_| true).await.is_ok()
    }

    /// Waits for a connection that responds, even with refusals.
    async fn reach(self: &Arc<Self>, is_enough: impl Fn(&Streak) -> bool) -> Result<(), Failure> {
        let choose = |policy: &Policy, _| policy.choose(Need::Call, true);
        let reached = self.wait_for(Need::Call, choose, |state, streak| {
            is_enough(streak) && state.endpoints().are_all_unreachable()
        });
        reached.await.map(drop)
    }

    /// Waits until the active connection is not suspect.
    pub(super) async fn sound_connection(self: &Arc<Self>, need: Need) {
        let choose = |policy: &Policy, _| policy.choose(need, false);
        if self.wait_for(need, choose, |_, _| false).await.is_err() {
            // The client is closed.
            std::future::pending().await
        }
    }

    /// Has connections made until `choose` finds one, or `gives_up` after a new setback.
    async fn wait_for(
        self: &Arc<Self>,
        need: Need,
        choose: impl Fn(&Policy, bool) -> Option<Id>,
        gives_up: impl Fn(&BalancerState, &Streak) -> bool,
    ) -> Result<Arc<Connection>, Failure> {
        if let Some(result) = self.state.lock().take(|it| choose(it, false)) {
            return result;
        }
        let (began, _demand) = (Some(Instant::now()), self.demand(need));
        let check = |has_paused| {
            let state = self.state.lock();
            state.take(|it| choose(it, has_paused)).or_else(|| {
                let streak = state.streak.as_ref().filter(|it| it.latest >= began)?;
                gives_up(&state, streak).then(|| Err(Failure::Unreachable(streak.cause.clone())))
            })
        };
        let pause = self.state.lock().policy.draw_pause(need);
        if !pause.is_zero()
            && let Ok(result) = timeout(pause, until(&self.changed, || check(false))).await
        {
            return result;
        }
        until(&self.changed, || check(true)).await
    }

    pub(crate) fn demand(self: &Arc<Self>, need: Need) -> Demand {
        self.handle(Event::Began(need));
        Demand(self.clone(), need)
    }

    pub(super) fn read<T>(&self, question: impl FnOnce(&Policy) -> T) -> T {
        question(&self.state.lock().policy)
    }

    /// Reports a fault. Those of the other calls that have run alongside add nothing.
    pub(super) fn eject(self: &Arc<Self>, connection: &Arc<Connection>, fault: Fault, cause: &str) {
        if std::mem::replace(&mut connection.state().is_ejected, true) || connection.is_retired() {
            return;
        }

        let mut state = self.state.lock();
        state.needs_other_cluster |= fault == Fault::WrongCluster;
        // The fault of an additional connection counts against the active one.
        let active = state.active().filter(|_| state.uses(connection));
        let id = active.unwrap_or(connection).id;
        state.overflow.retain(|it| !Arc::ptr_eq(it, connection));
        self.handle_locked(state, Event::Failed(id, fault));

        let endpoint = connection.name();
        let cause = format!("{cause} (from {endpoint})");
        self.record_setback(endpoint, Setback::Ejected(fault), Some(cause));
        tracing::info!(endpoint, "the endpoint failed and is ejected for a while");
        telemetry::connection(&self.dialler.sink, endpoint, ConnectionEvent::Ejected, "");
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
        until(&self.changed, || (!self.prefers(connection)).then_some(())).await;
    }

    /// Whether another connection serves the client now.
    pub(super) fn has_replaced(&self, connection: &Arc<Connection>) -> bool {
        let state = self.state.lock();
        !state.uses(connection) && matches!(state.policy.active(), Some((_, State::Serving)))
    }

    /// A number that stays the same for as long as `connection` is the active one.
    pub(super) fn generation(&self, connection: &Arc<Connection>) -> Option<u64> {
        let state = self.state.lock();
        Arc::ptr_eq(state.active()?, connection).then_some(state.moves)
    }

    /// See [`Policy::hedge`].
    pub(crate) fn hedge(&self, remaining: Duration) -> Hedge {
        self.read(|it| it.hedge(remaining, Instant::now()))
    }

    /// Refuses all later calls. Open streams continue.
    pub(crate) fn close(&self) {
        let mut state = self.state.lock();
        state.closed.get_or_insert_with(SystemTime::now);
        state.connections.clear();
        state.drop_additional_connections();
        (state.tasks, state.timer) = (Vec::new(), None);
        drop(state);
        self.changed.notify_waiters();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.state.lock().closed.is_some()
    }
}

/// The children of a fork inherit the state of the thread's generator, and must not all make the same
/// choices. A simulation must depend only on its seed.
fn new_rng() -> Rng {
    let process = if cfg!(test) { 0 } else { std::process::id() };
    Rng::with_seed(fastrand::u64(..) ^ u64::from(process))
}

impl BalancerState {
    /// `None` if the caller has to wait.
    fn take(
        &self,
        choose: impl Fn(&Policy) -> Option<Id>,
    ) -> Option<Result<Arc<Connection>, Failure>> {
        if self.closed.is_some() {
            return Some(Err(Failure::Closed));
        }
        let chosen = self.connections.get(&choose(&self.policy)?);
        let chosen = chosen.filter(|it| it.is_open())?;
        chosen.state().is_ejected = false;
        Some(Ok(chosen.clone()))
    }

    fn endpoints(&self) -> &Endpoints {
        &self.policy.endpoints
    }

    fn active(&self) -> Option<&Arc<Connection>> {
        self.connections.get(&self.policy.active()?.0)
    }

    /// Whether `connection` is the active one, or an additional one to its address.
    fn uses(&self, connection: &Arc<Connection>) -> bool {
        let additional = self.overflow.iter().chain(self.callers.connections());
        let mut used = additional.chain(self.active());
        used.any(|it| Arc::ptr_eq(it, connection))
    }

    fn drop_additional_connections(&mut self) {
        (self.overflow, self.overflow_dial) = (Vec::new(), None);
        self.callers.drop_connections();
    }
}
