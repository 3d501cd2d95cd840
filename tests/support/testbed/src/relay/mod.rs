//! A TCP relay that injects faults, so that a client sees a failing network while its server keeps
//! running.

pub(crate) mod forwarding;
pub(crate) mod route;

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::ports::free_address;
use forwarding::Listener;
use route::{Link, Route, Trap};

/// A running relay. Its changes also affect open connections. It stops when it is dropped.
pub struct Relay {
    listener: Listener,
    route: Arc<Route>,
}

impl Relay {
    /// Starts a relay that forwards to `target`.
    pub async fn before(target: SocketAddr) -> Relay {
        Relay::at(free_address(), target).await
    }

    /// Like [`Relay::before`], on an address that the caller has reserved.
    pub async fn at(address: SocketAddr, target: SocketAddr) -> Relay {
        let route = Route::to(target);
        let shared = route.clone();
        let listener = Listener::bind(address, move |_| Some(shared.clone())).await;
        Relay { listener, route }
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.listener.address
    }

    /// Changes both directions.
    pub fn set(&self, link: Link) {
        self.set_each(link, link);
    }

    /// Changes the direction to the target, and the one from it.
    pub fn set_each(&self, requests: Link, responses: Link) {
        self.route
            .change(|state| (state.requests, state.responses) = (requests, responses));
    }

    /// Holds back both directions, whatever their links are, or stops doing so. A trapped
    /// connection stays held back, so later requests overtake it.
    pub fn stall(&self, is_stalled: bool) {
        self.route.change(|state| state.is_stalled = is_stalled);
    }

    /// Closes all open connections. New ones are accepted.
    pub fn break_connections(&self) {
        self.route.change(|state| state.breaks += 1);
    }

    /// Closes all open connections, and forwards new ones to `target`, like a load balancer in
    /// front of two clusters.
    pub fn retarget(&self, target: SocketAddr) {
        self.route.change(|state| {
            state.targets = vec![target];
            state.breaks += 1;
        });
    }

    /// Forwards each new connection to a random one of `targets`, like a Kubernetes Service. Open
    /// connections stay.
    pub fn balance(&self, targets: Vec<SocketAddr>) {
        assert!(!targets.is_empty(), "a relay needs a target");
        self.route.change(|state| state.targets = targets);
    }

    /// Sets a trap for the next request that `begins` recognises. It is called at each offset of
    /// the data that one read from the client returns, so a request that is split between two reads
    /// is missed.
    pub fn arm(&self, trap: Trap, begins: impl Fn(&[u8]) -> bool + Send + Sync + 'static) {
        self.route.change(|state| {
            state.trap = Some((trap, Box::new(begins)));
            state.has_sprung = false;
        });
    }

    /// Whether the trap that was armed last has caught its request.
    pub fn has_sprung(&self) -> bool {
        self.route.state.borrow().has_sprung
    }

    /// Refuses all connections, and sends the last intercepted request. The server handles it while
    /// the returned connection is open.
    pub async fn deliver(&self) -> TcpStream {
        self.set(Link::Refuse);
        let mut intercepted = None;
        self.route
            .change(|state| intercepted = state.intercepted.take());
        let (request, mut server) = intercepted.expect("a request was intercepted");
        server.write_all(&request).await.expect("the server reads");
        server
    }

    /// Opens both directions, ends a stall, disarms the trap and releases the connections that
    /// traps hold back.
    pub fn heal(&self) {
        self.route.heal();
    }

    /// Whether all connections deliver their bytes at once.
    pub fn is_healthy(&self) -> bool {
        let state = self.route.state.borrow();
        let is_open = [state.requests, state.responses] == [Link::Open; 2];
        is_open && !state.is_stalled && state.trapped.is_empty()
    }
}
