//! Checks that a client changes its member without any interruption when it is asked to, and that
//! clients spread out again afterwards.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::application::Application;
use super::deployment::{Deployment, Health, Login, Route, Topology};
use super::events::{Event, drain};
use super::{SITE_SIZE, WAN, network};
use crate::simulation::{in_virtual_time, secs};
use crate::{Client, KeyRange, Notice, Watch};

/// The number of clients that use each member of the first site.
fn spread(deployment: &Deployment) -> [usize; SITE_SIZE] {
    let in_use = &deployment.state.borrow().in_use;
    std::array::from_fn(|member| in_use.values().filter(|it| **it == member).count())
}

/// The member of the only client.
fn member_in_use(deployment: &Deployment) -> Option<usize> {
    spread(deployment).iter().position(|it| *it > 0)
}

fn dials(deployment: &Deployment) -> usize {
    deployment.state.borrow().dials
}

/// Fails if an application can notice `event`, during which a key changes after each `interval`.
/// Returns the dials during the event. A client with a session begins with a spare.
async fn unnoticed(
    deployment: &Deployment,
    has_session: bool,
    interval: Duration,
    event: impl Future<Output = ()>,
) -> usize {
    let (client, mut application) = (deployment.client(), None);
    if has_session {
        application = Some(
            Application::start(client.clone(), 0)
                .await
                .expect("it is healthy"),
        );
        deployment.until_spares().await;
    }
    let event = async {
        sleep(secs(2)).await;
        let before = dials(deployment);
        event.await;
        sleep(secs(11)).await;
        dials(deployment) - before
    };
    let dials = tokio::select! {
        dials = event => dials,
        () = observe(deployment, &client, interval) => unreachable!(),
    };
    assert!(application.is_none_or(|it| it.guard.held() && it.leadership.held()));
    dials
}

async fn observe(deployment: &Deployment, client: &Client, interval: Duration) {
    let watcher = client
        .watch(Watch::new(KeyRange::key("k")))
        .await
        .expect("it is healthy");
    loop {
        deployment.shared.write(|store| store.set("k", ""));
        let notice = timeout(secs(2), watcher.next()).await;
        assert!(
            matches!(&notice, Ok(Ok(Some(Notice::Events { events, .. }))) if events.len() == 1),
            "{notice:?}"
        );
        sleep(interval).await;
        assert!(client.connection_status().connected && watcher.lag().connected);
    }
}

#[test]
fn a_drain_costs_one_dial_however_slow_or_none_with_a_spare_and_interrupts_nothing() {
    for topology in [
        Topology::MemberList,
        Topology::ChangingName,
        Topology::OneAddress,
    ] {
        for (has_session, delay) in [(false, secs(0)), (false, secs(9)), (true, secs(9))] {
            in_virtual_time(async {
                let deployment = network::deploy(topology, Login::Password, WAN);
                let event = async {
                    let member = member_in_use(&deployment).expect("it is connected");
                    deployment.change(|state| {
                        state.handshake_delay = delay;
                        state.listed.retain(|it| *it != member);
                        state.tokens.fill(vec![member]);
                    });
                    let drained = timeout(delay + secs(2), drain(&deployment, Some(member)));
                    drained.await.expect("the client closes its connection");
                    deployment.set_health(member, Health::Down);
                };
                let dials = unnoticed(&deployment, has_session, WAN, event).await;
                assert_eq!(dials, usize::from(!has_session), "{topology:?}");
            });
        }
    }
}

#[test]
fn a_move_gets_past_a_silent_member_and_returns_if_no_other_works() {
    let healths = [Health::Silent, Health::Down];
    for (health, has_session) in healths.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        in_virtual_time(async {
            let deployment = network::deploy(Topology::MemberList, Login::Certificate, WAN);
            let event = async {
                let member = member_in_use(&deployment).expect("it is connected");
                deployment.set_health((member + 1) % SITE_SIZE, health);
                deployment.set_health((member + 2) % SITE_SIZE, Health::Down);
                let old = deployment.connections(Some(member)).remove(0);
                old.upgrade().expect("it is open").notify_one();
                sleep(secs(16)).await;
                assert_eq!(old.strong_count(), 0);
            };
            let dials = unnoticed(&deployment, has_session, secs(1), event).await;
            // A session goes on to look for its next spare.
            assert!(dials == 3 || has_session, "{dials}");
        });
    }
}

#[test]
fn a_server_that_refuses_connections_after_its_goaway_renews_leases_until_it_restarts() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::MemberList, Login::None, WAN);
        let client = deployment.client_with(|it| it.spare_connection(false));
        let guard = client.lock("x").lock().await.expect("it is free");
        sleep(secs(2)).await;
        let member = member_in_use(&deployment).expect("it is connected");
        deployment.change(|state| state.accepts_connections = false);
        let drained = timeout(secs(20), drain(&deployment, Some(member)));
        drained.await.expect_err("the client has nowhere to go");

        deployment.set_health(member, Health::Down);
        deployment.change(|state| state.accepts_connections = true);
        sleep(Duration::from_millis(500)).await;
        assert!(guard.held() && member_in_use(&deployment) != Some(member));
    });
}

