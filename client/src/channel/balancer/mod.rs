//! Owns reconnection: it alone decides where and when to dial, for calls, keepalives, watches and
//! feeds.
//!
//! Its users ask for a connection, report a [`Fault`] of the one that they got, and say how long a
//! lease can wait. They keep no backoff of their own. A fault *ejects* the endpoint: new calls get
//! a new connection, and running ones continue on theirs. That helps with a single endpoint too,
//! because one address may lead to several members.
//!
//! `policy.rs` chooses the next address, `resolving.rs` looks up names, `connecting.rs` dials,
//! `dials.rs` limits the running dials, and `pool.rs` shares the connections. `status.rs` knows
//! whether the cluster is available. `moving.rs` replaces a connection that still works.
//!
//! The endpoints come from the user's options and from the SRV records named there. With endpoint
//! sync, the members' own client URLs replace them. If all of those fail, or their cluster is not
//! the primary, the configured endpoints are tried again too.

mod connecting;
mod dials;
mod lookups;
mod moving;
mod outage;
mod pacer;
mod policy;
mod pool;
mod resolving;
mod second;
mod status;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::Instant;

use self::lookups::Lookups;
pub(crate) use self::moving::Replacement;
use self::outage::{Setback, Streak, Success};
pub use self::pacer::Pacer;
pub(super) use self::policy::HEDGE_DELAY;
use self::policy::Policy;
pub(crate) use self::policy::attempt_budget;
pub(crate) use self::pool::DrivenBy;
use self::pool::Pool;
use self::second::Callers;
use crate::background::Tasks;
use crate::channel::endpoint::address::Address;
use crate::channel::endpoint::seeds::Seeds;
use crate::channel::grpc::failure::Failure;
use crate::channel::grpc::routes::Routes;
use crate::channel::transport::connection::{Connection, StreamSlot};
use crate::channel::transport::dial::Dialler;
use crate::connection_status::Counters;
use crate::mutex::Mutex;
use crate::profile::LiveProfile;
use crate::telemetry::{self, ConnectionEvent};

/// A connection or stream that fails sooner does not reset the backoff. A response alone proves too
/// little: a member without a leader serves some calls and refuses the others.
const STABLE_AGE: Duration = Duration::from_secs(1);

/// Why a connection is given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// It ended during a unary call. Proxies do that routinely after a number of requests.
    Interrupted,
    /// A stream broke, or the endpoint failed a call that it had accepted.
    Failed,
    /// A response is overdue.
    Silent,
    /// The endpoint works, but cannot serve this call or stream.
    Refused,
    /// The endpoint refused a call that its whole cluster would refuse, and that another cluster
    /// may serve.
    NotPrimary,
}

/// Whether a wait for a connection ends with the cause of the streak.
type GivesUp = fn(&Balancer, &BalancerState, &Streak) -> bool;

/// The endpoints and the current connections.
pub(super) struct Balancer {
    state: Mutex<BalancerState>,
    /// Notified when a connection was made or an endpoint failed.
    changed: Notify,
    /// Notified when the background tasks no longer need their running dials.
    reinstated: Notify,
    lookups: Arc<Lookups>,
    dialler: Dialler,
    configured: Configured,
    created: SystemTime,
    /// Whether the state has a streak, so that a successful call takes no lock.
    has_streak: AtomicBool,
    was_served: AtomicBool,
    pub(super) counters: Arc<Counters>,
    pub(super) probes: Notify,
    pub(super) routes: Routes,
    pub(super) tasks: Tasks,
}

/// The endpoints from the user's options.
pub(super) struct Configured {
    pub seeds: Mutex<Seeds>,
    /// Replaces the seeds.
    pub profile: Option<LiveProfile>,
    /// The DNS servers for SRV records; empty for those of the system.
    pub nameservers: Vec<SocketAddr>,
    /// Calls wait for the first connection even if every endpoint refuses it.
    pub wait_for_server: bool,
    /// When a dial counts as failed.
    pub dial_timeout: Duration,
    /// When it is given up, which is no earlier.
    pub dial_limit: Duration,
}

