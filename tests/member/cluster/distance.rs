//! Members with long round trips between them. The simulation sweeps them up to 1.5 election
//! timeouts.

use std::time::Duration;

use keystead_tests::{Cluster, Kind, Link, Unary, eventually};
use tokio::time::sleep;

use super::put;

/// With the default timers, the last confirmation of a majority is no longer valid for the leader
/// after this time.
const IDLE: Duration = Duration::from_millis(800);
/// Long enough for the members to measure a distance, and for a distant leader to hand over.
const PINGS: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_700_ms_apart_accept_writes_after_an_idle_time() {
    accept_writes_after_an_idle_time(700, &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_300_ms_apart_with_slower_timers_accept_writes_after_an_idle_time() {
    let timers = ["--heartbeat-interval=300", "--election-timeout=3000"];
    accept_writes_after_an_idle_time(300, &timers).await;
}

async fn accept_writes_after_an_idle_time(round_trip_ms: u64, timers: &[&str]) {
    let cluster = Cluster::prepare(Kind::Keystead, 3, timers).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let link = Link::Slow(Duration::from_millis(round_trip_ms / 2));
    for (from, to) in [(0, 1), (0, 2), (1, 2)] {
        cluster.network().set_between(from, to, link);
    }
    for member in 0..3 {
        cluster.member(member).launch();
    }
    cluster.ready().await;
    eventually("three writes in a row", async || {
        for key in 0..3 {
            // Without writes, only heartbeats confirm to the leader that it still has a majority.
            sleep(IDLE).await;
            let written = put(&format!("key-{key}"), "value");
            written.send(cluster.channel(key)).await.ok()?;
        }
        Some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_far_member_leads_only_by_the_choice_of_an_operator() {
    // A busy machine may cause an election. Each attempt needs a new cluster, because a member that
    // has handed over waits longer before it does so again.
    let (mut cluster, near, far) = eventually("the chosen member stays the leader", async || {
        let (cluster, near, far) = with_a_far_member().await;
        cluster.move_leader(far).await;
        sleep(PINGS).await;
        (cluster.leader().await == far).then_some((cluster, near, far))
    })
    .await;

    cluster.move_leader(near).await;
    cluster.member(near).kill();
    cluster.leader().await;
    cluster.member(near).restart().await;
    eventually("a leader at the main site", async || {
        (cluster.leader().await != far).then_some(())
    })
    .await;
}

/// Returns a cluster that has measured its distances, its leader, and its far member.
async fn with_a_far_member() -> (Cluster, usize, usize) {
    let cluster = Cluster::start(Kind::Keystead, 3, &[]).await;
    let cluster = cluster.expect("only etcd may be missing");
    // Among equals, the highest id becomes the successor.
    let mut members = Vec::new();
    for member in 0..3 {
        let header = cluster.status(member).await.expect("a status").header;
        members.push((header.expect("a header").member_id, member));
    }
    members.sort();
    let (near, far) = (members[0].1, members[2].1);
    cluster
        .network()
        .isolate(far, Link::Slow(Duration::from_millis(150)));
    // Only a distance that has lasted since the election counts at this ratio.
    cluster
        .network()
        .set_between(near, members[1].1, Link::Slow(Duration::from_millis(3)));
    cluster.move_leader(near).await;
    sleep(PINGS).await;
    (cluster, near, far)
}
