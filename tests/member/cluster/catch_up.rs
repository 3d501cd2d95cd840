//! A member that needs a snapshot while the others keep writing.

use std::time::Duration;

use keystead_tests::{Cluster, Kind, Link, Server, TINY_LIMITS, Unary, eventually};
use tokio::time::sleep;

use super::put;

/// A quarter of the log that `TINY_LIMITS` retain.
const VALUE_BYTES: usize = 16 << 10;
/// A transfer takes several round trips, and so outlasts the retained log many times.
const DELAY: Duration = Duration::from_millis(150);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_catches_up_although_its_snapshot_outlasts_the_retained_log() {
    let cluster = Cluster::start(Kind::Keystead, 3, &TINY_LIMITS).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let behind = (leader + 1) % 3;
    cluster.member(behind).kill();
    cluster.network().isolate(behind, Link::Slow(DELAY));

    let (channel, value) = (cluster.channel(leader), "v".repeat(VALUE_BYTES));
    let write = async || put("load", &value).send(channel.clone()).await.ok();
    eventually("an attempt to send a snapshot", async || {
        write().await;
        let mut logs = cluster.members().iter().map(Server::log);
        logs.find(|log| log.contains("the snapshot transfer failed"))
    })
    .await;
    cluster.member(behind).launch();
    let load = async {
        loop {
            write().await;
            sleep(Duration::from_millis(20)).await;
        }
    };
    // A member responds to a write only if it applies that entry from the log.
    let caught_up = eventually("a write through the member that was behind", async || {
        put("key", "value").send(cluster.channel(behind)).await.ok()
    });
    tokio::select! {
        _ = caught_up => {}
        () = load => {}
    }
}