impl Configured {
    /// Whether the user has chosen the dial timeout, which then ends a dial and includes its
    /// lookup.
    fn is_strict(&self) -> bool {
        self.dial_limit == self.dial_timeout
    }
}

#[derive(Default)]
struct BalancerState {
    policy: Policy,
    pool: Pool,
    callers: Callers,
    /// The last ejected connection, if its member still responded.
    refusing: Option<(DrivenBy, Arc<Connection>)>,
    /// The last ejected connection, until another one is made.
    unreplaced: Weak<Connection>,
    ejections: u64,
    /// The last ejection was for silence, so a slow attempt has probably reached that member again.
    /// After a restart, slowness rather means that all clients are reconnecting, and more attempts
    /// would add to that load.
    met_silence: bool,
    /// When an ejected connection last proved to be only slow.
    reinstated_at: Option<Instant>,
    /// The endpoints came from the member list.
    from_member_list: bool,
    /// The cluster has refused a call that another cluster may serve, so its member list is not
    /// enough.
    needs_other_cluster: bool,
    demands: Vec<Weak<Demand>>,
    /// Each stream that waits for a [`Replacement`] holds a clone.
    moves: Arc<()>,
    streak: Option<Streak>,
    /// The time of the first connection, or the end of the latest outage.
    connected_since: Option<SystemTime>,
    /// That of the latest connection.
    endpoint: Option<String>,
    /// The next connection is a reconnection.
    has_lost_connection: bool,
    closed: Option<SystemTime>,
}

impl Balancer {
    /// Creates a balancer that is not connected.
    pub(super) fn new(configured: Configured, dialler: Dialler, tasks: Tasks) -> Balancer {
        let mut state = BalancerState::default();
        state.replace(configured.seeds.lock().addresses.clone());
        Balancer {
            state: Mutex::new(state),
            changed: Notify::new(),
            reinstated: Notify::new(),
            lookups: Arc::new(Lookups::new(
                configured.nameservers.clone(),
                configured.dial_limit,
            )),
            created: SystemTime::now(),
            has_streak: AtomicBool::new(false),
            was_served: AtomicBool::new(false),
            counters: Arc::default(),
            tasks,
            dialler,
            configured,
            probes: Notify::new(),
            routes: Routes::default(),
        }
    }

    /// Returns the main connection, or waits for a new one without a time limit.
    ///
    /// During a pause, a call's first attempt gets the connection of the member that refused last,
    /// which may serve other calls, such as serializable reads.
    ///
    /// # Errors
    /// [`Failure::Closed`]: the client was closed. [`Failure::Unreachable`]: every endpoint refused
    /// the first connection, and the options say not to wait.
    pub(super) async fn connection(
        self: &Arc<Self>,
        is_first_attempt: bool,
    ) -> Result<Arc<Connection>, Failure> {
        // The pause may begin while this call waits, if a stream gets the new connection first.
        let take = |state: &BalancerState, driven_by| {
            let refusing = || self.refusing(state, driven_by).filter(|_| is_first_attempt);
            Ok(state.main(driven_by)?.or_else(refusing))
        };
        self.wait_for(take, Self::finds_no_server).await
    }

    /// Like `connection`, with room for a stream.
    pub(super) async fn stream_slot(
        self: &Arc<Self>,
        is_keepalive: bool,
    ) -> Result<StreamSlot, Failure> {
        let reserve =
            |state: &BalancerState, driven_by| state.pool.reserve(driven_by, is_keepalive);
        self.wait_for(reserve, Self::finds_no_server).await
    }

    /// Like `connection`, but gives up in an outage.
    ///
    /// # Errors
    /// The failure of the last endpoint.
    pub(super) async fn first_connection(self: &Arc<Self>) -> Result<Arc<Connection>, Failure> {
        self.wait_for(BalancerState::main, Self::cannot_connect)
            .await
    }

    /// Whether there is a connection, or one round of dials makes one.
    pub(super) async fn is_reachable(self: &Arc<Self>) -> bool {
        let gives_up: GivesUp = |_, state, _| state.policy.all_unreachable();
        self.wait_for(BalancerState::main, gives_up).await.is_ok()
    }

