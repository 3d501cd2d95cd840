//! The errors of writes that time out.

use std::time::Duration;

use futures::future::join_all;
use keystead_tests::{Cluster, Kind, Link, kinds};
use tokio::time::{Instant, sleep};
use tonic::{Code, Status};

use super::{TIMING, eventually, put, put_eventually};

/// Long enough for the follower to send the write to the leader.
const SEND_TIME: Duration = Duration::from_millis(500);
/// Long enough for both members to notice the broken connection, but too short for an election.
const BREAK_TIME: Duration = Duration::from_millis(150);
/// The number of attempts: on a busy machine, the cluster may elect another leader while the links
/// are cut.
const TRIES: usize = 5;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_lost_with_a_connection_between_members_times_out_with_that_reason() {
    // Both run at the same time, because each write takes the full timeout of a member.
    join_all(kinds().map(lose_a_write)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_write_waits_its_whole_time_for_a_leader() {
    let cluster = Cluster::start(Kind::Keystead, 3, &TIMING).await;
    let cluster = cluster.expect("only etcd may be missing");
    let follower = (cluster.leader().await + 1) % 3;
    cluster.network().isolate(follower, Link::Hold);
    eventually("the loss of the leader", async || {
        cluster
            .status(follower)
            .await
            .ok()
            .filter(|it| it.leader == 0)
    })
    .await;

    let writes = (0..4).map(async |turn| {
        sleep(turn * SEND_TIME).await;
        let began = Instant::now();
        let refused = put(cluster.channel(follower), "k", "v").await;
        refused.expect_err("there is no leader");
        // The member's timeout: 5 s and two election timeouts.
        assert!(began.elapsed() >= Duration::from_secs(6), "write {turn}");
    });
    join_all(writes).await;
}

async fn lose_a_write(kind: Kind) {
    let Some(cluster) = Cluster::start(kind, 3, &TIMING).await else {
        return;
    };
    let mut errors = Vec::new();
    while errors.len() < TRIES {
        let refused = lost_write(&cluster).await;
        assert_eq!(refused.code(), Code::Unavailable, "{kind:?}: {refused}");
        errors.push(refused.message().to_owned());
        if errors[errors.len() - 1]
            == "etcdserver: request timed out, possibly due to connection lost"
        {
            println!("{kind:?}: {errors:?}");
            return;
        }
    }
    panic!("{kind:?}: {errors:?}");
}

/// Writes through a follower whose connection to the leader loses the write and then breaks, while
/// the leader stays the same. Returns the error.
async fn lost_write(cluster: &Cluster) -> Status {
    loop {
        let leader = cluster.leader().await;
        let follower = (leader + 1) % 3;
        put_eventually(cluster, follower, "k", "before").await;
        cluster.network().set(follower, leader, Link::Swallow);
        let lost = tokio::spawn(put(cluster.channel(follower), "k", "lost"));
        sleep(SEND_TIME).await;
        let network = cluster.network();
        network.set_between(follower, leader, Link::Refuse);
        sleep(BREAK_TIME).await;
        network.heal();
        if let Err(refused) = lost.await.expect("the task does not panic") {
            return refused;
        }
        // The write succeeded, so it was sent only after the links were healed. Try again.
    }
}
