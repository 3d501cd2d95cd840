//! Checks that no routine operation costs a client anything, for each topology, login, round-trip
//! time and event.
//!
//! Invariants, for clients with default settings:
//! - They keep their locks, leaderships and registrations, and waiters keep their places.
//! - Their watches, caches and resolvers become current again.

mod costs;
mod deployment;
mod events;
mod generated;
mod margins;
mod moves;
mod network;
mod overload;
mod wire;

use std::time::Duration;

use futures::future::join_all;
use keystead_harness::{is_long, seed};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use self::deployment::{Contact, ContactKind, Deployment, Health, Login, Route, Topology};
use self::events::Event;
use super::{SETTLE, in_virtual_time, millis, secs, with_seed};
use crate::{
    Cache, Client, Endpoint, KeyRange, Leadership, LockGuard, Notice, Range, Registration,
    Resolver, Result, SessionState, Watch, Watcher,
};

/// The members of one site. The first site has the lowest numbers.
const SITE_SIZE: usize = 3;
const WAN: Duration = Duration::from_millis(60);
/// No client outlasts unlimited bad luck: the guarantee ends when a gRPC proxy gives its renewals
/// to a silent member this often. A test below bounds the losses from that.
const BAD_LUCK: usize = 5;
/// The time in which a session gets its spare, even after a fault and with all of its attempts.
const SPARE_SEARCH: Duration = Duration::from_secs(560);

/// A client with one of each long-lived object.
struct Application {
    guard: LockGuard,
    waiter: JoinHandle<Result<LockGuard>>,
    leadership: Leadership,
    _registration: Registration,
    cache: Cache,
    resolver: Resolver,
    watcher: Watcher,
}

impl Application {
    async fn start(client: Client, number: usize) -> Result<Application> {
        // Renewals are then due at any time during the event.
        sleep(millis(3000)).await;
        let lock = client.lock(format!("locks/{number}"));
        let election = client.election(format!("elections/{number}"));
        let endpoint = Endpoint::new(format!("host{number}:1"));
        Ok(Application {
            guard: lock.lock().await?,
            waiter: tokio::spawn(async move { lock.lock().await }),
            leadership: election.campaign("").await?,
            _registration: client.register("own", endpoint).await?,
            cache: client.cache(KeyRange::prefix("api/")).await?,
            resolver: client.resolve("api").await?,
            watcher: client.watch(Watch::new(KeyRange::prefix("api/"))).await?,
        })
    }

    fn owns(number: usize, key: &[u8]) -> bool {
        let prefixes = [
            format!("locks/{number}/"),
            format!("elections/{number}/"),
            format!("own/host{number}:"),
        ];
        prefixes.iter().any(|it| key.starts_with(it.as_bytes()))
    }

    /// Waits until each object has seen the endpoint of `api`, and the waiter its turn.
    async fn catch_up(self) -> Result<()> {
        assert!(self.guard.held() && self.leadership.held());
        self.resolver.changed(&[]).await?;
        while self.cache.is_empty()? || self.cache.error().is_some() {
            sleep(secs(1)).await;
        }
        while !matches!(self.watcher.next().await?, Some(Notice::Events { .. })) {}
        drop(self.guard);
        self.waiter.await.expect("it does not panic").map(drop)
    }
}

/// Waits until each client has had two connections for a second.
async fn until_spares(deployment: &Deployment) {
    let have_spares = || {
        let members = (0..SITE_SIZE).map(Some).chain([None]);
        let open: usize = members.map(|it| deployment.connections(it).len()).sum();
        open == 2 * deployment.state.borrow().counters.len()
    };
    let mut checks = 0;
    for _ in 0..SPARE_SEARCH.as_secs() * 4 {
        sleep(Duration::from_millis(250)).await;
        checks = if have_spares() { checks + 1 } else { 0 };
        if checks > 4 {
            return;
        }
    }
}

