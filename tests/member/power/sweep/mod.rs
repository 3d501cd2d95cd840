//! Lets the n-th file operation of a procedure fail: of a start, a migration, a checkpoint, a
//! defragmentation, the installation of a snapshot and a restore. The member may end with an error,
//! but its next start must have all acknowledged data. The long run tries every n.

mod data;
mod trial;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use keystead_proto::etcdserverpb::DefragmentRequest;
use keystead_tests::{
    Cluster, Kind, LossyDirectory, Server, Unary, eventually, keystead, oldest_segment, oracle,
    output_of,
};

use super::faults::disarm;
use crate::conformance::requests::{compact, put};
use data::{Data, copy_durably};
use trial::sweep;

/// Small files, so that a trial is short.
const LIMITS: [&str; 5] = [
    "--wal-segment-bytes=65536",
    "--unflushed-limit-bytes=262144",
    "--flush-bytes=16384",
    "--flush-interval",
    "20ms",
];

#[tokio::test]
#[ignore = "needs FUSE"]
async fn a_failed_first_start_leaves_a_directory_that_starts() {
    let empty = tempfile::tempdir().expect("a directory");
    sweep_start(empty.path(), &Data::default()).await;
}

#[tokio::test]
#[ignore = "needs FUSE"]
async fn a_failed_start_loses_no_data() {
    let (mut server, data) = filled().await;
    server.kill();
    // What a crash in a defragmentation and a checkpoint leaves.
    let store = data_dir(&server).join("member/store");
    copy_durably(&store.join("env-00000001"), &store.join("env-00000002"));
    fs::write(store.join("index.new"), "cut short").expect("written");
    sweep_start(&data_dir(&server), &data).await;
}

