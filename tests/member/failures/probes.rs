//! `/readyz`, `/health` and `endpoint health` pass only while a write would commit.

use std::process::Command;
use std::time::Duration;

use http::Request;
use keystead_tests::{
    Cluster, Kind, LossyDirectory, eventually, http, keep_alive, optional_oracle,
};

use super::histories::run;
use super::leases::{LONG_TTL_SECS, grant_long};
use super::stalled_disk::page;
use super::streams::watch;
use super::{get, put, put_eventually};

/// The member whose disks stay healthy, and the majority whose disks hang.
const HEALTHY: usize = 0;
const SICK: [usize; 2] = [1, 2];

/// Longer than a member relies on a sync that it has seen.
const SYNC_VALIDITY: Duration = Duration::from_secs(1);

/// Starts a cluster that [`HEALTHY`] leads. The others have `directory_flag` on the returned disks.
async fn start(directory_flag: &str, flags: &[&str]) -> Option<(Vec<LossyDirectory>, Cluster)> {
    let disks = SICK.iter().map(|_| LossyDirectory::mount());
    let disks: Vec<_> = disks.collect::<Option<_>>()?;
    let cluster = Cluster::prepare(Kind::Keystead, 3, flags).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    for (member, disk) in SICK.into_iter().zip(&disks) {
        let server = cluster.member(member);
        let ordinary = server.directory().join("ordinary");
        server.set_flag("--wal-dir", &ordinary.display().to_string());
        server.set_flag(directory_flag, &disk.data().display().to_string());
    }
    (0..3).for_each(|member| cluster.member(member).launch());
    cluster.ready().await;
    cluster.move_leader(HEALTHY).await;
    Some((disks, cluster))
}

/// The probes that a member passes at the first attempt.
async fn passed(cluster: &Cluster, member: usize) -> Vec<&'static str> {
    let (address, mut passed) = (cluster.members()[member].address(), Vec::new());
    for path in ["/readyz", "/health"] {
        let response = http(address, Request::get(path), "").await;
        passed.extend(response.head().starts_with("200").then_some(path));
    }

    let endpoints = format!("--endpoints={address}");
    let words = [&endpoints, "--command-timeout=5s", "endpoint", "health"];
    tokio::task::block_in_place(|| {
        passed.extend(run(&words).0.then_some("keystead"));
        let etcdctl = optional_oracle("etcdctl").map(|it| {
            Command::new(it)
                .args(words)
                .env_clear()
                .output()
                .expect("etcdctl starts")
        });
        passed.extend(etcdctl.filter(|it| it.status.success()).map(|_| "etcdctl"));
    });
    passed
}

/// How many probes [`passed`] tries.
fn probes() -> usize {
    3 + usize::from(optional_oracle("etcdctl").is_some())
}

async fn assert_all_fail(cluster: &Cluster, member: usize) {
    assert_eq!(passed(cluster, member).await, [""; 0], "member {member}");
}

async fn until_all_pass(cluster: &Cluster, member: usize) {
    eventually("all probes to pass", async || {
        (passed(cluster, member).await.len() == probes()).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn an_idle_leader_fails_its_probes_and_keeps_its_clients_while_no_quorum_can_sync() {
    let Some((disks, cluster)) = start("--wal-dir", &[]).await else {
        return;
    };
    let (server, channel) = (&cluster.members()[HEALTHY], cluster.channel(HEALTHY));
    let lease = grant_long(&cluster).await;
    let mut events = watch(channel.clone(), true).await.expect("a stream");

    disks[0].disk.hang_syncs();
    tokio::time::sleep(SYNC_VALIDITY).await;
    until_all_pass(&cluster, HEALTHY).await;
    assert_all_fail(&cluster, SICK[0]).await;

    disks[1].disk.hang_syncs();
    tokio::time::sleep(SYNC_VALIDITY).await;
    assert_all_fail(&cluster, HEALTHY).await;
    for path in ["/readyz", "/health"] {
        let text = page(server, path, "503").await;
        assert!(text.contains("writes do not commit"), "{text}");
    }
    for path in [
        "/livez",
        "/health?serializable=true",
        "/readyz?exclude=linearizable_read",
    ] {
        page(server, path, "200").await;
    }
    get(channel.clone(), "k", false).await.expect("a read");
    let ttl = keep_alive(channel, lease).await.expect("a renewal");
    assert_eq!(ttl, LONG_TTL_SECS);

    for it in &disks {
        it.disk.slow_syncs(Duration::ZERO);
    }
    until_all_pass(&cluster, HEALTHY).await;
    put_eventually(&cluster, HEALTHY, "k", "v").await;
    eventually("an event", async || {
        let response = events.message().await.expect("the watch has not ended")?;
        response.events.first().map(drop)
    })
    .await;
    assert!(!server.log().contains("sending clients away"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn all_members_fail_their_probes_while_the_logs_sync_but_a_quorum_accepts_no_entry() {
    let flags = ["--unflushed-limit-bytes=2097152", "--flush-bytes=1048576"];
    let Some((disks, cluster)) = start("--data-dir", &flags).await else {
        return;
    };
    disks.iter().for_each(|it| it.disk.hang_syncs());
    let value = "v".repeat(256 << 10);
    while put(cluster.channel(HEALTHY), "k", &value).await.is_ok() {}
    assert_all_fail(&cluster, HEALTHY).await;
    let is_hung = async || {
        let errors = cluster.status(SICK[0]).await.ok()?.errors;
        errors.concat().contains("condition:hung").then_some(())
    };
    eventually("a hung store", is_hung).await;
    assert_all_fail(&cluster, SICK[0]).await;

    for it in &disks {
        it.disk.slow_syncs(Duration::ZERO);
    }
    until_all_pass(&cluster, HEALTHY).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_slow_quorum_passes_the_probes_and_they_add_no_log_entry() {
    let Some((disks, cluster)) = start("--wal-dir", &[]).await else {
        return;
    };
    cluster.assert_equal().await;
    let index = async || cluster.status(HEALTHY).await.expect("a status").raft_index;
    let before = index().await;
    for it in &disks {
        it.disk.slow_syncs(Duration::from_secs(2));
    }
    tokio::time::sleep(SYNC_VALIDITY).await;
    let passed = passed(&cluster, HEALTHY).await;
    assert_eq!(passed.len(), probes(), "{passed:?}");
    assert_eq!(index().await, before);
}
