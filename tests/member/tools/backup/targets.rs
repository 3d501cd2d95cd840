//! The states that a restore can be asked for, and what it makes of them.

use std::process::Command;
use std::time::Duration;

use jiff::Timestamp;
use keystead_proto::etcdserverpb::{AuthRoleAddRequest, AuthRoleListRequest, LeaseLeasesRequest};
use keystead_tests::{Cluster, Kind, Server, Session, oracle, output_of};

use super::{Destination, assert_says, errors, keys, member_flags, write};
use crate::conformance::requests::{compact, delete_range, grant};

#[tokio::test]
async fn a_mistaken_deletion_is_undone_by_revision_and_by_time() {
    let (destination, mut s) = (Destination::new(), Session::new(Server::keystead().await));
    let recorder = destination.recording(s.server(), &[]).await;
    write(s.server(), "a").await;
    let before = write(s.server(), "b").await;
    s.call(grant(7, 5000)).await.expect("a lease");
    let name = "late".to_owned();
    s.call(AuthRoleAddRequest { name }).await.expect("a role");
    recorder.stop().await;
    let time = destination.list()["spans"][0]["last"]["time"].clone();
    let time = format!("--time={}", time.as_str().expect("a time"));

    let recorder = destination.recording(s.server(), &[]).await;
    s.call(delete_range("a", "z")).await.expect("a deletion");
    s.call(compact(before + 1)).await.expect("a compaction");
    recorder.stores(s.server(), "c").await;
    recorder.stop().await;
    for target in [format!("--revision={before}"), time] {
        let mut restored = destination.restored(&[&target]).await;
        assert_eq!(keys(&mut restored).await, "a b");
        let leases = restored.call(LeaseLeasesRequest {}).await.expect("a list");
        let roles = restored.call(AuthRoleListRequest {}).await.expect("a list");
        assert_eq!(
            (leases.leases.len(), roles.roles),
            (1, vec!["late".to_owned()])
        );
    }
    for (target, reason) in [
        (
            "--revision=99",
            "the last state that can be restored is revision 5",
        ),
        (
            "--time=2999-01-01 10:00",
            "the last state that can be restored is",
        ),
        ("--time=1d ago", "the backup begins with revision 1"),
        ("--chain=00000000", "the backup has no chain 00000000"),
    ] {
        assert_says(
            &destination.restore_file(&[target]).expect_err(target),
            reason,
        );
    }
}

#[tokio::test]
async fn a_time_at_which_no_agent_knew_the_state_is_refused() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    let known = recorder.stores(&source, "a").await;
    recorder.stop().await;
    write(&source, "unseen").await;
    // A restore accepts a state that is up to 5 s older than the time.
    tokio::time::sleep(Duration::from_secs(6)).await;
    let time = format!("--time={}", Timestamp::now());
    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "b").await;
    recorder.stop().await;

    let refused = destination
        .restore_file(&[&time])
        .expect_err("it lacks a key");
    assert_says(&refused, &format!("specify revision {known} "));
}

#[tokio::test]
async fn the_history_of_a_restored_source_is_kept_apart() {
    let (destination, mut source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    for key in ["a", "old1", "old2"] {
        recorder.stores(&source, key).await;
    }
    recorder.stop().await;
    source.kill();
    source.wipe();
    assert!(
        destination
            .restore_to(&source, &["--revision=2"])
            .status
            .success()
    );
    source.restart().await;
    write(&source, "new1").await;
    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "new2").await;
    recorder.stop().await;

    destination.verify();
    assert_eq!(destination.spans(), [(1, 4), (3, 4)]);
    assert_eq!(
        keys(&mut destination.restored(&[]).await).await,
        "a new1 new2"
    );
    let refused = destination
        .restore_file(&["--revision=4"])
        .expect_err("both have it");
    assert_says(&refused, "choose one with --chain");
    let old = destination.list()["spans"][0]["chain"].clone();
    let old = ["--revision=4", "--chain", old.as_str().expect("an id")];
    assert_eq!(
        keys(&mut destination.restored(&old).await).await,
        "a old1 old2"
    );
}

/// Both restored members have the same log, so only their revisions differ.
#[tokio::test]
async fn a_source_that_is_restored_twice_gets_two_chains() {
    let (destination, mut source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "a").await;
    recorder.stores(&source, "b").await;
    drop(recorder);
    let second = Destination::new();
    for revision in ["--revision=2", "--revision=3"] {
        source.kill();
        source.wipe();
        assert!(
            destination
                .restore_to(&source, &[revision])
                .status
                .success()
        );
        source.restart().await;
        second.recording(&source, &[]).await.stop().await;
    }
    assert_eq!(second.spans(), [(2, 2), (3, 3)]);

    source.kill();
    source.wipe();
    source.restart().await;
    second.recording(&source, &[]).await.stop().await;
    let refused = second.restore_file(&[]).expect_err("the source is empty");
    for (span, revision) in [(1, 3), (2, 1)] {
        let chain = second.list()["spans"][span]["chain"].clone();
        let chain = chain.as_str().expect("an id");
        let choice = format!("--chain {chain}  ends with revision {revision}");
        assert_says(&refused, &choice);
        let restored = second.restore_file(&["--chain", chain]).expect("restored");
        assert_says(&restored, &format!("keys at revision {revision}"));
    }
}

