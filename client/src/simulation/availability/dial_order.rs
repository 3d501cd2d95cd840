//! Checks that a client reaches a serving member in time, although some of its endpoints lead to a
//! standby or to the member that has failed.

use std::time::Duration;

use futures::future::join_all;
use keystead_harness::seed;
use tokio::time::{sleep, timeout};

use super::deployment::{Deployment, Health, Login, Route, Topology};
use super::{SITE_SIZE, WAN, network};
use crate::Session;
use crate::simulation::{in_virtual_time, millis, secs, with_seed};

const HOLDERS: usize = 40;

/// Starts holders whose renewals are not in step.
async fn start_holders(deployment: &Deployment, keeps_spare: bool) -> Vec<Session> {
    let hold = async |_| {
        sleep(millis(3000)).await;
        let client = deployment.client_with(|it| it.spare_connection(keeps_spare));
        let client = client.with_deadline(secs(60));
        client.session(secs(10)).await.expect("it is healthy")
    };
    join_all((0..HOLDERS).map(hold)).await
}

#[test]
fn distant_holders_with_a_standby_keep_their_locks_when_their_link_breaks() {
    // The milliseconds of a round trip, and of the outage.
    let cases = [(400, 1), (300, 2000)];
    for ((round_trip, outage), seed) in cases.repeat(4).into_iter().zip(seed()..) {
        with_seed(seed, async {
            let round_trip = Duration::from_millis(round_trip);
            let deployment = network::deploy(Topology::TwoSites, Login::Certificate, round_trip);
            let _holders = start_holders(&deployment, true).await;
            deployment.until_spares().await;

            deployment.change(|state| state.is_link_down = true);
            sleep(Duration::from_millis(outage)).await;
            deployment.change(|state| state.is_link_down = false);
            sleep(secs(15)).await;
            assert_eq!(deployment.lost_sessions(), 0, "{outage} ms, seed {seed}");
        });
    }
}

#[test]
fn a_holder_whose_link_has_broken_visits_the_standby_at_most_once() {
    for seed in (seed()..).take(40) {
        with_seed(seed, async {
            let deployment = network::deploy(Topology::TwoSites, Login::Certificate, WAN);
            let _session = deployment
                .client()
                .session(secs(10))
                .await
                .expect("it is healthy");
            deployment.until_spares().await;

            // The link is back before the first dial.
            deployment.change(|state| state.lookup_time = Some(Duration::from_millis(10)));
            deployment.change(|state| (state.is_link_down, state.handshakes) = (true, 0));
            sleep(Duration::from_millis(1)).await;
            deployment.change(|state| state.is_link_down = false);
            sleep(secs(5)).await;
            assert!(deployment.state.borrow().handshakes <= 2, "seed {seed}");
        });
    }
}

#[test]
fn holders_behind_one_address_keep_their_locks_through_a_slow_switchover() {
    in_virtual_time(async {
        let deployment = network::deploy(Topology::OneAddress, Login::Certificate, WAN);
        let _holders = start_holders(&deployment, true).await;
        deployment.until_spares().await;

        deployment.change(|state| state.primary_site = None);
        sleep(secs(4)).await;
        deployment.change(|state| (state.primary_site, state.listed) = (Some(1), vec![3, 4, 5]));
        sleep(secs(15)).await;
        assert_eq!(deployment.lost_sessions(), 0);
    });
}

#[test]
fn after_a_long_outage_calls_resume_at_once_at_the_primary_or_its_promoted_standby() {
    for (site, seed) in [0, 1].repeat(40).into_iter().zip(seed()..) {
        with_seed(seed, async {
            let deployment = network::deploy(Topology::TwoSites, Login::Certificate, WAN);
            let client = deployment.client().with_deadline(secs(600));
            client.put("k", "").await.expect("it is healthy");
            deployment.change(|state| state.leader = None);
            let put = tokio::spawn(async move { client.put("k", "").await });
            sleep(secs(60) + millis(60_000)).await;

            deployment.change(|state| state.primary_site = Some(site));
            deployment.elect(site * SITE_SIZE);
            // A call is repeated every two seconds, on each of three connections in turn.
            let put = timeout(secs(7), put).await;
            assert!(matches!(put, Ok(Ok(Ok(_)))), "{put:?} with seed {seed}");
        });
    }
}

#[test]
fn several_names_of_one_member_cost_no_lock_when_it_freezes() {
    for seed in (seed()..).take(5) {
        with_seed(seed, async {
            let deployment = network::deploy_routes(vec![Route::Name; 3], Login::Certificate, WAN);
            deployment.change(|state| state.listed = vec![1, 2]);
            let _holders = start_holders(&deployment, false).await;
            sleep(secs(5)).await;

            deployment.set_health(1, Health::Silent);
            sleep(secs(15)).await;
            assert_eq!(deployment.lost_sessions(), 0, "seed {seed}");
        });
    }
}