async fn outlast(deployment: &Deployment, event: Event, clients: usize) {
    let clients = Vec::from_iter((0..clients).map(|_| deployment.client()));
    let starts = clients.iter().enumerate();
    let starts = starts.map(|(number, client)| Application::start(client.clone(), number));
    let applications = Result::<Vec<_>>::from_iter(join_all(starts).await).expect("it is healthy");
    until_spares(deployment).await;
    let keys = || deployment.shared.store.borrow().keys.clone();
    let mut before = keys();

    event.happen(deployment).await;
    sleep(secs(11)).await;

    // Bad luck excuses only the client that had it.
    let (mut after, mut survivors) = (keys(), Vec::new());
    for (number, (client, application)) in clients.iter().zip(applications).enumerate() {
        let has_lost = client.connection_status().lost_sessions > 0;
        if has_lost
            && deployment.routes == [Route::GrpcProxy]
            && deployment.silent_picks(client) >= BAD_LUCK
        {
            println!("client {number} lost a session to bad luck");
            for keys in [&mut before, &mut after] {
                keys.retain(|key, _| !Application::owns(number, key));
            }
        } else {
            survivors.push(application);
        }
    }
    assert!(!survivors.is_empty(), "every client lost a session");
    assert_eq!(after, before);

    deployment
        .shared
        .write(|store| store.set("api/a:1", r#"{"Addr":"a:1"}"#));
    let current = timeout(
        SETTLE,
        join_all(survivors.into_iter().map(Application::catch_up)),
    )
    .await;
    Result::<()>::from_iter(current.expect("an object stays stale")).expect("an object has ended");
}

fn outlast_every_event(topology: Topology) {
    let mut seeds = seed()..;
    for login in [Login::None, Login::Certificate, Login::Password] {
        for round_trip in [Duration::ZERO, WAN] {
            for (event, seed) in Event::all_for(topology).zip(&mut seeds) {
                println!("{topology:?}, {login:?}, {round_trip:?}, {event:?}");
                with_seed(seed, async {
                    let deployment = network::deploy(topology, login, round_trip);
                    outlast(&deployment, event, if is_long() { 20 } else { 2 }).await;
                });
            }
        }
    }
}

#[test]
fn clients_with_a_member_list_outlast_every_event() {
    outlast_every_event(Topology::MemberList);
}

#[test]
fn clients_with_one_address_outlast_every_event() {
    outlast_every_event(Topology::OneAddress);
}

#[test]
fn clients_with_a_changing_name_outlast_every_event() {
    outlast_every_event(Topology::ChangingName);
}

#[test]
fn clients_behind_a_grpc_proxy_outlast_every_event() {
    outlast_every_event(Topology::GrpcProxy);
}

#[test]
fn clients_of_two_sites_outlast_every_event() {
    outlast_every_event(Topology::TwoSites);
}

#[test]
fn clients_outlast_a_rolling_upgrade_while_dns_is_slow_or_down() {
    for topology in [Topology::MemberList, Topology::ChangingName] {
        for lookup_time in [Some(secs(5)), Some(secs(30)), None] {
            in_virtual_time(async {
                let deployment = network::deploy(topology, Login::Certificate, WAN);
                let guard = deployment
                    .client()
                    .lock("x")
                    .lock()
                    .await
                    .expect("it is free");
                sleep(secs(2)).await;
                deployment.change(|state| state.lookup_time = lookup_time);
                Event::RollingUpgrade.happen(&deployment).await;
                assert!(guard.held(), "{topology:?}, {lookup_time:?}");
            });
        }
    }
}

#[test]
fn a_new_client_connects_in_spite_of_slow_dns_and_dropped_ipv6() {
    for topology in [Topology::MemberList, Topology::ChangingName] {
        for (lookup_time, limit) in [(secs(0), secs(1)), (secs(5), secs(9))] {
            in_virtual_time(async {
                let deployment = network::deploy(topology, Login::Certificate, WAN);
                deployment.change(|state| {
                    (state.lookup_time, state.has_broken_ipv6) = (Some(lookup_time), true)
                });
                let client = deployment.client().with_deadline(limit);
                client.ready().await.expect("IPv4 works");
            });
        }
    }
}

#[test]
fn a_holder_with_a_spare_outlasts_a_load_balancer_that_always_picks_a_silent_member() {
    for seed in (seed()..).take(20) {
        with_seed(seed, async {
            let deployment = network::deploy(Topology::OneAddress, Login::Certificate, WAN);
            deployment.change(|state| state.listed = vec![0]);
            let guard = deployment
                .client()
                .lock("x")
                .lock()
                .await
                .expect("it is free");
            deployment.change(|state| state.listed = vec![1]);
            sleep(secs(5) + millis(7000)).await;

            deployment.change(|state| (state.listed, state.health[0]) = (vec![0], Health::Silent));
            for _ in 0..300 {
                sleep(Duration::from_millis(50)).await;
                assert_eq!(guard.state(), SessionState::Active, "seed {seed}");
            }
            assert_eq!(deployment.state.borrow().dials, 2);
        });
    }
}

#[test]
fn a_holder_outlasts_a_freeze_at_any_time_after_its_spare_was_used() {
    for (number, seed) in (seed()..).take(40).enumerate() {
        with_seed(seed, async {
            let deployment = network::deploy(Topology::OneAddress, Login::Certificate, WAN);
            deployment.change(|state| state.listed = vec![0]);
            let lock = deployment.client().lock("x");
            let guard = lock.lock().await.expect("it is free");
            deployment.change(|state| state.listed = vec![1]);
            sleep(secs(5) + millis(7000)).await;

            let first = [Health::Down, Health::Silent][number % 2];
            deployment.change(|state| (state.listed, state.health[0]) = (vec![2], first));
            sleep(millis(20_000)).await;
            deployment.set_health(1, Health::Silent);
            sleep(secs(15)).await;
            assert!(guard.held(), "seed {seed}");
        });
    }
}

#[test]
fn a_holder_outlasts_the_silence_of_both_connections_after_slow_responses() {
    for seed in (seed()..).take(20) {
        with_seed(seed, async {
            let deployment = network::deploy(Topology::OneAddress, Login::Certificate, WAN);
            deployment.change(|state| state.listed = vec![0]);
            let session = deployment.client().session(secs(10)).await;
            let session = session.expect("it is healthy");
            deployment.change(|state| state.listed = vec![1]);
            sleep(secs(5)).await;

            deployment.costs.cpus[0].set_time_per_unit(millis(1200));
            sleep(secs(5) + millis(4000)).await;
            deployment.costs.cpus[0].set_time_per_unit(Duration::ZERO);
            deployment.change(|state| {
                state.listed = vec![2];
                state.health[..2].fill(Health::Silent);
            });
            sleep(secs(15)).await;
            assert_eq!(session.state(), SessionState::Active, "seed {seed}");
        });
    }
}

#[test]
fn a_session_with_a_short_ttl_outlasts_the_silence_of_both_connections() {
    for seed in (seed()..).take(10) {
        with_seed(seed, async {
            let round_trip = Duration::from_millis(2);
            let deployment = network::deploy(Topology::OneAddress, Login::Certificate, round_trip);
            deployment.change(|state| state.listed = vec![0]);
            let session = deployment.client().session(secs(5)).await;
            let session = session.expect("it is healthy");
            deployment.change(|state| state.listed = vec![1]);
            sleep(secs(5) + millis(2000)).await;

            deployment.change(|state| {
                state.listed = vec![2];
                state.health[..2].fill(Health::Silent);
            });
            sleep(secs(15)).await;
            assert_eq!(session.state(), SessionState::Active, "seed {seed}");
        });
    }
}

#[test]
fn a_probe_that_a_proxy_gives_to_a_silent_member_does_not_end_the_search_for_a_spare() {
    in_virtual_time(async {
        let deployment = network::deploy_routes(vec![Route::GrpcProxy], Login::Certificate, WAN);
        deployment.change(|state| (state.listed, state.health[1]) = (vec![0], Health::Silent));
        let session = deployment.client().session(secs(10)).await;
        let _session = session.expect("it is healthy");
        sleep(secs(5)).await;

        for member in [1, 2] {
            deployment.change(|state| state.listed = vec![member]);
            let is_probe =
                |it: &Contact| it.kind == ContactKind::Probe && it.member == Some(member);
            let probed = async {
                while !deployment.state.borrow().contacts.iter().any(is_probe) {
                    sleep(secs(1)).await;
                }
            };
            timeout(SPARE_SEARCH, probed).await.expect("a probe");
        }
    });
}

#[test]
fn a_holder_without_a_spare_gets_past_a_member_that_stalls_and_then_freezes() {
    const UNLUCKY_DIALS: usize = 3;
    for seed in (seed()..).take(20) {
        with_seed(seed, async {
            let deployment = network::deploy(Topology::OneAddress, Login::Certificate, WAN);
            deployment.change(|state| state.listed = vec![0]);
            let guard = deployment
                .client()
                .lock("x")
                .lock()
                .await
                .expect("it is free");
            let stall_for = async |dials| {
                deployment.change(|state| (state.dials, state.health[0]) = (0, Health::Silent));
                while guard.held() && deployment.state.borrow().dials < dials {
                    sleep(Duration::from_millis(10)).await;
                }
            };
            sleep(millis(30_000)).await;
            stall_for(1).await;
            deployment.set_health(0, Health::Up);
            sleep(secs(1)).await;

            stall_for(UNLUCKY_DIALS).await;
            deployment.change(|state| state.listed = vec![1]);
            sleep(secs(10)).await;
            assert!(guard.held(), "seed {seed}");
        });
    }
}

#[test]
fn a_hundred_holders_behind_one_address_outlast_a_silent_member() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::OneAddress, Login::Certificate, WAN);
        let lock = async |number| {
            let lock = deployment.client().lock(format!("locks/{number}"));
            lock.lock().await.expect("it is free")
        };
        let _guards = join_all((0..100).map(lock)).await;

        for member in 0..if is_long() { SITE_SIZE } else { 1 } {
            until_spares(&deployment).await;
            deployment.set_health(member, Health::Silent);
            sleep(secs(12)).await;
            deployment.set_health(member, Health::Up);
            assert_eq!(deployment.lost_sessions(), 0);
        }
    });
}

