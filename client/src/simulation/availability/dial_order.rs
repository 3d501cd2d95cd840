//! Checks that holders spend the time of a failover on the addresses that are likely to serve them.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::sleep;

use super::deployment::{Deployment, Health, Login, Route, Topology};
use super::{WAN, network};
use crate::Session;
use crate::simulation::{in_virtual_time, millis, secs};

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
    in_virtual_time(async {
        let round_trip = Duration::from_millis(400);
        let deployment = network::deploy(Topology::TwoSites, Login::Certificate, round_trip);
        let _holders = start_holders(&deployment, true).await;
        deployment.until_spares().await;

        deployment.change(|state| state.handshakes = 0);
        // The link is back before the clients learn of the reset.
        for is_down in [true, false] {
            deployment.change(|state| state.is_link_down = is_down);
            sleep(round_trip / 4).await;
        }
        sleep(secs(15)).await;
        println!(
            "XX {} {}",
            deployment.lost_sessions(),
            deployment.state.borrow().handshakes
        );
        assert_eq!(deployment.lost_sessions(), 0);
    });
}

#[test]
fn several_names_of_one_member_cost_no_lock_when_it_freezes() {
    in_virtual_time(async {
        let deployment = network::deploy_routes(vec![Route::Name; 3], Login::Certificate, WAN);
        deployment.change(|state| state.listed = vec![1, 2]);
        let _holders = start_holders(&deployment, false).await;

        deployment.set_health(1, Health::Silent);
        sleep(secs(15)).await;
        assert_eq!(deployment.lost_sessions(), 0);
    });
}
