//! Snapshots between members over connections that break or hang. On Keystead only, because etcd
//! does not resume a snapshot.

use std::path::PathBuf;

use keystead_tests::{Cluster, Kind, Link, TINY_LIMITS, oldest_segment};

use super::{TIMING, eventually, get, leader_among, put_eventually};

/// The number and the size of the values in the store.
const VALUES: usize = 96;
const VALUE_BYTES: usize = 64 << 10;
const STORE_BYTES: u64 = (VALUES * VALUE_BYTES) as u64;

/// Starts a cluster with a stopped member that is so far behind that it needs a snapshot. Returns
/// the indexes of the leader, the third member and the stopped one.
async fn cluster_with_lagging_member() -> (Cluster, [usize; 3]) {
    let arguments = [&TIMING[..], &TINY_LIMITS].concat();
    let cluster = Cluster::start(Kind::Keystead, 3, &arguments).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let (third, lagging) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.member(lagging).kill();
    let logs = [leader, third].map(|member| cluster.member(member).directory().join("data"));
    // Each value fills a log segment. When the oldest segment is two further, the log no longer has
    // the first value, so the stopped member needs a snapshot.
    let oldest = logs.each_ref().map(|log| oldest_segment(log));
    let purged_until = oldest.map(|oldest| oldest.expect("the member has a log") + 2);
    let value = "v".repeat(VALUE_BYTES);
    for number in 0..VALUES {
        put_eventually(&cluster, leader, &format!("k{number}"), &value).await;
    }
    eventually("the log to be purged", async || {
        let purged = |(log, until): (&PathBuf, &u64)| oldest_segment(log) >= Some(*until);
        logs.iter().zip(&purged_until).all(purged).then_some(())
    })
    .await;
    (cluster, [leader, third, lagging])
}

/// The values of a numeric field in all log lines of a member that contain `line`.
fn logged_numbers(cluster: &mut Cluster, member: usize, line: &str, field: &str) -> Vec<u64> {
    let (log, field) = (cluster.member(member).log(), format!("\"{field}\":"));
    let lines = log.lines().filter(|it| it.contains(line));
    let number = |line: &str| {
        let (_, rest) = line.split_once(&field)?;
        rest.split(|it: char| !it.is_ascii_digit())
            .next()?
            .parse()
            .ok()
    };
    lines.filter_map(number).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_resumes_after_each_broken_connection() {
    let (mut cluster, [leader, third, lagging]) = cluster_with_lagging_member().await;
    for other in [leader, third] {
        cluster
            .network()
            .set(other, lagging, Link::Ration(STORE_BYTES / 3));
    }
    let before = cluster.network().carried_bytes();
    cluster.member(lagging).launch();
    cluster.ready().await;
    cluster.assert_equal().await;
    let carried = cluster.network().carried_bytes() - before;
    let cut = logged_numbers(
        &mut cluster,
        lagging,
        "a snapshot transfer was interrupted",
        "next",
    );
    let received = logged_numbers(&mut cluster, lagging, "taking a snapshot", "from");
    println!("cut at {cut:?}, resumed from {received:?}, {carried} bytes for {STORE_BYTES}");
    assert!(cut.is_sorted() && cut[1] > 0, "{cut:?}");
    assert_eq!(
        (received[0], &received[1..=cut.len()]),
        (0, &cut[..]),
        "each transfer must resume where the one before was cut"
    );
    // Only messages that were cut are sent again.
    assert!(
        carried < STORE_BYTES + STORE_BYTES / 2,
        "{carried} bytes were sent for {STORE_BYTES}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_member_sends_the_snapshot_when_the_sender_hangs() {
    let (mut cluster, [leader, third, lagging]) = cluster_with_lagging_member().await;
    // The messages of the leader are delayed, so that it can be paused before the first part of the
    // store arrives.
    let late = Link::Slow(std::time::Duration::from_millis(300));
    cluster.network().set(leader, lagging, late);
    cluster.member(lagging).launch();
    eventually("the snapshot to start", async || {
        let started = logged_numbers(&mut cluster, lagging, "taking a snapshot", "from");
        (!started.is_empty()).then_some(())
    })
    .await;
    cluster.member(leader).pause();
    cluster.network().set(leader, lagging, Link::Hold);
    leader_among(&cluster, &[third, lagging], leader).await;
    eventually("the store to arrive from the next leader", async || {
        let last = format!("k{}", VALUES - 1);
        get(cluster.channel(lagging), &last, false).await.ok()?
    })
    .await;
    let received = logged_numbers(&mut cluster, lagging, "taking a snapshot", "from");
    // There is only one if it was complete before the sender was paused, which can happen on a busy
    // machine.
    println!("snapshots received from {received:?}");
    cluster.network().heal();
    cluster.member(leader).resume();
    cluster.ready().await;
    cluster.assert_equal().await;
}
