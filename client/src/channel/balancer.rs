//! Chooses the endpoint. A client keeps one connection, to a randomly chosen endpoint, and uses it until it fails.
//!
//! A failed endpoint is ejected for a while, and the client connects to the next one. After that time the endpoint is
//! on probation: another failure ejects it for twice as long, a successful call clears it. When all endpoints are
//! ejected, the client waits for the one that returns first, so a client with a single endpoint never gives up on it.
//!
//! The endpoints come from the user's options and from the SRV records named there. With endpoint sync, the members'
//! own client URLs replace them. If all of those fail, or their cluster is not the primary, the configured endpoints
//! are tried again too.
//!
//! Threads that wait for their calls use a second connection to the same endpoint: see [`DrivenBy`]. When the endpoint
//! fails or is removed, both connections are replaced.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use super::address::Address;
use super::connection::Connection;
use super::dial::{DialError, Dialler};
use super::failure::Failure;
use super::srv::Srv;
use crate::backoff::ATTEMPTS;
use crate::mutex::Mutex;
use crate::telemetry::{self, ConnectionEvent};

/// What drives a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DrivenBy {
    /// A runtime that runs all the time.
    Runtime,
    /// A runtime that runs only while a thread waits for a call. There is one such call at a time.
    WaitingThread,
}

/// The endpoints and the current connections.
pub(super) struct Balancer {
    state: Mutex<State>,
    /// Notified when a connection was made or an attempt to connect failed.
    changed: Notify,
    /// The number of calls that wait for a connection. While it is above 0, a task tries to connect.
    waiting: AtomicUsize,
    dialler: Dialler,
    configured: Configured,
}

/// The endpoints from the user's options.
pub(super) struct Configured {
    pub addresses: Vec<Address>,
    pub services: Vec<Srv>,
    /// The DNS servers for SRV records; empty for those of the system.
    pub nameservers: Vec<SocketAddr>,
    /// Calls wait for the first connection even if every endpoint refuses it.
    pub wait_for_server: bool,
}

struct State {
    /// Empty until DNS has responded, if the options name only SRV records.
    endpoints: Vec<Endpoint>,
    /// `endpoints` came from the member list.
    from_member_list: bool,
    /// The cluster has refused a call that another cluster may serve, so its member list is not enough.
    needs_other_cluster: bool,
    /// The endpoint of both connections.
    current: usize,
    /// Indexed by [`DrivenBy`].
    links: [Link; 2],
    /// A task is connecting.
    connecting: bool,
    last_failure: Option<Failure>,
    /// Refused connections in a row; `None` after the first connection was made.
    refusals: Option<usize>,
    closed: bool,
}

#[derive(Default)]
struct Link {
    connection: Option<Arc<Connection>>,
    /// Failed attempts since the last connection.
    failed_dials: usize,
}

struct Endpoint {
    address: Address,
    /// Consecutive failures.
    failures: u32,
    ejected_until: Option<Instant>,
}

impl Endpoint {
    fn new(address: Address) -> Endpoint {
        Endpoint {
            address,
            failures: 0,
            ejected_until: None,
        }
    }

    fn eject(&mut self, now: Instant) {
        self.failures = self.failures.saturating_add(1);
        self.ejected_until = Some(now + ATTEMPTS.after(self.failures));
    }
}

impl Balancer {
    /// Creates a balancer that is not connected. There must be at least one address or SRV name.
    pub(super) fn new(configured: Configured, dialler: Dialler) -> Balancer {
        let mut state = State {
            endpoints: Vec::new(),
            from_member_list: false,
            needs_other_cluster: false,
            current: 0,
            links: Default::default(),
            connecting: false,
            last_failure: None,
            refusals: (!configured.wait_for_server).then_some(0),
            closed: false,
        };
        state.replace(configured.addresses.clone());
        Balancer {
            state: Mutex::new(state),
            changed: Notify::new(),
            waiting: AtomicUsize::new(0),
            dialler,
            configured,
        }
    }

