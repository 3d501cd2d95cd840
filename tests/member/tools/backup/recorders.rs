//! Recorders that run twice, lose their leader or their storage, are stopped, and remove what is
//! old.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use keystead_tests::{Cluster, Kind, Relay, Server, eventually};

use super::{Destination, assert_says, keys, write};

#[tokio::test]
async fn two_agents_share_a_chain_and_either_may_die() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let first = destination.recording(&source, &[]).await;
    first.stores(&source, "a").await;
    let second = destination
        .recording(&source, &["--write-interval=170ms"])
        .await;
    let revision = first.stores(&source, "b").await;
    second.reports("revision", |it| it >= revision as f64).await;
    drop(first);
    let last = second.stores(&source, "c").await;
    drop(second);
    assert_eq!(destination.spans(), [(1, last)]);
    destination.verify();

    // Each has written a chunk with `b`, unless both did in the same millisecond.
    let with_b = destination.files(&format!("-rev{revision}-")).into_iter();
    let with_b = Vec::from_iter(with_b.filter(|it| it.to_string_lossy().contains("-rev2-")));
    if let [chunk, _, ..] = &with_b[..] {
        fs::write(chunk, "damaged").expect("written");
    }
    assert_eq!(keys(&mut destination.restored(&[]).await).await, "a b c");
}

#[tokio::test]
async fn a_chain_continues_at_the_new_endpoints_of_a_profile() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let (old, profile) = (
        Relay::before(source.address()).await,
        destination.dir.path(),
    );
    let list = |address: String| fs::write(profile.join("endpoints"), address).expect("written");
    list(old.address().to_string());
    let flag = format!("--profile={}", profile.display());
    let recorder = destination.record_with(&[&flag]).await;
    recorder
        .reports("snapshot_timestamp_seconds", |it| it > 0.0)
        .await;

    old.stall(true);
    list(source.address().to_string());
    let last = recorder.stores(&source, "a").await;
    assert_eq!(destination.spans(), [(1, last)]);
}

#[tokio::test]
async fn a_chain_continues_across_a_change_of_leader() {
    let cluster = Cluster::start(Kind::Keystead, 3, &[]).await;
    let (destination, mut cluster) = (Destination::new(), cluster.expect("it is built"));
    let recorder = destination.record(cluster.members(), &[]).await;
    recorder.reports("revision", |it| it >= 1.0).await;
    for (member, key) in ["a", "b", "c"].into_iter().enumerate() {
        cluster.member(member).kill();
        cluster.leader().await;
        let other = &cluster.members()[(member + 1) % 3];
        recorder.stores(other, key).await;
        cluster.member(member).restart().await;
    }
    let last = recorder.stores(&cluster.members()[0], "c").await;
    drop(recorder);
    assert_eq!(destination.spans(), [(1, last)]);
    assert_eq!(keys(&mut destination.restored(&[]).await).await, "a b c");
}

#[tokio::test]
async fn changes_are_queued_and_the_lag_grows_during_a_storage_outage() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    let mode = fs::metadata(&destination.url)
        .expect("it was created")
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o700);
    let stored = recorder.stores(&source, "a").await;
    // A write that has begun would create the directory again, but not in the destination of a
    // file.
    let away = destination.dir.path().join("away");
    fs::rename(&destination.url, &away).expect("moved");
    while fs::write(&destination.url, "").is_err() {
        fs::remove_dir_all(&destination.url).ok();
    }
    let last = write(&source, "b").await;
    recorder
        .reports("errors_total{side=\"storage\"}", |it| it > 0.0)
        .await;
    recorder.reports("lag_seconds", |it| it > 2.0).await;
    assert_eq!(recorder.metric("revision").await, stored as f64);
    fs::remove_file(&destination.url).expect("removed");
    fs::rename(&away, &destination.url).expect("moved back");
    recorder.reports("revision", |it| it == last as f64).await;
    recorder.reports("lag_seconds", |it| it < 2.0).await;
    drop(recorder);
    assert_eq!(destination.spans(), [(1, last)]);
}

#[tokio::test]
async fn an_agent_that_was_killed_before_its_first_head_leaves_a_valid_backup() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    write(&source, "a").await;
    destination.recording(&source, &[]).await.stop().await;
    let remove = |part| {
        for file in destination.files(part) {
            fs::remove_file(file).expect("removed");
        }
    };
    remove("/heads/");
    let verified = destination.run("verify", &[]);
    assert!(
        !verified.status.success(),
        "the marker proves that a head was lost"
    );
    remove(".stored");
    destination.verify();

    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "b").await;
    recorder.stop().await;
    destination.verify();
    assert_eq!(keys(&mut destination.restored(&[]).await).await, "a b");
}

#[tokio::test]
async fn an_idle_cluster_makes_no_chunks_and_sigterm_stores_the_last_one() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    let before = destination.files("/heads/");
    let is_renewed = async || {
        let heads = destination.files("/heads/");
        (heads.last() > before.last()).then_some(())
    };
    eventually("a later head", is_renewed).await;
    recorder.reports("lag_seconds", |it| it < 2.0).await;
    drop(recorder);
    // A new member logs its attributes and the cluster's version at some time.
    assert!(destination.files("/changes/").len() <= 2);

    let recorder = destination
        .recording(&source, &["--write-interval=1h"])
        .await;
    for key in ["a", "b", "c"] {
        write(&source, key).await;
    }
    recorder.stop().await;
    assert_says(
        &destination.restore_file(&[]).expect("restored"),
        "Saved 3 keys",
    );
}

#[tokio::test]
async fn the_retention_of_two_agents_removes_only_what_is_old() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    let flags = ["--retention=1s", "--snapshot-interval=300ms"];
    let first = destination.recording(&source, &flags).await;
    let second = destination.recording(&source, &flags).await;
    first.stores(&source, "a").await;
    let revision = second.stores(&source, "b").await;
    let is_trimmed = async || {
        first.stores(&source, "c").await;
        let has_old = destination.spans().iter().any(|(from, _)| *from < revision);
        (!has_old).then_some(())
    };
    eventually("the retention", is_trimmed).await;
    first.stop().await;
    second.stop().await;
    // A pass that the stop has interrupted is completed by the next recorder.
    let third = destination.recording(&source, &["--retention=1s"]).await;
    let is_removed = async || destination.files("-rev1-").is_empty().then_some(());
    eventually("the removal", is_removed).await;
    third.stop().await;

    destination.verify();
    let refused = destination
        .restore_file(&["--revision=1"])
        .expect_err("it is removed");
    assert_says(&refused, "the backup begins with revision");
    let (oldest, _) = destination.spans()[0];
    let mut restored = destination
        .restored(&[&format!("--revision={oldest}")])
        .await;
    assert!(keys(&mut restored).await.starts_with("a b"));
}
