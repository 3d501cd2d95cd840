//! A cluster that lost all its members comes back from one file.

use std::path::PathBuf;
use std::process::Command;

use keystead_proto::etcdserverpb::RangeRequest;
use keystead_tests::{Cluster, Kind, TINY_LIMITS, Unary, keystead, optional_oracle, output_of};
use tempfile::TempDir;

use super::{restore, save};
use crate::conformance::requests::{get, put};

const BUMP: i64 = 1_000_000;

/// Starts three members, saves a snapshot and deletes all their data. Returns the snapshot and its
/// revision.
async fn lost_cluster() -> (Cluster, TempDir, PathBuf, i64) {
    let cluster = Cluster::start(Kind::Keystead, 3, &TINY_LIMITS).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    for number in 0..50 {
        let put = put(&format!("k{}", number % 20), &number.to_string());
        put.send(cluster.channel(0)).await.expect("a put");
    }
    let revision = cluster.assert_equal().await;
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("backup.db");
    save(&cluster.members()[1], &file);
    for member in 0..3 {
        cluster.member(member).kill();
        cluster.member(member).wipe();
    }
    (cluster, directory, file, revision)
}

async fn assert_recovered(cluster: &mut Cluster, revision: i64) {
    cluster.ready().await;
    assert_eq!(cluster.assert_equal().await, revision);
    for member in 0..3 {
        let found = get("k9").send(cluster.channel(member)).await;
        assert_eq!(found.expect("a range").kvs[0].value, "49");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_cluster_is_recovered_from_one_file() {
    recover_with([&keystead(); 3]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn several_members_need_one_new_revision_and_the_refusal_prints_it() {
    let (mut cluster, _directory, file, lost) = lost_cluster().await;
    let mut command = Command::new(keystead());
    command.args(["snapshot", "restore"]).arg(&file);
    for flag in [
        "--name",
        "--data-dir",
        "--initial-cluster",
        "--initial-advertise-peer-urls",
    ] {
        command.args([flag, cluster.member(0).flag(flag)]);
    }
    let refused = output_of(&mut command);
    assert!(!refused.status.success(), "{refused:?}");
    let said = String::from_utf8_lossy(&refused.stderr);
    let (_, advice) = said.split_once("--bump-to-revision ").expect("a revision");
    let (printed, _) = advice.split_once('.').expect("a sentence");

    for member in 0..3 {
        let bump = ["--bump-to-revision", printed];
        let restored = restore(&keystead(), cluster.member(member), &file, &bump);
        assert!(restored.status.success(), "{restored:?}");
        cluster.member(member).launch();
    }
    let revision = printed.parse().expect("a number");
    assert!(revision > lost + BUMP);
    assert_recovered(&mut cluster, revision).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_etcdutl_has_restored_form_a_cluster_with_the_others() {
    if let Some(etcdutl) = optional_oracle("etcdutl") {
        recover_with([&etcdutl, &etcdutl, &keystead()]).await;
    }
}

async fn recover_with(programs: [&PathBuf; 3]) {
    let (mut cluster, _directory, file, revision) = lost_cluster().await;
    let bump = ["--bump-revision", &BUMP.to_string(), "--mark-compacted"];
    for (member, program) in programs.into_iter().enumerate() {
        let restored = restore(program, cluster.member(member), &file, &bump);
        assert!(restored.status.success(), "{restored:?}");
    }
    // The last member must follow a leader that the first two have elected.
    cluster.member(0).launch();
    cluster.member(1).restart().await;
    cluster.member(2).launch();
    assert_recovered(&mut cluster, revision + BUMP).await;
    let old = RangeRequest {
        revision,
        ..get("k9")
    };
    let refused = old.send(cluster.channel(0)).await;
    let refused = refused.expect_err("the revision belongs to the lost cluster");
    assert!(
        refused.message().contains("has been compacted"),
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_not_restored_gets_the_data_from_the_others() {
    let (mut cluster, _directory, file, revision) = lost_cluster().await;
    for member in 0..2 {
        let restored = restore(&keystead(), cluster.member(member), &file, &[]);
        assert!(restored.status.success(), "{restored:?}");
    }
    (0..3).for_each(|member| cluster.member(member).launch());
    assert_recovered(&mut cluster, revision).await;
}
