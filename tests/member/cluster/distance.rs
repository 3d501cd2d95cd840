//! Members with long round trips between them. The simulation sweeps them up to 1.5 election
//! timeouts.

use std::time::Duration;

use keystead_tests::{Cluster, Kind, Link, Unary, eventually};
use tokio::time::sleep;

use super::put;

/// With the default timers, the last confirmation of a majority is no longer valid for the leader
/// after this time.
const IDLE: Duration = Duration::from_millis(800);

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