#[test]
fn a_silent_leader_behind_a_random_grpc_proxy_costs_at_most_one_session_in_a_hundred() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::GrpcProxy, Login::Password, WAN);
        let start = async |_| {
            sleep(millis(3000)).await;
            let client = deployment.client();
            let session = client.session(secs(10)).await;
            (client, session.expect("it is healthy"))
        };
        let sessions = join_all((0..300).map(start)).await;
        Event::LostLeader(Health::Silent).happen(&deployment).await;

        let lost = sessions.iter().filter(|(_, it)| it.remaining().is_zero());
        let picks = Vec::from_iter(lost.map(|(client, _)| deployment.silent_picks(client)));
        println!("sessions were lost after {picks:?} picks of the silent member");
        assert!(picks.iter().all(|it| *it >= BAD_LUCK));
        // Five such picks in a row have a chance of 3^-5, which is 1.2 of these clients.
        assert!(picks.len() <= 3);
    });
}

#[test]
fn resolvers_leave_streams_for_keepalives_and_calls() {
    for (max_streams, resolvers, connections) in [(100, 120, 2), (4, 10, 4), (1, 3, 6)] {
        in_virtual_time(async {
            let deployment = network::deploy(Topology::GrpcProxy, Login::None, WAN);
            deployment.change(|state| state.max_streams = max_streams);
            let client = deployment.client();
            let resolvers = join_all((0..resolvers).map(|_| client.resolve("api"))).await;
            let guard = client.lock("x").lock().await.expect("it is free");
            // Before the search for a spare.
            sleep(Duration::from_millis(1500)).await;
            assert_eq!(deployment.state.borrow().dials, connections);
            sleep(secs(10)).await;

            Event::ProxyRestart.happen(&deployment).await;
            sleep(secs(11)).await;
            assert!(guard.held());
            client
                .put("api/a:1", r#"{"Addr":"a:1"}"#)
                .await
                .expect("a stream is left");
            sleep(secs(1)).await;
            for resolver in resolvers {
                let endpoints = resolver.and_then(|it| it.endpoints());
                assert_eq!(endpoints.expect("it works").len(), 1);
            }
        });
    }
}

#[test]
fn a_late_renewal_counts_when_no_new_connection_can_be_made() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::OneAddress, Login::None, WAN);
        let lock = deployment.client().lock("x");
        let guard = lock.lock().await.expect("it is free");
        deployment.change(|state| state.accepts_connections = false);
        // The first renewal is due after about 3 s, and late after 5 s.
        for (health, time) in [(Health::Silent, secs(2)), (Health::Up, secs(30))] {
            sleep(secs(2)).await;
            (0..3).for_each(|member| deployment.set_health(member, health));
            sleep(time).await;
        }
        // The search for a spare accounts for at most six.
        assert!(deployment.state.borrow().dials > 7, "no renewal was late");
        assert!(guard.held());
    });
}

