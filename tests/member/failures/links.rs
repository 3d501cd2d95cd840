//! Links that stay broken or slow. The members of a majority that can talk must serve meanwhile.

use std::time::Duration;

use keystead_tests::{Cluster, Kind, Link, keep_alive};

use super::leader::time_to_live;
use super::leases::{LONG_TTL_SECS, grant_long};
use super::{TIMING, eventually, get, on_each, put_eventually};

async fn assert_serves(cluster: &Cluster, member: usize) {
    let key = format!("through {member}");
    put_eventually(cluster, member, &key, "v").await;
    let read = eventually("a read", async || {
        get(cluster.channel(member), &key, false).await.ok()
    });
    assert_eq!(read.await.as_deref(), Some("v"));
}

async fn keystead_cluster() -> Cluster {
    let cluster = Cluster::start(Kind::Keystead, 3, &TIMING).await;
    cluster.expect("only etcd may be missing")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_serve_while_the_port_of_their_leader_stalls() {
    on_each(async |cluster| {
        let leader = cluster.leader().await;
        let followers = [(leader + 1) % 3, (leader + 2) % 3];
        let lease = grant_long(cluster).await;
        for follower in followers {
            cluster.network().stall_dials(follower, leader);
        }
        let ttl = eventually("a renewal", async || {
            keep_alive(cluster.channel(followers[0]), lease).await.ok()
        });
        assert_eq!(ttl.await, LONG_TTL_SECS);
        for follower in followers {
            assert_serves(cluster, follower).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_serve_while_each_can_dial_only_the_next_one() {
    let cluster = keystead_cluster().await;
    for member in 0..3 {
        cluster.network().stall_dials((member + 1) % 3, member);
    }
    for member in 0..3 {
        assert_serves(&cluster, member).await;
    }
    cluster.assert_equal().await;
}

/// On Keystead only: etcd's follower serves nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_serves_while_its_link_to_the_leader_is_cut() {
    let cluster = keystead_cluster().await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    cluster.network().set_between(leader, follower, Link::Hold);
    assert_serves(&cluster, follower).await;
    assert_serves(&cluster, leader).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_serves_leases_although_a_round_trip_exceeds_the_election_timeout() {
    let cluster = keystead_cluster().await;
    let lease = grant_long(&cluster).await;
    let follower = (cluster.leader().await + 1) % 3;
    let slow = Link::Slow(Duration::from_millis(260));
    cluster.network().isolate(follower, slow);
    let renewed = eventually("a renewal", async || {
        keep_alive(cluster.channel(follower), lease).await.ok()
    });
    let remaining = eventually("the remaining time", async || {
        time_to_live(cluster.channel(follower), lease).await.ok()
    });
    let (renewed, remaining) = tokio::join!(renewed, remaining);
    assert_eq!(renewed, LONG_TTL_SECS);
    assert!(remaining > 0);
}