#[tokio::test]
async fn revisions_rise_when_one_state_is_restored_again() {
    const FIRST: i64 = 17_673_662_450_000;
    let (destination, mut source) = (Destination::new(), Server::keystead().await);
    write(&source, "a").await;
    destination.recording(&source, &[]).await.stop().await;
    source.kill();
    source.wipe();
    for revision in [FIRST, FIRST + 10_000] {
        let flags = ["--revision=2", &format!("--bump-to-revision={revision}")];
        assert!(destination.restore_to(&source, &flags).status.success());
        source.restart().await;
        let recorder = destination.recording(&source, &[]).await;
        assert_eq!(recorder.stores(&source, "b").await, revision + 1);
        recorder.stop().await;

        source.kill();
        source.wipe();
        let refused = errors(&destination.restore_to(&source, &flags));
        assert_says(&refused, &format!("has reached revision {}", revision + 1));
        let flags = ["--revision=2", "--bump-revision=1000", "--mark-compacted"];
        let refused = destination.restore_to(&source, &flags);
        assert_says(&errors(&refused), "the new revision is too low");
    }
    destination.verify();
}

#[tokio::test]
async fn revisions_rise_with_every_restore_that_has_no_flag() {
    let (destination, mut source) = (Destination::new(), Server::keystead().await);
    write(&source, "a").await;
    destination.recording(&source, &[]).await.stop().await;
    let mut highest = write(&source, "lost").await;
    for _ in 0..2 {
        source.kill();
        source.wipe();
        let restored = destination.run("restore", &member_flags(&source));
        assert!(restored.status.success(), "{restored:?}");
        source.restart().await;
        let revision = write(&source, "lost").await;
        assert!(revision > std::mem::replace(&mut highest, revision));
    }
}

#[tokio::test]
async fn members_are_not_restored_from_a_revision_that_may_still_change() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    let last = format!("--revision={}", recorder.stores(&source, "a").await);
    let cluster = Cluster::prepare(Kind::Keystead, 2, &[]).await;
    let mut cluster = cluster.expect("it is built");
    let flags = [&last, "--bump-revision=1000", "--mark-compacted"];
    let refused = destination.restore_to(cluster.member(0), &flags);
    assert_says(&errors(&refused), "stop the agent");

    recorder.stop().await;
    let restored = destination.restore_to(cluster.member(0), &flags);
    assert!(restored.status.success(), "{restored:?}");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_cluster_and_an_etcd_start_from_a_backup() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "a").await;
    recorder.stores(&source, "b").await;
    drop(recorder);

    let cluster = Cluster::prepare(Kind::Keystead, 2, &[]).await;
    let mut cluster = cluster.expect("it is built");
    for target in [&[][..], &["--time=0s ago"]] {
        let refused = destination.restore_to(cluster.member(0), target);
        assert_says(&errors(&refused), "all members need the same state");
    }
    for member in 0..2 {
        let flags = ["--revision=2", "--bump-revision=1000", "--mark-compacted"];
        let restored = destination.restore_to(cluster.member(member), &flags);
        assert!(restored.status.success(), "{restored:?}");
        cluster.member(member).launch();
    }
    cluster.ready().await;
    assert_eq!(cluster.assert_equal().await, 1002);

    let (Some(mut etcd), Some(etcdutl)) =
        (Server::prepare(Kind::Etcd, &[], &[]), oracle("etcdutl"))
    else {
        return;
    };
    let file = destination
        .dir
        .path()
        .join("for-etcd.db")
        .display()
        .to_string();
    assert!(
        destination
            .run("restore", &["--snapshot-file", &file])
            .status
            .success()
    );
    let mut restore = Command::new(etcdutl);
    restore.args(["snapshot", "restore", &file]);
    for flag in [
        "--data-dir",
        "--initial-cluster",
        "--initial-advertise-peer-urls",
    ] {
        restore.args([flag, etcd.flag(flag)]);
    }
    let restored = output_of(&mut restore);
    assert!(restored.status.success(), "{restored:?}");
    etcd.restart().await;
    assert_eq!(keys(&mut Session::new(etcd)).await, "a b");
}