#[tokio::test]
#[ignore = "needs FUSE"]
async fn a_failed_migration_of_an_earlier_release_loses_no_data() {
    let archive = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../tests/member/upgrade/directories/2611bff.tar.gz");
    let unpacked = tempfile::tempdir().expect("a directory");
    let mut tar = Command::new("tar");
    assert!(succeeds(
        tar.arg("-xzf").arg(archive).current_dir(&unpacked)
    ));
    let (earlier, migrated) = (
        unpacked.path().join("data"),
        unpacked.path().join("migrated"),
    );
    copy_durably(&earlier, &migrated);
    let mut server = Server::keystead_at(&migrated, &LIMITS);
    server.restart().await;
    sweep_start(&earlier, &Data::of(&server).await).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_failed_conversion_of_what_etcdutl_restored_loses_no_data() {
    let Some(etcdutl) = oracle("etcdutl") else {
        return;
    };
    let (server, data) = filled().await;
    let restored = server.directory().join("restored");
    assert!(restore(&etcdutl, &save(&server), &restored));
    // etcd's log has a few records and then 64 MB of zeros, which each trial would copy.
    for file in fs::read_dir(restored.join("member/wal")).expect("etcd's log") {
        let file = File::options()
            .write(true)
            .open(file.expect("a file").path());
        file.and_then(|file| file.set_len(64 << 10)).expect("cut");
    }
    sweep_start(&restored, &data).await;
}

#[tokio::test]
#[ignore = "needs FUSE"]
async fn a_failed_checkpoint_loses_no_data() {
    let arguments = ["--checkpoint-interval=50ms"];
    sweep_running(&arguments, async |server, directory, data| {
        // The first checkpoint may have begun before the fault was planned.
        for key in ["first", "second"] {
            let renames = || directory.disk.commit_points().len();
            let before = renames();
            data.write(server, put(key, "")).await;
            eventually("a checkpoint", async || (renames() > before).then_some(())).await;
        }
        true
    })
    .await;
}

#[tokio::test]
#[ignore = "needs FUSE"]
async fn a_failed_defragmentation_loses_no_data() {
    sweep_running(&[], async |server, _, _| {
        DefragmentRequest {}.send(server.channel()).await.is_ok()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn a_failed_installation_of_a_snapshot_loses_no_data() {
    const FOLLOWER: usize = 2;
    let Some(mut directory) = LossyDirectory::mount() else {
        return;
    };
    let cluster = Cluster::prepare(Kind::Keystead, 3, &LIMITS).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let path = directory.data().display().to_string();
    cluster.member(FOLLOWER).set_flag("--data-dir", &path);
    (0..FOLLOWER).for_each(|member| cluster.member(member).launch());
    cluster.ready().await;
    cluster.member(FOLLOWER).restart().await;
    let mut data = Data::default();
    let marker = directory.data().join("member/INSTALLING");
    let installed = |server: &Server| server.log().matches("taking a snapshot").count();
    sweep(async |trial| {
        disarm(&cluster.channel(FOLLOWER)).await;
        cluster.member(FOLLOWER).kill();
        purge_logs(&cluster.members()[..FOLLOWER], &mut data).await;
        let follower = cluster.member(FOLLOWER);
        let before = installed(follower);
        let catching_up = async {
            let responses = follower.try_restart().await.is_ok();
            let is_installed = async || (!responses || !marker.exists()).then_some(());
            eventually("the log to be purged", is_installed).await;
            responses
        };
        trial.run(&directory.disk, catching_up).await;
        trial.recover(follower, &mut directory, &mut data).await;
        assert!(installed(follower) > before, "it needed no snapshot");
    })
    .await;
    // At the revision of a compaction, the members that ran it respond with the hash from before
    // it.
    disarm(&cluster.channel(FOLLOWER)).await;
    let write = async || put("last", "").send(cluster.channel(FOLLOWER)).await.ok();
    eventually("a write", write).await;
    cluster.assert_equal().await;
}

#[tokio::test]
#[ignore = "needs FUSE"]
async fn a_failed_restore_is_complete_or_can_be_repeated() {
    let (source, data) = filled().await;
    let file = save(&source);
    if LossyDirectory::mount().is_none() {
        return;
    }
    sweep(async |trial| {
        let mut directory = LossyDirectory::mount().expect("it worked before");
        let path = directory.data();
        let restoring = async { restore(&keystead(), &file, &path) };
        let succeeded = trial.run(&directory.disk, restoring).await;
        trial.interrupt(&mut directory);
        if !succeeded {
            // It is refused if the first one was complete. The start tells.
            restore(&keystead(), &file, &path);
        }
        let mut server = Server::keystead_at(&path, &LIMITS);
        trial
            .recover(&mut server, &mut directory, &mut data.clone())
            .await;
    })
    .await;
}

/// Sweeps the start on a copy of the data directory `origin`.
async fn sweep_start(origin: &Path, data: &Data) {
    if LossyDirectory::mount().is_none() {
        return;
    }
    sweep(async |trial| {
        let (mut directory, mut server) = on_copy(origin, &[]);
        let starting = async { server.try_restart().await.is_ok() };
        trial.run(&directory.disk, starting).await;
        trial
            .recover(&mut server, &mut directory, &mut data.clone())
            .await;
    })
    .await;
}

/// Sweeps what `work` makes a running member do.
async fn sweep_running(
    arguments: &[&str],
    work: impl AsyncFn(&Server, &LossyDirectory, &mut Data) -> bool,
) {
    if LossyDirectory::mount().is_none() {
        return;
    }
    let (mut origin, data) = filled().await;
    origin.kill();
    sweep(async |trial| {
        let (mut directory, mut server) = on_copy(&data_dir(&origin), arguments);
        let mut data = data.clone();
        server.restart().await;
        // This flushes what the start has replayed.
        data.try_to_add(&server).await;
        trial
            .run(&directory.disk, work(&server, &directory, &mut data))
            .await;
        trial.recover(&mut server, &mut directory, &mut data).await;
    })
    .await;
}

/// A new disk with a copy of the data directory `origin`, and a member for it that is not started
/// yet.
fn on_copy(origin: &Path, arguments: &[&str]) -> (LossyDirectory, Server) {
    let directory = LossyDirectory::mount().expect("it worked before");
    copy_durably(origin, &directory.data());
    let server = Server::keystead_at(&directory.data(), &[&LIMITS, arguments].concat());
    (directory, server)
}

/// A running member with a checkpoint, keys that only its store has, and keys that only its log
/// has.
async fn filled() -> (Server, Data) {
    let server = Server::start(Kind::Keystead, &LIMITS, &[]).await;
    let mut server = server.expect("only etcd may be missing");
    let mut data = Data::default();
    for number in 0..20 {
        let request = put(&format!("stored/{}", number % 15), "value");
        data.write(&server, request).await.expect("a write");
    }
    purge_logs(std::slice::from_ref(&server), &mut data).await;
    server.terminate();
    server.set_flag("--flush-interval", "1h");
    server.restart().await;
    data.write(&server, put("logged", "value"))
        .await
        .expect("a write");
    (server, data)
}

/// Writes until the logs of these members have none of their present entries, and compacts.
async fn purge_logs(members: &[Server], data: &mut Data) {
    let newest: Vec<_> = members.iter().map(newest_segment).collect();
    let is_purged =
        |(member, newest): (&Server, &u64)| oldest_segment(&data_dir(member)) > Some(*newest);
    let revision = eventually("the logs to be purged", async || {
        let request = put("large", &"v".repeat(40_000));
        let revision = data.write(&members[0], request).await?;
        members
            .iter()
            .zip(&newest)
            .all(is_purged)
            .then_some(revision)
    })
    .await;
    compact(revision)
        .send(members[0].channel())
        .await
        .expect("a compaction");
}

fn newest_segment(server: &Server) -> u64 {
    let files = fs::read_dir(data_dir(server).join("member/wal")).expect("the member has a log");
    let number = |file: fs::DirEntry| {
        u64::from_str_radix(file.file_name().to_str()?.strip_suffix(".wal")?, 16).ok()
    };
    files.flatten().filter_map(number).max().expect("a segment")
}

fn data_dir(server: &Server) -> PathBuf {
    server.flag("--data-dir").into()
}

/// Saves a snapshot of the member, and returns its path.
fn save(server: &Server) -> PathBuf {
    let (file, endpoint) = (
        server.directory().join("saved"),
        server.address().to_string(),
    );
    let words = ["snapshot", "save", "--endpoints", &endpoint];
    assert!(succeeds(Command::new(keystead()).args(words).arg(&file)));
    file
}

fn restore(program: &Path, file: &Path, data_dir: &Path) -> bool {
    let mut command = Command::new(program);
    command
        .args(["snapshot", "restore", "--bump-revision=0"])
        .arg(file);
    succeeds(command.arg("--data-dir").arg(data_dir))
}

/// Runs a program, which may fail but must not crash.
fn succeeds(command: &mut Command) -> bool {
    let output = output_of(command);
    assert!(matches!(output.status.code(), Some(0..100)), "{output:?}");
    if !output.status.success() {
        println!("{}", String::from_utf8_lossy(&output.stderr));
    }
    output.status.success()
}
