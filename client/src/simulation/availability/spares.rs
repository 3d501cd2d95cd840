//! Checks that a holder finds its spare connection cheaply, and survives a fault with or beyond it.

use std::time::Duration;

use keystead_harness::seed;
use tokio::time::{sleep, timeout};

use super::deployment::{Contact, ContactKind, Health, Login, Route, SPARE_SEARCH, Topology};
use super::events::Event;
use super::{SITE_SIZE, WAN, network};
use crate::SessionState;
use crate::simulation::{SETTLE, in_virtual_time, millis, secs, with_seed};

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
            deployment.until_spares().await;

            deployment.change(|state| state.primary_site = Some(1));
            let put = client.with_deadline(secs(2)).put("k", "").await;
            assert!(put.is_ok(), "seed {seed}: {put:?}");

            sleep(2 * SETTLE).await;
            let demoted = (0..SITE_SIZE).flat_map(|it| deployment.connections(Some(it)));
            assert_eq!(demoted.count(), 0, "seed {seed}: a standby is no spare");
        });
    }
}