    /// By default a timeout is not enough, because the next dial may reach another member.
    fn cannot_connect(&self, state: &BalancerState, streak: &Streak) -> bool {
        let has_tried_enough = match self.configured.wait_for_server {
            true => streak.is_long() || (streak.has_dial_timeout() && self.configured.is_strict()),
            false => streak.is_long_for_a_command() || streak.has_dial_timeout(),
        };
        has_tried_enough && state.policy.all_unreachable()
    }

    /// Whether calls fail because no server has run so far.
    fn finds_no_server(&self, state: &BalancerState, streak: &Streak) -> bool {
        !self.configured.wait_for_server
            && state.endpoint.is_none()
            && streak.has_only_closed_ports(&state.policy)
    }

    fn refusing(&self, state: &BalancerState, caller: DrivenBy) -> Option<Arc<Connection>> {
        let (driven_by, connection) = state.refusing.as_ref()?;
        state.policy.pause_end(Instant::now())?;
        let is_driven = *driven_by == caller || Some(*driven_by) == self.background();
        (is_driven && connection.is_open()).then(|| connection.clone())
    }

    /// What drives the caller's main connection.
    fn main_driver(&self) -> DrivenBy {
        DrivenBy(self.main_runtime().id())
    }

    /// An application's runtime may be blocked, so only an I/O thread serves other runtimes.
    fn main_runtime(&self) -> Handle {
        let io_thread = self.tasks.executor().io_thread();
        io_thread.cloned().unwrap_or_else(Handle::current)
    }

    /// What drives the connections of the background tasks.
    pub(super) fn background(&self) -> Option<DrivenBy> {
        self.tasks.runtime_id().map(DrivenBy)
    }

    fn has_background_connection(&self) -> bool {
        let state = self.state.lock();
        let main = self.background().and_then(|it| state.pool.main(it));
        main.is_some_and(|it| it.is_open())
    }

    /// How long a lease can wait for one attempt. It waits for none while there is a main
    /// connection.
    fn lease_budget(&self) -> Option<Duration> {
        let state = self.state.lock();
        let waits = state.pool.main(self.background()?).is_none() && !failpoint!(WaitForSlowDial);
        let budget = state.policy.budget(Instant::now()).filter(|_| waits)?;
        Some(if state.met_silence {
            budget / 2
        } else {
            budget
        })
    }

    /// A call of the method at `path` got a response on `connection`.
    pub(super) fn record_response(
        &self,
        connection: &Connection,
        path: &'static str,
        required_leader: bool,
    ) {
        connection.record_response();
        self.routes.worked(path);
        self.record_service(required_leader);
    }

    /// Ejects the endpoint of `connection`, unless another call has already done so.
    pub(super) fn eject(&self, connection: &Arc<Connection>, fault: Fault, cause: &str) {
        if self.state.lock().eject(connection, fault) {
            let setback = match fault {
                Fault::Refused | Fault::NotPrimary => Setback::Refused,
                Fault::Interrupted | Fault::Failed | Fault::Silent => Setback::CallFailed,
            };
            let cause = format!("{cause} (from {})", connection.name());
            self.record_setback(connection.name(), setback, Some(cause));
            tracing::info!(
                endpoint = connection.name(),
                "the endpoint failed and is ejected for a while"
            );
            let (sink, ejected) = (&self.dialler.sink, ConnectionEvent::Ejected);
            telemetry::connection(sink, connection.name(), ejected, "");
        }
    }

    /// Takes back an ejected connection of the background tasks that was only slow, unless it has
    /// been replaced.
    pub(super) fn reinstate(&self, connection: &Arc<Connection>) {
        let mut state = self.state.lock();
        if let Some(driven_by) = self.background()
            && state.unreplaced.as_ptr() == Arc::as_ptr(connection)
            && connection.is_open()
        {
            state.add(connection.clone(), driven_by);
            state.reinstated_at = Some(Instant::now());
            drop(state);
            self.record_success(Success::Call);
            self.reinstated.notify_waiters();
        }
    }

    /// A lease is lost unless it is renewed within `remaining`.
    pub(super) fn need_within(&self, remaining: Duration) {
        self.state
            .lock()
            .policy
            .need_within(remaining, Instant::now());
    }

