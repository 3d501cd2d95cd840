//! A backup follows its cluster's successors, and keeps other histories apart.

use std::process::Command;
use std::slice;

use keystead_tests::{Kind, Server, both_kinds, eventually, free_address, keystead, output_of};

use super::{Destination, assert_says, keys, member_flags, write};

/// Runs a command until it succeeds and prints `expected`.
async fn command(server: &Server, line: &str, expected: &str) {
    eventually(line, async || {
        let mut command = Command::new(keystead());
        command.arg(format!("--endpoints={}", server.address()));
        let output = output_of(command.args(line.split(' ')));
        let has_it = String::from_utf8_lossy(&output.stdout).contains(expected);
        (output.status.success() && has_it).then_some(())
    })
    .await;
}

/// Starts a standby, and waits until it has the key `old`.
async fn standby_of(source: &Server) -> Server {
    write(source, "old").await;
    let mut standby = Server::prepare(Kind::Keystead, &[], &[]).expect("it is built");
    standby.set_flag("--standby-of", &source.address().to_string());
    standby.launch();
    command(&standby, "get old --consistency=s", "value").await;
    standby
}

fn both(one: &Server, other: &Server) -> String {
    format!("{},{}", one.address(), other.address())
}

#[tokio::test]
async fn an_agent_follows_a_planned_promotion_or_says_that_it_cannot() {
    for kind in both_kinds() {
        let Some(source) = Server::start(kind, &[], &[]).await else {
            continue;
        };
        let standby = standby_of(&source).await;
        let (destination, left) = (Destination::new(), Destination::new());
        let following = destination.record_at(&both(&standby, &source), &[]).await;
        let staying = left.recording(&source, &[]).await;
        following.stores(&source, "before").await;
        command(&standby, "standby promote", "primary").await;
        following.stores(&standby, "new").await;
        following.reports("lag_seconds", |it| it < 2.0).await;
        let restored = destination.restore_file(&[]).expect("restored");
        assert!(
            restored.contains("Saved 3 keys") && !restored.contains("Warning"),
            "{restored}"
        );
        destination.verify();

        staying
            .process
            .logs("no endpoint belongs to the current primary")
            .await;
        staying.reports("lag_seconds", |it| it > 3.0).await;
    }
}

#[tokio::test]
async fn an_agent_follows_a_forced_promotion_and_does_not_go_back() {
    let mut source = Server::keystead().await;
    let mut standby = standby_of(&source).await;
    let (destination, endpoints) = (Destination::new(), both(&source, &standby));
    let recorder = destination.record_at(&endpoints, &[]).await;
    recorder.reports("revision", |it| it >= 2.0).await;
    source.kill();
    command(&standby, "standby promote --force", "primary").await;
    let last = recorder.stores(&standby, "new").await;

    // The old primary returns alone, and knows nothing of the promotion.
    standby.kill();
    source.restart().await;
    write(&source, "stale").await;
    drop(recorder);
    let recorder = destination
        .record_at(&endpoints, &["--command-timeout=2s"])
        .await;
    recorder.process.logs("was superseded by timeline").await;
    recorder.reports("lag_seconds", |it| it > 2.0).await;
    assert_eq!(recorder.metric("revision").await, last as f64);
    assert_eq!(keys(&mut destination.restored(&[]).await).await, "new old");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_restore_leaves_out_the_alarms_that_stopped_an_etcd() {
    let Some(etcd) = Server::etcd().await else {
        return;
    };
    let standby = standby_of(&etcd).await;
    command(&standby, "standby promote", "primary").await;
    let file = etcd.directory().join("stopped.db").display().to_string();
    command(&etcd, &format!("snapshot save {file}"), "").await;
    let mut member = Server::prepare(Kind::Keystead, &[], &[]).expect("it is built");
    let line = format!(
        "snapshot restore {file} {}",
        member_flags(&member).join(" ")
    );
    command(&etcd, &line, "").await;
    member.restart().await;
    write(&member, "new").await;
}

#[tokio::test]
async fn a_restored_cluster_with_another_id_continues_the_backup() {
    futures::future::join_all(both_kinds().map(restore_twice)).await;
}

/// Restores one state directly, and then through a snapshot file.
async fn restore_twice(kind: Kind) {
    let Some(source) = Server::start(kind, &[], &[]).await else {
        return;
    };
    let destination = Destination::new();
    write(&source, "old").await;
    destination.recording(&source, &[]).await.stop().await;
    let file = source.directory().join("restored.db").display().to_string();
    let saved = destination.run("restore", &["--snapshot-file", &file]);
    assert!(saved.status.success(), "{saved:?}");
    for (way, from) in [("backup", &destination.url), ("snapshot", &file)] {
        let mut member = Server::prepare(Kind::Keystead, &[], &[]).expect("it is built");
        let flags = member_flags(&member).join(" ");
        command(&source, &format!("{way} restore {from} {flags}"), "").await;
        member.restart().await;
        write(&member, way).await;
        let recorder = destination.record(slice::from_ref(&member), &[]).await;
        recorder.process.logs("stored a snapshot").await;
        recorder.stop().await;
    }
    // With several histories, this would need --chain.
    assert_eq!(
        keys(&mut destination.restored(&[]).await).await,
        "old snapshot"
    );
}

#[tokio::test]
async fn two_clusters_with_one_id_cannot_share_a_backup_location() {
    futures::future::join_all(both_kinds().map(keep_apart)).await;
}

async fn keep_apart(kind: Kind) {
    // The cluster id follows from the peer URL, which a lone member never dials.
    let (url, mut clusters) = (format!("http://{}", free_address()), Vec::new());
    for keys in [&["production"][..], &["staging1", "staging2"]] {
        let Some(mut server) = Server::start(kind, &[], &[]).await else {
            return;
        };
        server.kill();
        server.wipe();
        server.set_flag("--initial-advertise-peer-urls", &url);
        server.set_flag("--initial-cluster", &format!("default={url}"));
        server.restart().await;
        for key in keys {
            write(&server, key).await;
        }
        clusters.push(server);
    }
    let destination = Destination::new();
    let first = destination.recording(&clusters[0], &[]).await;
    let mut second = destination.record(&clusters[1..], &[]).await;
    assert!(!second.process.ended().await.success());
    assert_says(&second.process.log(), "another backup agent writes to");
    assert_says(
        &destination.restore_file(&[]).expect("restored"),
        "Saved 1 keys",
    );

    // Without the first recorder, the second cluster may be the first one's replacement.
    first.stop().await;
    destination.recording(&clusters[1], &[]).await.stop().await;
    let refused = destination
        .restore_file(&[])
        .expect_err("either may be wanted");
    assert_says(&refused, "the backup has several histories");
}
