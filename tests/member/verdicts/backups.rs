//! The commands of a continuous backup, with faults of the bucket and of the cluster.

use std::process::{Command, Output, Stdio};
use std::thread::sleep;
use std::time::Duration;

use keystead_tests::{free_address, keystead, output_of};
use rustix::process::{Pid, Signal, kill_process};
use tokio::runtime::Handle;

use super::scene::Scene;
use super::steps::{ALL_FAULTS, Fault, Steps, Trial, sweep, sweep_at_once};
use crate::tools::backup::bucket::Bucket;

const URL: &str = "s3://bucket";

fn with_bucket<'a>(command: &'a mut Command, bucket: &Bucket) -> &'a mut Command {
    command.envs([
        ("AWS_ENDPOINT_URL", format!("http://{}", bucket.address)),
        (
            "AWS_METADATA_ENDPOINT",
            format!("http://{}", free_address()),
        ),
        ("AWS_ACCESS_KEY_ID", "key".to_owned()),
        ("AWS_SECRET_ACCESS_KEY", "secret".to_owned()),
    ])
}

/// Runs `keystead backup` with a bucket, in a temporary directory.
fn backup(bucket: &Bucket, words: &[&str]) -> Output {
    let directory = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(keystead());
    command.env_clear().arg("backup").args(words).arg(URL);
    output_of(with_bucket(command.current_dir(&directory), bucket))
}

fn restore(bucket: &Bucket) -> Output {
    backup(bucket, &["restore", "--snapshot-file=restored"])
}

/// Whether a restore has reached this revision.
fn reaches(restore: &Output, revision: i64) -> bool {
    let said = String::from_utf8_lossy(&restore.stderr);
    let saved = said.split_once(" keys at revision ").map(|it| it.1);
    let reached = saved.and_then(|it| it.split(' ').next()?.parse().ok());
    restore.status.success() && reached >= Some(revision)
}

/// Starts an agent, writes a key once the agent has stored a snapshot or has met its fault, and stops
/// it at once. Returns the revision of that key too.
fn record(scene: &Scene, runtime: &Handle, bucket: &Bucket, steps: &Steps) -> (Output, i64) {
    let proxy = scene.private_proxy(steps);
    let line = format!("backup run {URL} --endpoints https://{}", proxy.address);
    let log = tempfile::NamedTempFile::new().expect("a file");
    let mut command = scene.command(&line, &Steps::default());
    command
        .stdout(Stdio::null())
        .stderr(log.reopen().expect("it exists"));
    let mut agent = with_bucket(&mut command, bucket)
        .spawn()
        .expect("it starts");

    let read_log = |log: &tempfile::NamedTempFile| std::fs::read(log.path()).expect("it exists");
    let is_ready = || {
        let said = String::from_utf8_lossy(&read_log(&log)).into_owned();
        said.contains("stored a snapshot") || said.contains("continuing the chain")
    };
    while !steps.has_hit() && !is_ready() && agent.try_wait().expect("a status").is_none() {
        sleep(Duration::from_millis(50));
    }
    let client = scene.site.client("admin", 1);
    let client = client.with_deadline(Duration::from_secs(60));
    let written = runtime.block_on(client.put("app/key", "last"));
    if agent.try_wait().expect("a status").is_none() {
        kill_process(Pid::from_child(&agent), Signal::TERM).expect("it is a child");
    }
    let status = agent.wait().expect("a status");
    let output = Output {
        status,
        stdout: Vec::new(),
        stderr: read_log(&log),
    };
    (output, written.expect("a write").header.revision)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_is_intact_or_restored_only_if_it_has_all_changes() {
    let (scene, runtime, bucket) = (
        Scene::start(1).await,
        Handle::current(),
        Bucket::start(None),
    );
    let record = || record(&scene, &runtime, &bucket, &Steps::default());
    let revision = tokio::task::block_in_place(|| [record(), record()])[1].1;

    sweep(ALL_FAULTS, |steps| {
        bucket.state().steps = Some((steps.clone(), str::to_owned));
        let verified = backup(&bucket, &["verify"]);
        steps.end();
        Trial::of(verified, || reaches(&restore(&bucket), revision))
    });
    sweep(ALL_FAULTS, |steps| {
        bucket.state().steps = Some((steps.clone(), str::to_owned));
        let restored = restore(&bucket);
        let is_whole = reaches(&restored, revision);
        Trial::of(restored, || is_whole)
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_agent_succeeds_only_if_it_has_stored_the_last_change() {
    /// The names of objects have times and random ids, so a step is only their kind.
    fn kind(request: &str) -> String {
        let method = request.split(' ').next().unwrap_or_default();
        let kinds = ["heads", "changes", "snapshots"].into_iter();
        format!(
            "{method} {}",
            String::from_iter(kinds.filter(|it| request.contains(it)))
        )
    }
    let (scene, runtime) = (Scene::start(1).await, Handle::current());
    let faults = match keystead_tests::is_long() {
        true => ALL_FAULTS,
        false => &[Fault::Error],
    };
    tokio::task::block_in_place(|| {
        sweep_at_once(faults, |steps| {
            let bucket = Bucket::start(None);
            bucket.state().steps = Some((steps.clone(), kind));
            let (output, revision) = record(&scene, &runtime, &bucket, steps);
            bucket.state().steps = None;
            Trial::of(output, || reaches(&restore(&bucket), revision))
        });
    });
}
