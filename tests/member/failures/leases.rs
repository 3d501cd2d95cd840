//! The remaining time of leases when the leader changes or is frozen.

use std::time::{Duration, Instant};

use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::{LeaseGrantRequest, MoveLeaderRequest};
use keystead_tests::{Cluster, Kind, Server, Unary, keep_alive, metric, skip_unless_long};
use tokio::time::sleep;

use super::leader::{TTL_SECS, grant, time_to_live};
use super::{TIMING, eventually, get, leader_among, on_each, put_eventually, within};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_can_be_renewed_through_any_member() {
    on_each(async |cluster| {
        let lease = grant(cluster, 0, "kept").await;
        // Longer than the TTL, so the lease exists at the end only if the renewals count.
        for round in 0..3 * TTL_SECS as usize {
            let member = round % 3;
            let ttl = keep_alive(cluster.channel(member), lease).await;
            assert_eq!(
                ttl.expect("a response"),
                TTL_SECS,
                "through member {member}"
            );
            sleep(Duration::from_millis(500)).await;
        }
        let value = get(cluster.channel(1), "kept", false).await;
        assert_eq!(value.expect("a read"), Some(String::new()));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn a_new_leader_restarts_the_ttl_of_every_lease() {
    // The server's `lease::reaper` and the simulation test this in virtual time.
    if skip_unless_long() {
        return;
    }
    on_each(async |cluster| {
        let old = cluster.leader().await;
        let others: Vec<usize> = (0..3).filter(|it| *it != old).collect();
        let lease = grant(cluster, old, "left").await;
        // Wait until a part of the TTL has passed on the old leader.
        let left = eventually("the lease to age", async || {
            let ttl = time_to_live(cluster.channel(old), lease).await.ok()?;
            (ttl <= TTL_SECS / 2).then_some(ttl)
        })
        .await;
        cluster.member(old).kill();
        let new = leader_among(cluster, &others, old).await;
        let ttl = eventually("an answer about the lease", async || {
            time_to_live(cluster.channel(new), lease).await.ok()
        })
        .await;
        assert!(ttl > left, "{ttl} s remain, but {left} s remained before");
        // The TTL restarts only once, so the lease expires.
        eventually("the lease to expire", async || {
            let left = get(cluster.channel(new), "left", false).await.ok()?;
            left.is_none().then_some(())
        })
        .await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn a_leader_without_a_quorum_steps_down_and_that_time_does_not_count_for_leases() {
    // The server's `lease::checkpointer` and the simulation test this in virtual time.
    if skip_unless_long() {
        return;
    }
    on_each(async |cluster| {
        let leader = cluster.leader().await;
        let followers = [(leader + 1) % 3, (leader + 2) % 3];
        let lease = grant(cluster, leader, "kept").await;
        // With this write, only the surviving leader can win the next election that involves the
        // first follower.
        cluster.member(followers[0]).kill();
        put_eventually(cluster, leader, "k", "v").await;
        cluster.member(followers[1]).kill();
        let lost = Instant::now();
        eventually("the leader to step down", async || {
            let address = cluster.members()[leader].address();
            (metric(address, "etcd_server_is_leader").await == 0.0).then_some(())
        })
        .await;
        sleep(Duration::from_secs(TTL_SECS as u64 + 1).saturating_sub(lost.elapsed())).await;
        cluster.member(followers[0]).launch();
        put_eventually(cluster, leader, "k", "v").await;
        let ttl = eventually("a renewal", async || {
            keep_alive(cluster.channel(leader), lease).await.ok()
        })
        .await;
        assert_eq!(ttl, TTL_SECS);
    })
    .await;
}

/// A TTL that does not expire during the test.
pub(super) const LONG_TTL_SECS: i64 = 600;
/// How much of the TTL has passed when the leader changes, and how much of that a checkpoint must
/// preserve at least.
const AGE_SECS: i64 = 5;
const MIN_CHECKPOINT_SECS: i64 = 2;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_leader_continues_from_a_checkpoint_until_the_lease_is_renewed() {
    // On Keystead only: etcd makes a checkpoint every five minutes, and no flag changes that.
    let interval = ["--lease-checkpoint-interval=500ms"];
    let feature_gates = ["--feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=true"];
    for checkpoints in [&[][..], &feature_gates] {
        let arguments = [&TIMING[..], &interval, checkpoints].concat();
        let cluster = Cluster::start(Kind::Keystead, 3, &arguments).await;
        let cluster = cluster.expect("only etcd may be missing");
        let lease = grant_long(&cluster).await;
        wait_until_aged(&cluster, lease).await;
        if checkpoints.is_empty() {
            let ttl = ttl_after_leader_change(&cluster, lease).await;
            assert!(ttl >= LONG_TTL_SECS - 1, "{ttl} s of {LONG_TTL_SECS}");
            continue;
        }
        // On a busy machine, a checkpoint may come too late.
        eventually("a leader that continues from a checkpoint", async || {
            wait_until_aged(&cluster, lease).await;
            let ttl = ttl_after_leader_change(&cluster, lease).await;
            (ttl <= LONG_TTL_SECS - MIN_CHECKPOINT_SECS).then_some(())
        })
        .await;
        let renewed_at = Instant::now();
        let ttl = keep_alive(cluster.channel(0), lease).await;
        assert_eq!(ttl.expect("a response"), LONG_TTL_SECS);
        let ttl = ttl_after_leader_change(&cluster, lease).await + secs_since(renewed_at);
        assert!(ttl >= LONG_TTL_SECS - 1, "{ttl} s of {LONG_TTL_SECS}");
    }
}

pub(super) async fn grant_long(cluster: &Cluster) -> i64 {
    let request = LeaseGrantRequest {
        ttl: LONG_TTL_SECS,
        id: 0,
    };
    let lease = within(request.send(cluster.channel(0))).await;
    lease.expect("a lease").id
}

async fn wait_until_aged(cluster: &Cluster, lease: i64) {
    eventually("the lease to age", async || {
        let ttl = time_to_live(cluster.channel(0), lease).await.ok()?;
        (ttl <= LONG_TTL_SECS - AGE_SECS).then_some(())
    })
    .await;
}

/// Moves the leadership to another member. Returns the remaining seconds of the lease right after
/// the change, or slightly more if the calls were slow.
async fn ttl_after_leader_change(cluster: &Cluster, lease: i64) -> i64 {
    let begin = Instant::now();
    let old = cluster.leader().await;
    let target = cluster.status((old + 1) % 3).await.expect("a status");
    let target_id = target.header.expect("a header").member_id;
    let mut client = MaintenanceClient::new(cluster.channel(old));
    // This fails if the leader has changed already, which is fine, too.
    let _ = client.move_leader(MoveLeaderRequest { target_id }).await;
    let new = leader_among(cluster, &[0, 1, 2], old).await;
    let left = eventually("an answer about the lease", async || {
        time_to_live(cluster.channel(new), lease).await.ok()
    })
    .await;
    left + secs_since(begin)
}

fn secs_since(begin: Instant) -> i64 {
    begin.elapsed().as_secs_f64().ceil() as i64
}

/// etcd would expire the lease.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_time_in_which_a_single_member_is_frozen_does_not_count_for_leases() {
    let mut server = Server::keystead().await;
    let (id, ttl) = (7, 5);
    let granted = LeaseGrantRequest { id, ttl }.send(server.channel()).await;
    granted.expect("a lease");
    server.pause();
    sleep(Duration::from_millis(5500)).await;
    server.resume();
    let renewed = keep_alive(server.channel(), id).await;
    assert_eq!(renewed.expect("a response"), ttl);
}
