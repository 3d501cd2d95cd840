//! The backup agent's wall clock jumps. That changes neither the order of the chains, nor the lag,
//! nor what is kept.

use std::fs;
use std::path::{Path, PathBuf};

use keystead_tests::{Server, eventually, skip};

use super::{Destination, assert_says};

/// A destination whose commands read their wall clock through libfaketime.
fn place_with_clock() -> Option<Destination> {
    let directories = fs::read_dir("/usr/lib").into_iter().flatten().flatten();
    let mut libraries = directories.map(|it| it.path().join("faketime/libfaketimeMT.so.1"));
    let Some(library) = libraries.find(|it| it.exists()) else {
        skip("libfaketime is not installed");
        return None;
    };
    let mut destination = Destination::new();
    destination.environment.extend([
        format!("LD_PRELOAD={}", library.display()),
        format!(
            "FAKETIME_TIMESTAMP_FILE={}",
            clock(destination.dir.path()).display()
        ),
        "FAKETIME_NO_CACHE=1".to_owned(),
        "FAKETIME_DONT_FAKE_MONOTONIC=1".to_owned(),
    ]);
    set_clock(&destination, "+0");
    Some(destination)
}

fn clock(dir: &Path) -> PathBuf {
    dir.join("clock")
}

fn set_clock(destination: &Destination, offset: &str) {
    let draft = destination.dir.path().join("next-clock");
    fs::write(&draft, offset).expect("written");
    fs::rename(draft, clock(destination.dir.path())).expect("renamed");
}

#[tokio::test]
#[ignore = "needs libfaketime"]
async fn a_clock_that_was_a_month_ahead_removes_nothing_and_hides_no_lag() {
    let Some(destination) = place_with_clock() else {
        return;
    };
    let mut source = Server::keystead().await;
    // The retention works when a recorder starts, and would find a later snapshot that is a month
    // old.
    let recorder = destination
        .recording(&source, &["--snapshot-interval=300ms"])
        .await;
    recorder.stores(&source, "a").await;
    let has_later = async || {
        destination
            .files("-rev2-")
            .into_iter()
            .find(|it| it.to_string_lossy().contains(".stored"))
    };
    eventually("a later snapshot", has_later).await;
    recorder.stop().await;
    set_clock(&destination, "+30d");
    let recorder = destination.recording(&source, &[]).await;
    recorder.stores(&source, "b").await;

    set_clock(&destination, "+0");
    recorder.reports("chains_total", |it| it == 1.0).await;
    recorder.stores(&source, "c").await;
    source.kill();
    recorder.reports("lag_seconds", |it| it > 2.0).await;
    drop(recorder);
    assert_says(
        &destination.restore_file(&["--revision=1"]).expect("kept"),
        "Saved 0 keys",
    );
    assert_says(
        &destination.restore_file(&[]).expect("restored"),
        "Saved 3 keys",
    );
    let last = destination.list()["spans"][1]["last"]["time"].clone();
    let time = format!("--time={}", last.as_str().expect("a time"));
    assert_says(
        &destination.restore_file(&[&time]).expect("restored"),
        "Saved 3 keys",
    );
    destination.verify();
}
