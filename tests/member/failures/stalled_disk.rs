//! Members whose disks hang. The simulation also tests disks that are only slow.

use std::time::Duration;

use http::Request;
use keystead_server::snapshot::read_end_state;
use keystead_tests::{Cluster, Kind, LossyDirectory, Server, eventually, http, metric};
use tokio::time::timeout;
use tonic::Code;

use super::histories::{run, save};
use super::leader::grant;
use super::streams::{end, keep_alive, watch};
use super::{TIMEOUT, leader_among, logs, put, put_eventually};
use crate::power::disk::OnLossyDisk;

/// Waits until a page has the status `code`, and returns its text.
pub(super) async fn page(server: &Server, path: &str, code: &str) -> String {
    eventually(&format!("{code} at {path}"), async || {
        let response = http(server.address(), Request::get(path), "").await;
        match response.head().starts_with(code) {
            true => Some(response.text().await),
            false => None,
        }
    })
    .await
}

/// Waits until the member reports an age for its oldest `uncommitted` or `unapplied` entry, or
/// reports none.
async fn backlog(server: &Server, kind: &str, exists: bool) {
    let name = format!("keystead_oldest_{kind}_entry_age_seconds");
    eventually(&name, async || {
        ((metric(server.address(), &name).await > 0.0) == exists).then_some(())
    })
    .await;
}