/// Proxies send GOAWAY that often under load.
#[test]
fn frequent_goaways_do_not_each_stall_the_calls_at_an_unreachable_endpoint() {
    in_virtual_time(async {
        let routes = vec![Route::Member(0), Route::Member(1)];
        let deployment = network::deploy_routes(routes, Login::None, Duration::ZERO);
        deployment.change(|state| state.unreachable = vec![1]);
        let (client, mut stalls) = (deployment.client(), 0);
        for _ in 0..20 {
            let began = Instant::now();
            client.put("k", "").await.expect("a member serves");
            stalls += usize::from(began.elapsed() > Duration::from_millis(200));
            sleep(secs(2)).await;
            drain(&deployment, Some(0)).await;
        }
        assert!(stalls <= 1, "{stalls} calls have stalled");
    });
}

#[test]
fn frequent_goaways_do_not_prevent_a_spare_for_ever() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::MemberList, Login::None, Duration::ZERO);
        let _guard = deployment
            .client()
            .lock("x")
            .lock()
            .await
            .expect("it is free");
        let mut spares = 0;
        for _ in 0..40 {
            sleep(secs(10)).await;
            let open = (0..SITE_SIZE).flat_map(|it| deployment.connections(Some(it)));
            spares += usize::from(open.count() == 2);
            drain(&deployment, member_in_use(&deployment)).await;
        }
        assert!(spares > 1, "it has had only its first spare");
    });
}

/// Covers a displaced client's eight attempts to return, which are up to five minutes apart.
const REBALANCING: Duration = Duration::from_secs(41 * 60);

#[test]
fn clients_spread_out_again_after_a_rolling_restart() {
    const CLIENTS: usize = 30;
    for (topology, tolerance) in [
        (Topology::MemberList, 0),
        (Topology::ChangingName, 0),
        (Topology::OneAddress, CLIENTS / 5),
    ] {
        in_virtual_time(async {
            let deployment = network::deploy(topology, Login::Password, Duration::ZERO);
            let clients = Vec::from_iter((0..CLIENTS).map(|_| deployment.client()));
            let locks = clients.iter().enumerate().map(async |(number, client)| {
                client
                    .lock(format!("locks/{number}"))
                    .lock()
                    .await
                    .expect("it is free")
            });
            let guards = join_all(locks).await;
            sleep(secs(2)).await;
            let before = spread(&deployment);

            Event::RollingRestart.happen(&deployment).await;
            let restarted = spread(&deployment);
            assert!(restarted[2] < before[2] && guards.iter().all(|it| it.held()));

            // Their renewals would take most of the test's time.
            drop(guards);
            sleep(REBALANCING).await;
            for client in &clients {
                client.get("k").await.expect("it is healthy");
            }
            let after = spread(&deployment);
            println!("{topology:?}: {before:?}, then {restarted:?}, then {after:?}");
            assert!((0..SITE_SIZE).all(|it| before[it].abs_diff(after[it]) <= tolerance));
        });
    }
}

#[test]
fn the_return_to_the_first_member_interrupts_nothing() {
    for has_session in [false, true] {
        in_virtual_time(async {
            let deployment = network::deploy(Topology::MemberList, Login::Password, WAN);
            let event = async {
                let before = spread(&deployment);
                drain(&deployment, member_in_use(&deployment)).await;
                deployment.change(|state| state.tokens.fill(Vec::new()));
                sleep(secs(310)).await;
                assert_eq!(spread(&deployment), before);
            };
            // With a session, the first move uses the spare, and each is followed by a new one.
            let dials = unnoticed(&deployment, has_session, secs(1), event).await;
            assert!(dials == 2 || has_session && dials <= 3, "{dials}");
        });
    }
}

#[test]
fn a_client_stays_if_its_first_member_does_not_serve_or_is_its_only_one() {
    for (health, next, attempts) in [
        (Health::Down, 1, 8),
        (Health::Silent, 1, 8),
        (Health::Up, SITE_SIZE, 8),
        (Health::Up, 0, 0),
    ] {
        in_virtual_time(async {
            let deployment = network::deploy(Topology::OneAddress, Login::None, WAN);
            let client = deployment.client();
            for member in [0, next] {
                drain(&deployment, Some(0)).await;
                deployment.change(|state| {
                    (state.listed, state.primary_site) = (vec![member], Some(member / SITE_SIZE))
                });
                client.put("k", "").await.expect("it is healthy");
                sleep(secs(2)).await;
            }

            deployment.change(|state| (state.listed, state.health[0]) = (vec![0], health));
            sleep(2 * REBALANCING).await;
            client.put("k", "").await.expect("it has not moved");
            assert_eq!(dials(&deployment), 2 + attempts, "{health:?}, {next}");
        });
    }
}