#[test]
fn a_proxy_that_renews_leases_on_its_own_schedule_makes_no_calm_lock_suspect() {
    for (ttl, seed) in [10, 15, 30].repeat(3).into_iter().zip(seed()..) {
        with_seed(seed, async {
            let deployment = network::deploy(Topology::GrpcProxy, Login::None, Duration::ZERO);
            deployment.change(|state| state.is_etcd_proxy = true);
            let client = deployment.client();
            let session = client.session(secs(ttl)).await.expect("it is healthy");
            // Its probes make some renewals leave early.
            let _cache = client
                .cache(KeyRange::prefix("api/"))
                .await
                .expect("it is healthy");
            let changed = timeout(secs(300), session.changed(SessionState::Active)).await;
            assert!(
                changed.is_err(),
                "{changed:?} with a TTL of {ttl} s and seed {seed}"
            );
        });
    }
}

#[test]
fn a_holder_that_has_turned_the_spare_off_has_one_connection_before_and_after_a_fault() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::MemberList, Login::Certificate, WAN);
        let client = deployment.client_with(|it| it.spare_connection(false));
        let guard = client.lock("x").lock().await.expect("it is free");
        sleep(SETTLE).await;
        assert_eq!(deployment.state.borrow().dials, 1);

        Event::QuorumLoss.happen(&deployment).await;
        sleep(SETTLE).await;
        let open: usize = (0..SITE_SIZE)
            .map(|it| deployment.connections(Some(it)).len())
            .sum();
        assert!(open == 1 && guard.held(), "{open} connections");
    });
}

