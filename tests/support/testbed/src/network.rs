//! The network between the members of a cluster. Every member advertises the address of a relay in
//! front of its peer port. The relay identifies the member that connects, so each direction between
//! two members is a separate link with its own state.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use crate::dialer::connecting_process;
use crate::relay::forwarding::Listener;
use crate::relay::route::{Link, Route};

/// The links between all members.
pub struct Network {
    listeners: Vec<Listener>,
    /// `routes[to][from]` has the connections that `from` dials to `to`.
    routes: Vec<Vec<Arc<Route>>>,
}

impl Network {
    /// Starts a relay at each address of `relays` that forwards to the address at the same index of
    /// `targets`. `pids` has the process id of each member, or 0 while it is stopped.
    pub async fn start(
        relays: &[SocketAddr],
        targets: &[SocketAddr],
        pids: Vec<Arc<AtomicU32>>,
    ) -> Network {
        let (mut listeners, mut routes) = (Vec::new(), Vec::new());
        for (&relay, &target) in relays.iter().zip(targets) {
            let incoming = Vec::from_iter(pids.iter().map(|_| Route::to(target)));
            routes.push(incoming.clone());
            let pids = pids.clone();
            let route_of =
                move |client| Some(incoming[dialing_member(&pids, client, relay)?].clone());
            listeners.push(Listener::bind(relay, route_of).await);
        }
        Network { listeners, routes }
    }

    /// The address at which the other members reach this member.
    pub fn address(&self, member: usize) -> SocketAddr {
        self.listeners[member].address
    }

    /// Changes a link, also for bytes that are already on their way.
    pub fn set(&self, from: usize, to: usize, link: Link) {
        self.routes[to][from].change(|state| state.requests = link);
        self.routes[from][to].change(|state| state.responses = link);
    }

    /// Changes both links between two members.
    pub fn set_between(&self, one: usize, other: usize, link: Link) {
        self.set(one, other, link);
        self.set(other, one, link);
    }

    /// Changes all links of one member.
    pub fn isolate(&self, member: usize, link: Link) {
        for other in (0..self.listeners.len()).filter(|other| *other != member) {
            self.set_between(member, other, link);
        }
    }

    /// Holds back both directions of the connections that `from` dials to `to`. Those that `to`
    /// dials still work.
    pub fn stall_dials(&self, from: usize, to: usize) {
        self.routes[to][from].change(|state| state.is_stalled = true);
    }

    /// Opens every link.
    pub fn heal(&self) {
        self.routes.iter().flatten().for_each(|route| route.heal());
    }

    /// The number of bytes that were forwarded. A test can check with it that the members use these
    /// links.
    pub fn carried_bytes(&self) -> u64 {
        let routes = self.routes.iter().flatten();
        routes.map(|route| route.carried_bytes.load(Relaxed)).sum()
    }
}

/// The index of the member that connected. `None` for a member that has exited and for any other
/// process.
fn dialing_member(pids: &[Arc<AtomicU32>], client: SocketAddr, relay: SocketAddr) -> Option<usize> {
    let pids: Vec<u32> = pids.iter().map(|pid| pid.load(Relaxed)).collect();
    let running: Vec<u32> = pids.iter().copied().filter(|pid| *pid != 0).collect();
    let pid = connecting_process(client, relay, &running)?;
    pids.iter().position(|it| *it == pid)
}
