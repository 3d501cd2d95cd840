//! Fixed schedules for the faults of sessions, which the random runs reach only now and then.

use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

use super::cluster::{Cluster, Cut, Faults};
use super::{in_virtual_time, secs};

#[test]
fn a_dead_connection_costs_no_lock() {
    for (tenths, has_moved) in (0..36).step_by(3).flat_map(|it| [(it, false), (it, true)]) {
        in_virtual_time(async {
            let (cluster, client) = (Cluster::start(Faults::Mild), Cluster::client(0));
            let guard = client.lock("x").lock().await.expect("it is free");
            cluster.pass(secs(1)).await;
            if has_moved {
                // After a lost response, calls move to a new connection, and the renewals stay on the old one.
                *cluster.shared.loses_responses.lock() = true;
                while client.put("k", "").await.is_ok() {}
                *cluster.shared.loses_responses.lock() = false;
                client.get("k").await.expect("it responds");
            }
            cluster.pass(Duration::from_millis(100 * tenths)).await;
            cluster.cut(0, Cut::Silence, Duration::ZERO);
            cluster.pass(secs(12)).await;
            assert!(guard.held(), "after {tenths}, moved: {has_moved}");
        });
    }
}

#[test]
fn after_an_outage_a_lost_key_is_removed_at_once_and_a_waiter_gets_the_lock() {
    in_virtual_time(async {
        let cluster = Cluster::start(Faults::Severe);
        let [first, second] = [0, 1].map(|host| Cluster::client(host).election("x"));
        let leadership = first.campaign("first").await.expect("it is free");
        let mut waiting = pin!(second.campaign("second"));
        let outage = async {
            cluster.pass(secs(1)).await;
            let resign = async move {
                leadership.lost().await;
            };
            tokio::join!(cluster.outage(secs(60)), resign);
        };
        tokio::select! {
            ended = &mut waiting => panic!("the wait has ended: {:?}", ended.err()),
            () = outage => {}
        }
        // Without `Cluster::pass` no lease expires, so the clients must remove their keys.
        let elected = timeout(secs(7), waiting).await.expect("old keys block it");
        assert!(elected.expect("it has queued again").held());
    });
}