    /// Returns the current connection, or waits for a new one without a time limit.
    ///
    /// # Errors
    /// [`Failure::Closed`]: the client was closed. [`Failure::Unreachable`]: every endpoint refused the first connection,
    /// and the options say not to wait.
    pub(super) async fn connection(
        self: &Arc<Self>,
        driven_by: DrivenBy,
    ) -> Result<Arc<Connection>, Failure> {
        if driven_by == DrivenBy::WaitingThread {
            return self.connection_of_waiting_thread().await;
        }
        if let Some(connection) = self.ready(driven_by)? {
            return Ok(connection);
        }
        let _waiting = WaitingCall::new(&self.waiting);
        loop {
            let changed = self.changed.notified();
            if let Some(connection) = self.ready_or_dial()? {
                return Ok(connection);
            }
            changed.await;
            if let Some(refusal) = self.state.lock().refused_by_all() {
                return Err(refusal);
            }
        }
    }

    async fn connection_of_waiting_thread(&self) -> Result<Arc<Connection>, Failure> {
        // The connection was not driven since the last call. During the first yield the runtime learns whether data has
        // arrived, and during the second one the connection reads it. So a connection that has ended is not used.
        yield_now().await;
        yield_now().await;
        let _waiting = WaitingCall::new(&self.waiting);
        loop {
            if let Some(connection) = self.ready(DrivenBy::WaitingThread)? {
                return Ok(connection);
            }
            // Not in a task, which would stand still if the call ended first.
            Box::pin(self.connect(DrivenBy::WaitingThread)).await;
        }
    }

    /// Like `connection`, but gives up once every endpoint has failed.
    ///
    /// # Errors
    /// The failure of the last endpoint.
    pub(super) async fn first_connection(self: &Arc<Self>) -> Result<Arc<Connection>, Failure> {
        let _waiting = WaitingCall::new(&self.waiting);
        loop {
            let changed = self.changed.notified();
            if let Some(connection) = self.ready_or_dial()? {
                return Ok(connection);
            }
            changed.await;
            let state = self.state.lock();
            if let Some(failure) = &state.last_failure
                && state.all_failed(DrivenBy::Runtime)
            {
                return Err(failure.clone());
            }
        }
    }

    /// The latest failure to connect; `None` while connected.
    pub(super) fn last_failure(&self) -> Option<Failure> {
        self.state.lock().last_failure.clone()
    }

    /// A call on `connection` succeeded: clears the endpoint's failures. Almost free after the first call of a
    /// connection.
    pub(super) fn answered(&self, connection: &Arc<Connection>) {
        if !connection.first_answer() {
            return;
        }
        let mut state = self.state.lock();
        if state.uses(connection) {
            let current = state.current;
            state.endpoints[current].failures = 0;
        }
    }

    /// Ejects the endpoint of `connection`, unless another call has already done so.
    pub(super) fn eject(&self, connection: &Arc<Connection>) {
        let mut state = self.state.lock();
        if state.uses(connection) {
            let current = state.current;
            state.endpoints[current].eject(Instant::now());
            state.drop_connections();
            drop(state);
            tracing::info!(
                endpoint = connection.name(),
                "the endpoint failed and is ejected for a while"
            );
            let (sink, ejected) = (&self.dialler.sink, ConnectionEvent::Ejected);
            telemetry::connection(sink, connection.name(), ejected, "");
        }
    }

    /// Like `eject`, after a refusal that the whole cluster would repeat. The configured endpoints may name another one.
    pub(super) fn leave_cluster(&self, connection: &Arc<Connection>) {
        self.state.lock().needs_other_cluster = true;
        self.eject(connection);
    }

    /// The number of endpoints that [`leave_cluster`](Self::leave_cluster) can lead to, as far as they are known.
    pub(super) fn reachable_endpoints(&self) -> usize {
        self.endpoints().max(self.configured.addresses.len())
    }

    /// Replaces the endpoints with those from the member list. An empty list changes nothing.
    pub(super) fn set_members(&self, addresses: Vec<Address>) {
        let mut state = self.state.lock();
        if !addresses.is_empty() {
            state.from_member_list = true;
            state.replace(addresses);
        }
    }

    /// The current endpoints, as text.
    pub(super) fn names(&self) -> Vec<String> {
        let state = self.state.lock();
        let names = state.endpoints.iter();
        names.map(|endpoint| endpoint.address.to_string()).collect()
    }

