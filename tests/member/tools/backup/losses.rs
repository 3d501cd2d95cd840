//! The lag tells what can be restored: a running recorder notices what vanishes, and cleans up
//! after killed ones.

use std::fs::{self, File};
use std::time::{Duration, SystemTime};

use keystead_tests::{Server, eventually};

use super::{Destination, assert_says};
use crate::nameserver::process::get;

const STORAGE_ERRORS: &str = "errors_total{side=\"storage\"}";

#[tokio::test]
async fn an_agent_reports_and_replaces_what_vanishes() {
    // The parts of the paths that vanish: one chunk, the snapshots, and everything.
    for part in ["-rev2-", "/snapshots/", ""] {
        let (destination, source) = (Destination::new(), Server::keystead().await);
        let recorder = destination.recording(&source, &[]).await;
        for key in ["a", "b"] {
            recorder.stores(&source, key).await;
        }
        destination
            .files(part)
            .iter()
            .for_each(|file| drop(fs::remove_file(file)));
        recorder.reports(STORAGE_ERRORS, |it| it > 0.0).await;
        recorder.reports("lag_seconds", |it| it < 2.0).await;
        assert_says(&destination.restore_file(&[]).expect(part), "Saved 2 keys");
    }
}

#[tokio::test]
async fn missing_objects_are_reported_even_without_a_primary() {
    let (destination, mut source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    let revision = recorder.stores(&source, "a").await as f64;
    recorder.stop().await;
    source.kill();
    let recorder = destination
        .record_at(&source.address().to_string(), &[])
        .await;
    recorder.reports("revision", |it| it == revision).await;

    let snapshot = destination.files("_parts1.1").remove(0);
    let away = destination.dir.path().join("away");
    fs::rename(&snapshot, &away).expect("moved");
    recorder.reports("lag_seconds", f64::is_infinite).await;
    assert_eq!(recorder.metric("revision").await, 0.0);

    fs::rename(&away, &snapshot).expect("moved back");
    recorder.reports("lag_seconds", f64::is_finite).await;
    assert_eq!(recorder.metric("revision").await, revision);
}

#[tokio::test]
async fn an_agent_that_starts_without_its_cluster_shows_the_lag_of_what_is_stored() {
    let (destination, mut source) = (Destination::new(), Server::keystead().await);
    let recorder = destination.recording(&source, &[]).await;
    let revision = recorder.stores(&source, "a").await;
    source.kill();
    recorder.reports("lag_seconds", |it| it > 3.0).await;
    drop(recorder);
    let endpoints = source.address().to_string();
    let recorder = destination.record_at(&endpoints, &[]).await;
    recorder
        .reports("revision", |it| it == revision as f64)
        .await;
    assert!((3.0..f64::INFINITY).contains(&recorder.metric("lag_seconds").await));

    let empty = Destination::new();
    let recorder = empty.record_at(&endpoints, &[]).await;
    assert_eq!(recorder.metric("lag_seconds").await, f64::INFINITY);
}

#[tokio::test]
async fn an_agent_is_ready_only_after_it_has_stored_a_restorable_state() {
    let (destination, mut source) = (Destination::new(), Server::keystead().await);
    let agent = destination.recording(&source, &[]).await;
    let is_ready = async || (get(agent.http, "/readyz").await.0 == 200).then_some(());
    eventually("its readiness", is_ready).await;
    agent.stop().await;
    source.kill();

    for (destination, cause) in [
        (destination, "stored nothing"),
        (Destination::new(), "no restorable state"),
    ] {
        let agent = destination
            .record_at(&source.address().to_string(), &[])
            .await;
        eventually(cause, async || {
            let (status, text) = get(agent.http, "/readyz").await;
            assert_eq!(status, 503);
            assert_eq!(get(agent.http, "/metrics?ready").await.0, 503);
            text.contains(cause).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn the_files_of_a_killed_recorder_are_removed() {
    let (destination, source) = (Destination::new(), Server::keystead().await);
    destination.recording(&source, &[]).await.stop().await;
    let copy = destination
        .dir
        .path()
        .join("keystead-scratch-killed/snapshot");
    let draft = destination
        .files("_parts1.1")
        .remove(0)
        .with_extension("2#1");
    fs::create_dir(copy.with_file_name("")).expect("created");
    for file in [&copy, &draft] {
        let earlier = SystemTime::now() - Duration::from_secs(3600);
        File::create(file)
            .and_then(|it| it.set_modified(earlier))
            .expect("written");
    }
    let _recorder = destination
        .recording(&source, &["--snapshot-interval=200ms"])
        .await;
    let is_clean = async || (!copy.exists() && !draft.exists()).then_some(());
    eventually("their removal", is_clean).await;
}
