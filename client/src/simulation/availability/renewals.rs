//! Checks that late renewals, and the logins that they wait for, are repeated often enough to keep a
//! lock, and no more often.

use std::time::Duration;

use keystead_harness::seed;
use tokio::time::{sleep, timeout};

use super::deployment::{Health, Login, Topology};
use super::{WAN, network};
use crate::simulation::{in_virtual_time, millis, secs, with_seed};
use crate::{KeyRange, SessionState};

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