    /// Stops using a connection that ended without a fault of its endpoint.
    pub(super) fn drop_connection(&self, connection: &Arc<Connection>) {
        let mut state = self.state.lock();
        for link in &mut state.links {
            link.connection.take_if(|it| Arc::ptr_eq(it, connection));
        }
    }

    /// Stops using all open connections.
    pub(super) fn drop_connections(&self) {
        self.state.lock().drop_connections();
    }

    /// Whether new calls still use `connection`. Once they do not, they never will again.
    pub(super) fn uses(&self, connection: &Arc<Connection>) -> bool {
        self.state.lock().uses(connection)
    }

    /// The number of endpoints.
    pub(super) fn endpoints(&self) -> usize {
        self.state.lock().endpoints.len()
    }

    /// Refuses all later calls. Open streams continue.
    pub(super) fn close(&self) {
        let mut state = self.state.lock();
        state.closed = true;
        state.drop_connections();
        drop(state);
        self.changed.notify_waiters();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state.lock().closed
    }

    fn ready(&self, driven_by: DrivenBy) -> Result<Option<Arc<Connection>>, Failure> {
        self.state.lock().ready(driven_by)
    }

    fn ready_or_dial(self: &Arc<Self>) -> Result<Option<Arc<Connection>>, Failure> {
        let mut state = self.state.lock();
        let ready = state.ready(DrivenBy::Runtime)?;
        if ready.is_none() && !state.connecting {
            state.connecting = true;
            let this = self.clone();
            tokio::spawn(async move {
                let _connecting = ConnectingTask(&this);
                this.connect(DrivenBy::Runtime).await;
            });
        }
        Ok(ready)
    }

    /// Connects to one endpoint after another, until there is a connection or no call waits for one.
    async fn connect(&self, driven_by: DrivenBy) {
        while self.waiting.load(Ordering::Relaxed) > 0 {
            self.resolve_services(driven_by).await;
            let (chosen, failed_dials) = {
                let state = self.state.lock();
                if state.closed {
                    return;
                }
                let failed_dials = state.links[driven_by as usize].failed_dials;
                (state.choose(Instant::now()), failed_dials)
            };
            let Some((address, when)) = chosen else {
                let failed_dials = u32::try_from(failed_dials).unwrap_or(u32::MAX);
                sleep(ATTEMPTS.after(failed_dials)).await;
                continue;
            };
            if let Some(when) = when {
                sleep_until(when).await;
            }
            match self.dialler.dial(&address).await {
                Ok(connection) => {
                    tracing::debug!(endpoint = %address, "connected");
                    let mut state = self.state.lock();
                    state.connected(&address, connection, driven_by);
                    break;
                }
                Err(DialError { text, refused }) => {
                    tracing::debug!(%text, "could not connect");
                    let mut state = self.state.lock();
                    state.refusals = state
                        .refusals
                        .map(|before| if refused { before + 1 } else { 0 });
                    state.failed(Some(&address), text, driven_by);
                    drop(state);
                    self.changed.notify_waiters();
                }
            }
        }
    }

    /// Resolves the configured SRV names; the result replaces the previous one. Endpoints from the member list are
    /// kept, and DNS is asked only after all of them have failed.
    async fn resolve_services(&self, driven_by: DrivenBy) {
        let from_member_list = {
            let mut state = self.state.lock();
            let needs_other_cluster = std::mem::take(&mut state.needs_other_cluster);
            if state.from_member_list && !state.all_failed(driven_by) && !needs_other_cluster {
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
            let known = state.endpoints.iter();
            let known = known.map(|endpoint| endpoint.address.clone());
            found.splice(0..0, known.collect::<Vec<_>>());
            state.replace(found);
        } else if failure.is_none() {
            state.replace(found);
        } else if let Some(text) = failure.filter(|_| state.endpoints.is_empty()) {
            state.failed(None, text, driven_by);
            drop(state);
            self.changed.notify_waiters();
        }
    }
}

impl State {
    fn ready(&mut self, driven_by: DrivenBy) -> Result<Option<Arc<Connection>>, Failure> {
        if self.closed {
            return Err(Failure::Closed);
        }
        let connection = &mut self.links[driven_by as usize].connection;
        connection.take_if(|connection| !connection.is_open());
        Ok(connection.clone())
    }

