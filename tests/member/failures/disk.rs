//! Members with slow disks, and power cuts of all members. These tests run on Keystead only,
//! because an etcd member responds only after its own disk has synced.

use std::time::{Duration, Instant};

use futures::future::join_all;
use keystead_tests::{Cluster, Kind, LossyDirectory, TINY_LIMITS};
use tokio::time::sleep;
use tonic::transport::Channel;

use super::{TIMING, get, put};

/// The time of a sync on the slow disk: half an election timeout.
const SLOW_SYNC: Duration = Duration::from_millis(500);
/// Several election timeouts, so that there would be an election if heartbeats waited for the disk.
const LOAD_TIME: Duration = Duration::from_secs(6);

/// Starts three members with a separate disk each. `None` if this process may not mount file
/// systems.
async fn cluster_on_disks() -> Option<(Vec<LossyDirectory>, Cluster)> {
    let disks: Option<Vec<_>> = (0..3).map(|_| LossyDirectory::mount()).collect();
    let disks = disks?;
    // The default timers: a heartbeat every 100 ms, an election after one second.
    let cluster = Cluster::prepare(Kind::Keystead, 3, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    for (member, disk) in disks.iter().enumerate() {
        let data = disk.data().display().to_string();
        cluster.member(member).set_flag("--data-dir", &data);
        cluster.member(member).launch();
    }
    cluster.ready().await;
    Some((disks, cluster))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_leader_with_a_slow_disk_stays_leader() {
    let Some((disks, cluster)) = cluster_on_disks().await else {
        return;
    };
    let leader = cluster.leader().await;
    let term = cluster
        .status(leader)
        .await
        .expect("the member runs")
        .raft_term;
    disks[leader].disk.slow_syncs(SLOW_SYNC);
    let (begin, mut written) = (Instant::now(), 0);
    while begin.elapsed() < LOAD_TIME {
        let member = written % 3;
        put(cluster.channel(member), "k", &written.to_string())
            .await
            .expect("a slow disk delays writes but does not fail them");
        written += 1;
    }
    assert_eq!(cluster.leader().await, leader, "after {written} writes");
    let later = cluster
        .status(leader)
        .await
        .expect("the member runs")
        .raft_term;
    assert_eq!(later, term, "after {written} writes");
    disks[leader].disk.slow_syncs(Duration::ZERO);
    cluster.assert_equal().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_write_does_not_time_out_with_an_older_one_of_its_entry() {
    // 5 s and two election timeouts.
    const TIME_LIMIT: Duration = Duration::from_secs(7);
    let Some((disks, cluster)) = cluster_on_disks().await else {
        return;
    };
    let leader = cluster.leader().await;
    let slow_syncs = |time| disks.iter().for_each(|it| it.disk.slow_syncs(time));

    // The writes that arrive during the first sync share an entry, which is committed after 9 s.
    slow_syncs(Duration::from_millis(4500));
    let writes = (0..8).map(async |turn| {
        sleep(turn * Duration::from_millis(500)).await;
        let began = Instant::now();
        let written = put(cluster.channel(leader), "k", "v").await;
        written.err().map(|error| (began.elapsed(), error))
    });
    let failures = Vec::from_iter(join_all(writes).await.into_iter().flatten());
    slow_syncs(Duration::ZERO);

    assert!(!failures.is_empty());
    for (waited, error) in failures {
        assert!(waited >= TIME_LIMIT, "after {waited:?}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_follower_with_a_slow_disk_delays_no_write_and_serves_current_reads() {
    let Some((disks, cluster)) = cluster_on_disks().await else {
        return;
    };
    let leader = cluster.leader().await;
    let slow = (leader + 1) % 3;
    disks[slow].disk.slow_syncs(SLOW_SYNC);
    let mut longest = Duration::ZERO;
    for number in 0..40 {
        let value = number.to_string();
        let begin = Instant::now();
        put(cluster.channel(leader), "k", &value)
            .await
            .expect("the other two disks are a majority");
        longest = longest.max(begin.elapsed());
        let read = get(cluster.channel(slow), "k", false).await;
        assert_eq!(read.expect("the follower responds"), Some(value));
    }
    println!("longest put beside a slow follower: {longest:?}");
    disks[slow].disk.slow_syncs(Duration::ZERO);
    cluster.assert_equal().await;
}

/// The number of power cuts, each after a period of load.
const CUTS: u64 = 4;
const WRITERS: usize = 6;

/// The store is flushed often and its disk syncs immediately. The disk of the log syncs slowly and
/// loses unsynced data at a power cut. If a flush passed the synced log, the store would contain
/// entries that the log has lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_log_on_a_slower_disk_than_the_store_survives_power_cuts_of_all_members() {
    let arguments = [&TIMING[..], &TINY_LIMITS].concat();
    let disks: Option<Vec<_>> = (0..3).map(|_| LossyDirectory::mount()).collect();
    let Some(mut disks) = disks else {
        return;
    };
    let cluster = Cluster::prepare(Kind::Keystead, 3, &arguments).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    for (member, disk) in disks.iter().enumerate() {
        let log = disk.data().display().to_string();
        cluster.member(member).set_flag("--wal-dir", &log);
        cluster.member(member).launch();
    }
    cluster.ready().await;
    for disk in &disks {
        disk.disk.slow_syncs(Duration::from_millis(40));
    }
    let mut acknowledged = 0;
    for cut in 0..CUTS {
        let writing: Vec<_> = (0..WRITERS)
            .map(|writer| {
                let channel = cluster.channel(writer % 3);
                tokio::spawn(write_until_refused(channel, format!("{cut}-{writer}")))
            })
            .collect();
        sleep(Duration::from_secs(1)).await;
        for member in 0..3 {
            cluster.member(member).kill();
        }
        for (seed, disk) in disks.iter_mut().enumerate() {
            disk.cut(cut * 3 + seed as u64);
        }
        for member in 0..3 {
            cluster.member(member).launch();
        }
        cluster.ready().await;
        for (writer, written) in writing.into_iter().enumerate() {
            let written = written.await.expect("the task does not panic");
            acknowledged += written;
            for number in 0..written {
                let key = format!("{cut}-{writer}/{number}");
                let stored = get(cluster.channel(writer % 3), &key, true).await;
                assert!(
                    stored.expect("the member runs").is_some(),
                    "{key} was acknowledged"
                );
            }
        }
        cluster.assert_equal().await;
    }
    println!("{acknowledged} writes survived {CUTS} power cuts of all members");
    assert!(acknowledged >= CUTS, "too few writes were acknowledged");
}

/// Writes until a write fails. Returns the number of acknowledged writes.
async fn write_until_refused(channel: Channel, name: String) -> u64 {
    let mut number = 0;
    while put(channel.clone(), &format!("{name}/{number}"), "v")
        .await
        .is_ok()
    {
        number += 1;
    }
    number
}