    /// How long a login may take before it is sent again. `None` unless a lease waits and a member
    /// was silent.
    pub(super) fn login_budget(&self) -> Option<Duration> {
        let state = self.state.lock();
        state
            .policy
            .budget(Instant::now())
            .filter(|_| state.met_silence)
    }

    /// The number of endpoints that [`Fault::NotPrimary`] can lead to, as far as they are known.
    pub(super) fn reachable_endpoints(&self) -> usize {
        self.endpoints()
            .max(self.configured.seeds.lock().addresses.len())
    }

    /// Replaces the endpoints with those from the member list. An empty list changes nothing.
    pub(super) fn set_members(&self, addresses: Vec<Address>) {
        let mut state = self.state.lock();
        if !addresses.is_empty() {
            state.from_member_list = true;
            state.replace(addresses);
            drop(state);
            self.prefetch_hosts();
        }
    }

    /// The current endpoints, as text.
    pub(super) fn names(&self) -> Vec<String> {
        let state = self.state.lock();
        state.policy.names().map(str::to_owned).collect()
    }

    /// Stops using a connection that is closing.
    pub(super) fn drop_connection(&self, connection: &Arc<Connection>) {
        self.state.lock().drop_connection(connection);
    }

    /// Whether `connection` is the main one of its runtime. Once it has been replaced, it never
    /// will be again.
    pub(super) fn uses(&self, connection: &Arc<Connection>) -> bool {
        self.state.lock().pool.driver_of_main(connection).is_some()
    }

    /// The number of endpoints.
    pub(super) fn endpoints(&self) -> usize {
        self.state.lock().policy.names().count()
    }

    /// Refuses all later calls. Open streams continue.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.closed.get_or_insert_with(SystemTime::now);
        state.callers = Callers::default();
        (state.pool, state.refusing) = (Pool::default(), None);
        drop(state);
        self.changed.notify_waiters();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().closed.is_some()
    }

    /// Has connections made until `take` finds what it needs, or `gives_up` after a failed dial.
    async fn wait_for<T>(
        self: &Arc<Self>,
        take: impl Fn(&BalancerState, DrivenBy) -> Result<Option<T>, Failure>,
        gives_up: GivesUp,
    ) -> Result<T, Failure> {
        let (driven_by, mut waiting) = (self.main_driver(), None);
        loop {
            let changed = {
                let mut state = self.state.lock();
                state.prune()?;
                if let Some(found) = take(&state, driven_by)? {
                    return Ok(found);
                }
                if waiting.is_some()
                    && let Some(streak) = &state.streak
                    && gives_up(self, &state, streak)
                {
                    return Err(Failure::Unreachable(streak.cause.clone()));
                }
                let demand = waiting.get_or_insert_with(|| state.demand(driven_by));
                if !demand.has_task.swap(true, Ordering::AcqRel) {
                    let (balancer, demand) = (self.clone(), demand.clone());
                    self.main_runtime().spawn(async move {
                        let _connecting = ConnectingTask(&balancer, &demand);
                        balancer
                            .connect(driven_by, &|| Arc::strong_count(&demand) > 1)
                            .await;
                    });
                }
                self.changed.notified()
            };
            changed.await;
        }
    }
}

impl BalancerState {
    /// Removes the connections that have ended or are retired.
    ///
    /// # Errors
    /// [`Failure::Closed`]: the client was closed.
    fn prune(&mut self) -> Result<(), Failure> {
        if self.closed.is_some() {
            return Err(Failure::Closed);
        }
        for ended in Vec::from_iter(self.pool.iter().filter(|it| !it.is_open()).cloned()) {
            self.drop_connection(&ended);
        }
        Ok(())
    }

    /// If the endpoint was removed in the meantime, the waiting calls start another dial.
    fn add(&mut self, connection: Arc<Connection>, driven_by: DrivenBy) {
        (self.refusing, self.has_lost_connection) = (None, false);
        self.unreplaced = Weak::new();
        self.connected_since.get_or_insert_with(SystemTime::now);
        self.endpoint = Some(connection.name().to_owned());
        if self.policy.contains(connection.address()) && self.closed.is_none() {
            self.policy.connected(connection.address());
            self.pool.add(connection, driven_by);
        }
    }