    fn uses(&self, connection: &Arc<Connection>) -> bool {
        let mut current = self.links.iter().flat_map(|link| &link.connection);
        current.any(|current| Arc::ptr_eq(current, connection))
    }

    /// Uses new connections from now on. Open streams continue on theirs.
    fn drop_connections(&mut self) {
        for link in &mut self.links {
            link.connection = None;
        }
    }

    /// The endpoint to try next, and when its ejection ends. `None` when there are no endpoints.
    fn choose(&self, now: Instant) -> Option<(Address, Option<Instant>)> {
        let count = self.endpoints.len();
        let in_order = (0..count).map(|step| (self.current + step) % count);
        let index = in_order.min_by_key(|&index| {
            self.endpoints[index]
                .ejected_until
                .filter(|&until| until > now)
        })?;
        let endpoint = &self.endpoints[index];
        Some((endpoint.address.clone(), endpoint.ejected_until))
    }

    /// Every endpoint has failed since the last connection.
    fn all_failed(&self, driven_by: DrivenBy) -> bool {
        let failed_dials = self.links[driven_by as usize].failed_dials;
        failed_dials > 0 && failed_dials >= self.endpoints.len()
    }

    /// The last failure, if there was no connection yet and every endpoint has refused one.
    fn refused_by_all(&self) -> Option<Failure> {
        let refusals = self.refusals.unwrap_or(0);
        let all = refusals > 0 && refusals >= self.endpoints.len();
        self.last_failure.clone().filter(|_| all)
    }

    /// Replaces the endpoints. Endpoints that remain keep their failure counts. If the current endpoint is removed, its
    /// connections are no longer used.
    fn replace(&mut self, addresses: Vec<Address>) {
        let mut before = std::mem::take(&mut self.endpoints);
        let current = before.get(self.current);
        let current = current.map(|endpoint| endpoint.address.clone());
        for address in addresses {
            if self.index_of(&address).is_some() {
                continue;
            }
            let known = before.iter().position(|known| known.address == address);
            self.endpoints.push(match known {
                Some(index) => before.swap_remove(index),
                None => Endpoint::new(address),
            });
        }
        let stays = current.and_then(|address| self.index_of(&address));
        if stays.is_none() {
            self.drop_connections();
        }
        self.current = stays.unwrap_or_else(|| match self.endpoints.len() {
            0 => 0,
            count => fastrand::usize(..count),
        });
    }

    fn index_of(&self, address: &Address) -> Option<usize> {
        let mut endpoints = self.endpoints.iter();
        endpoints.position(|endpoint| endpoint.address == *address)
    }

    fn connected(&mut self, address: &Address, connection: Connection, driven_by: DrivenBy) {
        self.links[driven_by as usize].failed_dials = 0;
        self.last_failure = None;
        self.refusals = None;
        // The endpoint was removed in the meantime. Do not use its connection; waiting calls start another attempt.
        let Some(index) = self.index_of(address) else {
            return;
        };
        if index != self.current {
            self.drop_connections();
        }
        self.current = index;
        self.endpoints[index].ejected_until = None;
        if !self.closed {
            self.links[driven_by as usize].connection = Some(Arc::new(connection));
        }
    }

    /// Records a failure to connect, or to resolve any endpoint.
    fn failed(&mut self, address: Option<&Address>, text: String, driven_by: DrivenBy) {
        if let Some(index) = address.and_then(|address| self.index_of(address)) {
            self.endpoints[index].eject(Instant::now());
        }
        self.links[driven_by as usize].failed_dials += 1;
        self.last_failure = Some(Failure::Unreachable(text));
    }
}

/// Counts a call that waits for a connection.
struct WaitingCall<'a>(&'a AtomicUsize);

impl<'a> WaitingCall<'a> {
    fn new(count: &'a AtomicUsize) -> WaitingCall<'a> {
        count.fetch_add(1, Ordering::Relaxed);
        WaitingCall(count)
    }
}

impl Drop for WaitingCall<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Wakes the waiting calls when the connecting task ends for any reason, so that one of them can start it again.
struct ConnectingTask<'a>(&'a Balancer);

impl Drop for ConnectingTask<'_> {
    fn drop(&mut self) {
        self.0.state.lock().connecting = false;
        self.0.changed.notify_waiters();
    }
}