#[test]
fn calls_use_whichever_open_connection_recovers_when_no_new_one_can_be_made() {
    for (case, seed) in (0..8).cycle().take(32).zip(seed()..) {
        let (hangs, recovering) = ([case & 1 != 0, case & 2 != 0], case / 4);
        with_seed(seed, async {
            let routes = vec![Route::Member(0), Route::Member(1)];
            let deployment = network::deploy_routes(routes, Login::None, WAN);
            let client = deployment.client();
            let _session = client.session(secs(60)).await.expect("it is healthy");
            sleep(secs(5)).await;

            deployment.change(|state| state.accepts_connections = false);
            for (member, hangs) in hangs.into_iter().enumerate() {
                match hangs {
                    true => deployment.set_health(member, Health::Silent),
                    false => deployment.change(|state| state.cut_off.push(member)),
                }
            }
            let hasty = client.with_deadline(secs(1));
            for _ in 0..3 {
                hasty.put("k", "").await.expect_err("neither member serves");
            }

            deployment.set_health(recovering, Health::Up);
            deployment.change(|state| state.cut_off.retain(|it| *it != recovering));
            let put = client.with_deadline(secs(4)).put("k", "").await;
            assert!(put.is_ok(), "{hangs:?}, {recovering}: {put:?}");
        });
    }
}

