//! Fixed schedules for the faults of sessions, which the random runs reach only now and then.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::cluster::{Cluster, Cut, Faults};
use super::{in_virtual_time, secs, without_faults};
use crate::{Endpoint, Kind, Loss, Txn};

#[test]
fn a_dead_connection_costs_no_lock() {
    for (tenths, has_moved) in (0..36).step_by(3).flat_map(|it| [(it, false), (it, true)]) {
        in_virtual_time(async {
            let (cluster, client) = (Cluster::start(Faults::Mild), Cluster::client(0));
            let guard = client.lock("x").lock().await.expect("it is free");
            cluster.pass(secs(1)).await;
            if has_moved {
                // After a lost response, calls move to a new connection, and the renewals stay on
                // the old one.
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
fn a_renewed_lease_is_valid_from_when_the_renewal_was_sent() {
    // A TTL of 6 s, less the margin of a tenth.
    let validity = Duration::from_millis(5400);
    for delay in [50, 700, 1400].map(Duration::from_millis) {
        without_faults(async |cluster| {
            let host = &cluster.shared.hosts[0];
            *host.renewal_delay.lock() = delay;
            let client = Cluster::client(0);
            let session = client.session(secs(6)).await.expect("it is granted");
            let began = Instant::now();
            while began.elapsed() < secs(20) {
                sleep(Duration::from_millis(20)).await;
                let renewed = host.renewed.lock().unwrap_or(began);
                let remaining = session.remaining();
                assert!(!remaining.is_zero(), "lost with a delay of {delay:?}");
                let counted = renewed.elapsed() + remaining;
                assert!(counted <= validity, "{counted:?} with a delay of {delay:?}");
            }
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

#[test]
fn a_shared_session_ends_only_when_nothing_uses_it() {
    without_faults(async |cluster| {
        let client = Cluster::client(0);
        let lock = async |ttl| {
            let lock = client.lock(format!("lock{ttl}")).with_ttl(secs(ttl));
            lock.lock().await.expect("it is free")
        };
        let once = async || {
            let once = client.namespace("tenant/").once(Txn::when([]));
            once.run().await.expect("it is healthy");
        };
        let held = lock(10).await;
        let (frequent, unused) = (lock(11).await.lease(), lock(12).await.lease());
        once().await;

        for _ in 0..4 {
            sleep(secs(30)).await;
            assert_eq!(lock(11).await.lease(), frequent);
        }
        sleep(secs(1)).await;
        assert_eq!(Vec::from_iter(cluster.store().keys.keys()), [held.key()]);
        assert!(cluster.shared.write(|store| store.renew(unused)).ttl <= 0);

        once().await;
        assert!(held.held() && lock(12).await.held());
        assert_eq!(client.connection_status().lost_sessions, 0);
    });
}

#[test]
fn a_closed_client_renews_no_lease() {
    without_faults(async |_| {
        let (client, other) = (Cluster::client(0), Cluster::client(1));
        let guard = client.lock("lock").lock().await.expect("it is free");
        sleep(secs(5)).await;
        client.close();
        assert_eq!(guard.lost().await, Loss::Expired);
        assert!(other.lock("lock").lock_within(secs(2)).await.is_ok());
    });
}

#[test]
fn a_shutdown_ends_all_tasks_even_during_an_outage() {
    for is_down in [false, true] {
        without_faults(async |cluster| {
            let client = Cluster::client(0);
            let _guard = client.lock("lock").lock().await.expect("it is free");
            let _resolver = client.resolve("api").await.expect("a resolver");
            let registration = client.register("api", Endpoint::new("a:1")).await;
            let _registration = registration.expect("it is registered");
            sleep(secs(1)).await;
            if is_down {
                cluster.cut(0, Cut::Break, secs(300));
            }
            let (stopped, refused) = futures::join!(client.shutdown(), client.get("key"));
            assert_eq!(stopped.is_err(), is_down);
            assert_eq!(refused.expect_err("it is new").kind, Kind::Closed);
            sleep(secs(5)).await;
            let metrics = tokio::runtime::Handle::current().metrics();
            assert_eq!(metrics.num_alive_tasks(), 0);
        });
    }
}
