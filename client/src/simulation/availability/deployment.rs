//! A model of two sites with three members each, and of what stands between them and their clients.
//! All members share one store, so it models who serves a call, and not replication.

use std::collections::HashMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tonic::Code;

use super::SITE_SIZE;
use super::costs::Costs;
use crate::connection_status::Counters;
use crate::simulation::server::Shared;
use crate::simulation::store::{Refusal, Store};
use crate::{Client, ConnectOptions, Credentials};

/// What the endpoints of a client lead to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topology {
    MemberList,
    /// A TCP load balancer, which gives each connection to a random member.
    OneAddress,
    /// A DNS name with an address for each member.
    ChangingName,
    /// A proxy that gives each call to a random member.
    GrpcProxy,
    /// The members of both sites.
    TwoSites,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Login {
    None,
    /// The handshake takes one more round trip.
    Certificate,
    /// Also with TLS. As with etcd, a member accepts only tokens that its site has issued since the
    /// member started.
    Password,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Health {
    Up,
    /// It refuses connections.
    Down,
    /// Its connections stay open, and nothing arrives.
    Silent,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Proxy {
    Up,
    Down,
    /// It responds with 404.
    WithoutRoutes,
}

#[derive(Clone)]
pub(super) struct Deployment {
    pub topology: Topology,
    pub login: Login,
    pub round_trip: Duration,
    pub shared: Arc<Shared>,
    pub costs: Arc<Costs>,
    pub state: watch::Sender<State>,
}

pub(super) struct State {
    pub health: [Health; 2 * SITE_SIZE],
    /// The members that the load balancer, the proxy or DNS lists.
    pub listed: Vec<usize>,
    /// How often the renewals or logins of each client, by its endpoint, went to a silent member.
    pub silent_picks: HashMap<String, usize>,
    /// The member that has got the last call of each client, apart from probes.
    pub in_use: HashMap<String, usize>,
    pub counters: Vec<Arc<Counters>>,
    /// What the member list says.
    pub is_single_member: bool,
    pub primary_site: Option<usize>,
    pub leader: Option<usize>,
    pub proxy: Proxy,
    pub max_streams: u32,
    pub accepts_connections: bool,
    /// For each token, the members that know it.
    pub tokens: Vec<Vec<usize>>,
    /// How many of the next logins get no response.
    pub lost_logins: usize,
    /// How long a lookup takes; `None` if it fails.
    pub lookup_time: Option<Duration>,
    /// Names also have IPv6 addresses, whose packets are dropped.
    pub has_broken_ipv6: bool,
    /// How long a new connection waits for its handshake.
    pub handshake_delay: Duration,
    /// The connections, each with its member. A notification sends GOAWAY.
    pub connections: Vec<(Option<usize>, Weak<Notify>)>,
    pub dials: usize,
    /// The dials that were not refused.
    pub accepted: usize,
    /// Those for which a member has computed a TLS handshake.
    pub handshakes: usize,
}

impl Deployment {
    pub(super) fn client(&self) -> Client {
        let endpoints = match self.topology {
            Topology::MemberList => SITE_SIZE,
            Topology::TwoSites => 2 * SITE_SIZE,
            _ => 1,
        };
        let id = fastrand::u32(..);
        let options = ConnectOptions {
            credentials: (self.login == Login::Password).then(|| Credentials::new("app", "secret")),
            ..ConnectOptions::new((0..endpoints).map(|number| format!("{number}.{id}.invalid")))
        };
        let client = Client::lazy(options).expect("it is valid");
        self.record(|state| {
            state
                .counters
                .push(client.channel().balancer.counters.clone())
        });
        client
    }

    /// How many renewals and logins of `client` went to a silent member.
    pub(super) fn silent_picks(&self, client: &Client) -> usize {
        let (endpoints, state) = (client.current_options().endpoints, self.state.borrow());
        endpoints
            .iter()
            .filter_map(|it| state.silent_picks.get(it))
            .sum()
    }

    /// Those of all clients.
    pub(super) fn lost_sessions(&self) -> usize {
        let state = self.state.borrow();
        state
            .counters
            .iter()
            .map(|it| it.lost_sessions.load(Relaxed) as usize)
            .sum()
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(change);
    }

    /// Changes only statistics, for which nothing waits.
    pub(super) fn record(&self, change: impl FnOnce(&mut State)) {
        self.state.send_if_modified(|state| {
            change(state);
            false
        });
    }

    pub(super) async fn until(&self, condition: impl FnMut(&State) -> bool) {
        drop(self.state.subscribe().wait_for(condition).await);
    }

    pub(super) fn set_health(&self, member: usize, health: Health) {
        self.change(|state| {
            state.health[member] = health;
            if health == Health::Down {
                for members in &mut state.tokens {
                    members.retain(|&it| it != member);
                }
            }
        });
    }

    /// The open connections of `member`, or of the proxy.
    pub(super) fn connections(&self, member: Option<usize>) -> Vec<Weak<Notify>> {
        let state = self.state.borrow();
        let open = state
            .connections
            .iter()
            .filter(|(of, it)| *of == member && it.strong_count() > 0);
        open.map(|(_, it)| it.clone()).collect()
    }

    pub(super) fn elect(&self, member: usize) {
        self.change(|state| state.leader = Some(member));
        self.shared.write(Store::extend_leases);
    }
}

impl State {
    pub(super) fn pick(&self) -> Option<usize> {
        fastrand::choice(&self.listed).copied()
    }

    pub(super) fn healthy() -> State {
        State {
            health: [Health::Up; 2 * SITE_SIZE],
            listed: Vec::from_iter(0..SITE_SIZE),
            silent_picks: HashMap::new(),
            in_use: HashMap::new(),
            counters: Vec::new(),
            is_single_member: false,
            primary_site: Some(0),
            leader: Some(0),
            proxy: Proxy::Up,
            max_streams: 100,
            accepts_connections: true,
            tokens: Vec::new(),
            lost_logins: 0,
            lookup_time: Some(Duration::ZERO),
            has_broken_ipv6: false,
            handshake_delay: Duration::ZERO,
            connections: Vec::new(),
            dials: 0,
            accepted: 0,
            handshakes: 0,
        }
    }

    /// Why `member` does not serve `method` now.
    pub(super) fn refusal(
        &self,
        member: usize,
        method: &str,
        requires_leader: bool,
    ) -> Option<Refusal> {
        let on_standbys = ["Authenticate", "Status", "Watch"].contains(&method);
        let message = if self.health[member] == Health::Down {
            "the proxy cannot connect"
        } else if self.primary_site != Some(member / SITE_SIZE) && !on_standbys {
            "etcdserver: rpc not supported for learner"
        } else if self.leader.is_none() && requires_leader {
            "etcdserver: no leader"
        } else {
            return None;
        };
        Some((Code::Unavailable, message))
    }
}