#[test]
fn the_search_for_a_spare_costs_a_single_member_one_handshake() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::OneAddress, Login::Certificate, WAN);
        deployment.change(|state| (state.listed, state.site_size) = (vec![0], 1));
        let _guard = deployment
            .client()
            .lock("x")
            .lock()
            .await
            .expect("it is free");
        sleep(SPARE_SEARCH).await;
        assert_eq!(deployment.state.borrow().handshakes, 2);
    });
}

#[test]
fn a_holder_reaches_a_promoted_site_at_once_and_keeps_no_spare_at_the_demoted_one() {
    for seed in (seed()..).take(10) {
        with_seed(seed, async {
            let deployment = network::deploy(Topology::TwoSites, Login::Certificate, WAN);
            let client = deployment.client();
            let _guard = client.lock("x").lock().await.expect("it is free");
            until_spares(&deployment).await;

            deployment.change(|state| state.primary_site = Some(1));
            let put = client.with_deadline(secs(2)).put("k", "").await;
            assert!(put.is_ok(), "seed {seed}: {put:?}");

            sleep(2 * SETTLE).await;
            let demoted = (0..SITE_SIZE).flat_map(|it| deployment.connections(Some(it)));
            assert_eq!(demoted.count(), 0, "seed {seed}: a standby is no spare");
        });
    }
}

#[test]
fn an_expiring_lease_is_not_renewed_ever_faster() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::GrpcProxy, Login::None, Duration::ZERO);
        let client = deployment.client();
        let session = client.session(secs(10)).await.expect("it is healthy");
        deployment.change(|state| state.health.fill(Health::Silent));
        session.lost().await;
        let renewals = deployment.silent_picks(&client);
        assert!(renewals <= 20, "{renewals} renewals");
    });
}

#[test]
fn logins_that_a_proxy_gives_to_a_silent_member_cost_no_lock() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::GrpcProxy, Login::Password, WAN);
        deployment.change(|state| state.listed = vec![1]);
        let lock = deployment.client().lock("x");
        let guard = lock.lock().await.expect("it is free");
        sleep(secs(1)).await;
        deployment.set_health(1, Health::Silent);
        // A token expires on the members that do not see it.
        deployment.change(|state| (state.listed, state.tokens[0]) = (vec![0], vec![1]));
        deployment.change(|state| state.lost_logins = 3);
        sleep(secs(11)).await;
        assert_eq!(deployment.state.borrow().lost_logins, 0);
        assert!(guard.held());
    });
}

#[test]
fn without_a_leader_dials_back_off_and_serializable_reads_do_not_wait() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::MemberList, Login::None, Duration::ZERO);
        let client = deployment.client();
        let _application = Application::start(client.clone(), 0)
            .await
            .expect("it is healthy");
        deployment.change(|state| state.leader = None);
        for _ in 0..60 {
            sleep(secs(1)).await;
            let read = Range {
                serializable: true,
                ..Range::new(KeyRange::key("k"))
            };
            let hasty = client.with_deadline(Duration::from_millis(200));
            hasty.range(read).await.expect("it needs no leader");
        }
        let dials = deployment.state.borrow().dials;
        // The pauses double from a second or two to 16 s.
        assert!(dials <= 3 + 7, "{dials} dials in a minute");
    });
}