    fn main(&self, driven_by: DrivenBy) -> Result<Option<Arc<Connection>>, Failure> {
        Ok(self.pool.main(driven_by).cloned())
    }

    fn demand(&mut self, driven_by: DrivenBy) -> Arc<Demand> {
        self.demands.retain(|it| it.strong_count() > 0);
        let mut demands = self.demands.iter().filter_map(Weak::upgrade);
        demands
            .find(|it| it.driven_by == driven_by)
            .unwrap_or_else(|| {
                let has_task = AtomicBool::new(false);
                let demand = Arc::new(Demand {
                    driven_by,
                    has_task,
                });
                self.demands.push(Arc::downgrade(&demand));
                demand
            })
    }

    /// The next dial goes to the same endpoint, unless that has sent GOAWAY, or closes its
    /// connections as soon as they are made.
    fn drop_connection(&mut self, connection: &Arc<Connection>) {
        if !self.pool.contains(connection) {
            return;
        }
        if self.pool.is_second(connection) {
            return self.pool.retain(|it| !Arc::ptr_eq(it, connection));
        }
        if connection.has_responded() && connection.is_retired() {
            self.policy.sent_away(connection.address(), Instant::now());
        } else if connection.has_responded() && connection.age() >= STABLE_AGE {
            self.policy.worked(connection.address());
        } else if !connection.has_responded()
            && (connection.is_retired() || connection.age() < HEDGE_DELAY)
        {
            self.policy.failed(connection.address(), Instant::now());
        }
        self.has_lost_connection = true;
        self.pool.retain(|it| !Arc::ptr_eq(it, connection));
    }

    /// Returns whether new calls still used the connection.
    fn eject(&mut self, connection: &Arc<Connection>, fault: Fault) -> bool {
        self.needs_other_cluster |= fault == Fault::NotPrimary;
        let responds = matches!(fault, Fault::Refused | Fault::NotPrimary);
        if !self.pool.contains(connection) {
            self.refusing
                .take_if(|(_, it)| !responds && Arc::ptr_eq(it, connection));
            // The server has stopped only now, so the dials that it refused before do not count.
            if fault == Fault::Failed && connection.is_retired() && connection.age() >= STABLE_AGE {
                self.policy.reset_backoff();
            }
            return false;
        }
        let address = connection.address();
        if connection.has_responded()
            && (fault == Fault::Interrupted || connection.age() >= STABLE_AGE)
        {
            self.policy.worked(address);
        }
        if fault == Fault::NotPrimary {
            self.policy.mark_not_primary(address);
        }
        // The wait for a response counts towards the pause.
        let waited = if fault == Fault::Silent {
            connection.age()
        } else {
            Duration::ZERO
        };
        self.policy.failed(address, Instant::now() - waited);
        let driven_by = self.pool.driver_of_main(connection);
        let driven_by = driven_by.filter(|_| responds);
        self.refusing = driven_by.map(|it| (it, connection.clone()));
        self.pool = Pool::default();
        self.unreplaced = Arc::downgrade(connection);
        self.ejections += 1;
        self.has_lost_connection = true;
        self.met_silence = fault == Fault::Silent;
        true
    }

    /// Replaces the endpoints. If the current one is removed, its connections are no longer used.
    fn replace(&mut self, addresses: Vec<Address>) {
        self.policy.replace(addresses);
        self.pool.retain(|it| self.policy.contains(it.address()));
    }
}

/// A runtime's need for a connection. Each call that waits holds a reference, and so does the task
/// that connects.
struct Demand {
    driven_by: DrivenBy,
    has_task: AtomicBool,
}

/// Wakes the waiting calls when the connecting task ends for any reason, so that one of them can
/// start it again.
struct ConnectingTask<'a>(&'a Balancer, &'a Demand);

impl Drop for ConnectingTask<'_> {
    fn drop(&mut self) {
        // Under the lock, so that a call which has seen the task is already waiting for the
        // notification.
        let state = self.0.state.lock();
        self.1.has_task.store(false, Ordering::Release);
        drop(state);
        self.0.changed.notify_waiters();
    }
}
