//! Draws a situation. Each dimension is independent of the others.

use std::time::Duration;

use super::super::deployment::{Deployment, Login, Route};
use super::super::network::deploy_routes;
use super::faults::{Fault, FaultKind};
use super::workload::{Calls, Work};
use crate::simulation::{millis, one_in, secs};

#[derive(Debug)]
pub(super) struct Situation {
    members: usize,
    /// The client's endpoints.
    routes: Vec<Route>,
    /// The members behind names, load balancers and proxies.
    listed: Vec<usize>,
    balancers_terminate_tcp: bool,
    idle_timeout: Option<Duration>,
    round_trip: Duration,
    login: Login,
    pub work: Work,
    pub faults: Vec<Fault>,
}

impl Situation {
    pub(super) fn draw() -> Situation {
        let members = any([1, 3, 3, 5]);
        Situation {
            members,
            routes: draw_routes(members),
            listed: any([(0..members).collect(), some_of(members)]),
            balancers_terminate_tcp: fastrand::bool(),
            idle_timeout: any([None, None, Some(secs(10)), Some(secs(30))]),
            round_trip: Duration::from_millis(any([0, 2, 20, 100])),
            login: any([Login::None, Login::Certificate, Login::Password]),
            work: Work {
                ttl: any([None, Some(secs(10)), Some(secs(10)), Some(secs(30))]),
                keeps_spare: !one_in(8),
                has_local_reads: one_in(4),
                watched_writes: any([None, None, Some(secs(1)), Some(secs(20))]),
                calls: any([Calls::None, Calls::RareReads, Calls::SteadyWrites]),
            },
            faults: draw_faults(members),
        }
    }

    pub(super) fn deploy(&self) -> Deployment {
        let deployment = deploy_routes(self.routes.clone(), self.login, self.round_trip);
        deployment.change(|state| {
            state.site_size = self.members;
            state.listed.clone_from(&self.listed);
            state.balancers_terminate_tcp = self.balancers_terminate_tcp;
            state.idle_timeout = self.idle_timeout;
        });
        deployment
    }
}

/// An endpoint for some or all members. Most lists have endpoints of one kind.
fn draw_routes(members: usize) -> Vec<Route> {
    let draw_kind = || -> fn(usize) -> Route {
        any([
            Route::Member,
            Route::Member,
            Route::Member,
            |_| Route::Name,
            |_| Route::StickyBalancer(fastrand::usize(..60)),
            |_| Route::RandomBalancer,
            |_| Route::GrpcProxy,
        ])
    };
    let (usual_kind, is_mixed) = (draw_kind(), one_in(4));
    // A cluster that has grown often keeps the list of its first three members.
    let first = (0..members.min(3)).collect();
    let endpoints = any([(0..members).collect(), first, some_of(members)]);
    let routes = endpoints.into_iter().map(|member| match is_mixed {
        true => draw_kind()(member),
        false => usual_kind(member),
    });
    routes.collect()
}

fn draw_faults(members: usize) -> Vec<Fault> {
    // The first fault may come before a session has its spare, or after a firewall has forgotten it.
    let mut start = secs(any([2, 8, 8, 35])) + millis(3000);
    let mut faults = Vec::new();
    for _ in 0..fastrand::usize(1..=5) {
        let one = vec![fastrand::usize(..members)];
        faults.push(Fault {
            kind: any(FaultKind::ALL),
            members: any([one, some_of(members), (0..members).collect()]),
            follows_client: one_in(3),
            during: start..start + millis(any([2000, 10_000, 40_000])),
        });
        start += millis(any([1, 3000, 10_000, 30_000]));
    }
    faults
}

/// At least one of the members.
fn some_of(members: usize) -> Vec<usize> {
    let mut chosen = Vec::from_iter(0..members);
    fastrand::shuffle(&mut chosen);
    chosen.truncate(fastrand::usize(1..=members));
    chosen.sort_unstable();
    chosen
}

fn any<T, const N: usize>(all: [T; N]) -> T {
    fastrand::choice(all).expect("it is not empty")
}
