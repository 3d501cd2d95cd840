//! Times and authors reach other members, standbys and backups, and stay out of etcd's snapshots.

use std::fs;

use keystead_tests::{Cluster, Kind, Server, TINY_LIMITS, Unary, eventually};
use serde_json::Value;

use super::{backed_up, columns, history, ok, run, start_backup};
use crate::conformance::requests::put;

const ALL: &str = "k --prefix --limit 0 --consistency s";

/// Waits until a server lists the same changes.
async fn gets(server: &Server, expected: &[Value]) {
    assert!(expected.iter().all(|change| change["time"].is_string()));
    let last = format!("get k --rev {} --consistency s", expected[0]["revision"]);
    eventually("the last change", async || {
        (run(server, &last).await.0 == 0).then_some(())
    })
    .await;
    assert_eq!(history(server, ALL).await, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_members_have_the_same_authors_also_after_a_snapshot_and_without_a_quorum() {
    let cluster = Cluster::start(Kind::Keystead, 3, &TINY_LIMITS).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let (follower, behind) = ((leader + 1) % 3, (leader + 2) % 3);
    // A member stores authors once it has met all others.
    eventually("an author", async || {
        ok(&cluster.members()[follower], "put first v").await;
        history(&cluster.members()[leader], "first").await[0]["time"]
            .is_string()
            .then_some(())
    })
    .await;
    cluster.member(behind).kill();
    ok(&cluster.members()[follower], "put k1 v; put k2 v; del k1").await;
    let (channel, value) = (cluster.channel(leader), "v".repeat(16 << 10));
    eventually("an attempt to send a snapshot", async || {
        put("load", &value).send(channel.clone()).await.ok();
        let mut logs = cluster.members().iter().map(Server::log);
        logs.find(|log| log.contains("the snapshot transfer failed"))
    })
    .await;
    cluster.member(behind).launch();
    let expected = history(&cluster.members()[follower], ALL).await;
    gets(&cluster.members()[behind], &expected).await;
    assert!(
        cluster.members()[behind]
            .log()
            .contains("taking a snapshot")
    );

    cluster.member(leader).kill();
    cluster.member(follower).kill();
    eventually("the loss of the leader", async || {
        cluster
            .status(behind)
            .await
            .ok()
            .filter(|it| it.leader == 0)
    })
    .await;
    let alone = &cluster.members()[behind];
    assert_eq!(history(alone, ALL).await, expected);
    let time = expected[0]["time"].as_str().expect("a time");
    let past = format!("get k2 --rev {time} --consistency s");
    assert_eq!(ok(alone, &past).await, "k2\nv\n");
}

#[tokio::test]
async fn a_standby_and_a_restored_backup_have_the_authors_and_a_plain_snapshot_has_none() {
    let source = Server::keystead().await;
    ok(&source, "put k1 v; put k2 v; del k --prefix --raw-prefix").await;
    let _recorder = start_backup(&source, 4).await;
    let url = format!("--standby-of=http://{}", source.address());
    let mut standby = Server::prepare(Kind::Keystead, &[&url], &[]).expect("it is built");
    standby.launch();
    gets(&standby, &history(&source, ALL).await).await;
    ok(&source, "put k3 v").await;
    let expected = history(&source, ALL).await;
    gets(&standby, &expected).await;

    backed_up(&source, 5).await;
    let data = source.directory().join("restored");
    ok(
        &source,
        "backup verify backup; backup restore backup --data-dir restored --bump-revision 0",
    )
    .await;
    let mut restored = Server::keystead_at(&data, &[]);
    restored.restart().await;
    gets(&restored, &expected).await;

    ok(
        &source,
        "snapshot save plain.db; backup restore backup --snapshot-file stamped.db",
    )
    .await;
    for (name, has_stamps) in [("plain.db", false), ("stamped.db", true)] {
        let file = fs::read(source.directory().join(name)).expect("a file");
        assert_eq!(file.windows(9).any(|it| it == b"keystead_"), has_stamps);
    }
    let hashes = ["plain.db", "stamped.db"].map(|name| format!("hashkv {name}"));
    assert_eq!(ok(&source, &hashes[0]).await, ok(&source, &hashes[1]).await);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_standby_of_etcd_says_when_it_copied_a_revision() {
    let Some(source) = Server::etcd().await else {
        return;
    };
    ok(&source, "put k v").await;
    let url = format!("--standby-of=http://{}", source.address());
    let mut standby = Server::prepare(Kind::Keystead, &[&url], &[]).expect("it is built");
    standby.launch();
    let copied =
        async || (run(&standby, "get k --consistency s").await.1 == "k\nv\n").then_some(());
    eventually("the key", copied).await;
    let changes = history(&standby, "k").await;
    assert_eq!(columns(&changes, &["revision", "cause"]), ["2 load"]);
}