/// Lets the leader's disk hang, which holds either its `log` or its `store`.
async fn leader_is_replaced(disk_name: &str) {
    let disks: Option<Vec<_>> = (0..3).map(|_| LossyDirectory::mount()).collect();
    let Some(disks) = disks else { return };
    let cluster = Cluster::prepare(Kind::Keystead, 3, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    for (member, disk) in disks.iter().enumerate() {
        let server = cluster.member(member);
        let (lossy, ordinary) = (disk.data(), server.directory().join("ordinary"));
        let (log, store) = match disk_name {
            "log" => (lossy, ordinary),
            _ => (ordinary, lossy),
        };
        server.set_flag("--wal-dir", &log.display().to_string());
        server.set_flag("--data-dir", &store.display().to_string());
        server.launch();
    }
    cluster.ready().await;
    let sick = cluster.leader().await;
    let others = [(sick + 1) % 3, (sick + 2) % 3];
    let lease = grant(&cluster, sick, "leased").await;
    let patient = watch(cluster.channel(sick), false).await;
    let mut patient = patient.expect("the stream opens");
    let events = watch(cluster.channel(sick), true).await;
    let mut events = events.expect("the stream opens");
    disks[sick].disk.hang_syncs();
    put_eventually(&cluster, others[0], "k", "meets the disk").await;
    leader_among(&cluster, &others, sick).await;
    for other in others {
        put_eventually(&cluster, other, "k", "during the stall").await;
        page(&cluster.members()[other], "/readyz", "200").await;
    }

    let server = &cluster.members()[sick];
    logs(server, "the disk is slow or unresponsive").await;
    let reason = format!("the {disk_name} has waited");
    for path in ["/readyz", "/health"] {
        let text = page(server, path, "503").await;
        assert!(text.contains(&reason), "{text}");
    }
    page(server, "/livez", "200").await;
    page(server, "/health?serializable=true", "200").await;
    let gauge = format!("keystead_disk_stalled{{disk=\"{disk_name}\"}} 1");
    eventually("the stall in metrics and status", async || {
        let metrics = page(server, "/metrics", "200").await;
        let errors = cluster.status(sick).await.ok()?.errors;
        let is_reported = metrics.contains(&gauge)
            && metrics.contains("etcd_server_is_leader 0")
            && errors.contains(&format!("stalled:{disk_name} "));
        is_reported.then_some(())
    })
    .await;

    // While only its store hangs, the member applies entries until it reaches the limit of
    // unflushed bytes.
    if disk_name == "log" {
        backlog(server, "unapplied", true).await;
        let status = timeout(TIMEOUT, end(&mut events)).await;
        let status = status.expect("it ends in time").expect("an error");
        assert_eq!(status.code(), Code::Unavailable);
        let refused = eventually("the withdrawal", async || {
            let refused = watch(cluster.channel(sick), true).await.err()?;
            refused
                .message()
                .contains("because its disk does not respond")
                .then_some(refused)
        });
        assert_eq!(refused.await.code(), Code::Unavailable);

        let status = cluster.status(sick).await.expect("it responds");
        assert_ne!(status.leader, 0, "it hears its successor");
        assert!(status.errors.concat().contains("outOfService:HUNG "));
        eventually("a renewal", async || {
            let mut renewals = keep_alive(cluster.channel(sick), lease).await.ok()?;
            renewals.message().await.ok()?
        })
        .await;
        logs(server, "sending clients away if").await;
    }

    disks[sick].disk.slow_syncs(Duration::ZERO);
    page(server, "/readyz", "200").await;
    put_eventually(&cluster, sick, "k", "after the stall").await;
    cluster.assert_equal().await;
    backlog(server, "unapplied", false).await;
    eventually(
        "the watch that asked for no leader to continue",
        async || {
            let response = patient.message().await.expect("it has not ended")?;
            (response.events.last()?.kv.as_ref()?.value == "after the stall").then_some(())
        },
    )
    .await;
    eventually("a watch that is served again", async || {
        let mut events = watch(cluster.channel(sick), false).await.ok()?;
        events.message().await.ok()?
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_leader_whose_log_hangs_is_replaced_and_not_ready() {
    leader_is_replaced("log").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_leader_whose_store_hangs_is_replaced_and_not_ready() {
    leader_is_replaced("store").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_single_member_whose_disk_hangs_is_not_ready_even_if_no_client_writes() {
    let Some(mut member) = OnLossyDisk::prepare(&[]) else {
        return;
    };
    member.server.restart().await;
    page(&member.server, "/readyz", "200").await;
    member.directory.disk.hang_syncs();
    let text = page(&member.server, "/readyz", "503").await;
    assert!(text.starts_with("[-]disk failed: the log has"), "{text}");
    let write = tokio::spawn(put(member.server.channel(), "k", "waits for the disk"));
    backlog(&member.server, "uncommitted", true).await;
    write.abort();
    member.directory.disk.slow_syncs(Duration::ZERO);
    backlog(&member.server, "uncommitted", false).await;
    page(&member.server, "/readyz", "200").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs FUSE"]
async fn a_snapshot_has_the_writes_that_its_member_has_acknowledged_or_fails() {
    let Some(directory) = LossyDirectory::mount() else {
        return;
    };
    let cluster = Cluster::prepare_direct(Kind::Keystead, 3, 0, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    cluster
        .member(0)
        .set_flag("--wal-dir", &directory.data().display().to_string());
    (0..3).for_each(|member| cluster.member(member).launch());
    cluster.ready().await;
    cluster.move_leader(0).await;
    let channel = cluster.channel(0);
    let write = async || put(channel.clone(), "k", "v").await.ok();

    directory.disk.slow_syncs(Duration::from_millis(400));
    let revision = eventually("a write", write).await;
    let saved = read_end_state(save(&mut cluster, "slow.db").as_ref());
    assert!(saved.expect("a snapshot").revision >= revision);

    directory.disk.slow_syncs(Duration::ZERO);
    cluster.move_leader(0).await;
    directory.disk.hang_syncs();
    let is_acknowledged = write().await.is_some();
    let address = cluster.member(0).address().to_string();
    let (is_saved, said) = run(&["--endpoints", &address, "snapshot", "save", "-"]);
    directory.disk.slow_syncs(Duration::ZERO);
    assert!(is_acknowledged, "the followers are a quorum");
    assert!(
        !is_saved && said.contains("has not stored its latest writes"),
        "{said}"
    );
}
