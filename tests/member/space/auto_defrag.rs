//! A member gives back the free space of its store by itself, and does no harm when it cannot.

use std::fs;
use std::path::Path;

use keystead_lossyfs::HeldReads;
use keystead_proto::etcdserverpb::{DefragmentRequest, HashRequest, StatusRequest};
use keystead_tests::{LossyDirectory, Random, Server, Unary, eventually, metric};
use rustix::process::{Pid, Signal, kill_process};

use super::{LIMITS, SmallDisk, alarms, retry_while_busy};
use crate::conformance::requests::{compact, delete_range, put};

const EAGER: [&str; 4] = [
    "--auto-defrag-min-free-bytes",
    "1000000",
    "--auto-defrag-delay",
    "50ms",
];
const KEYS: usize = 120;
const VALUE_BYTES: usize = 40_000;

#[tokio::test]
async fn an_idle_member_gives_back_the_space_of_deleted_keys() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let data = directory.path().join("data");
    let mut server = start(&data).await;
    let full_bytes = fill(&server).await;
    let hash = delete_most(&server).await;
    wait_for(&server, "done").await;
    assert!(file_bytes(&server).await < full_bytes / 2);
    wait_for_one_environment(&data).await;
    assert!(server.log().contains("starting automatic defragmentation"));
    server.kill();
    server.restart().await;
    assert_eq!(retry_while_busy(&server, HashRequest {}).await.hash, hash);
}

#[tokio::test]
#[ignore = "needs root"]
async fn a_member_without_room_for_the_copy_waits_for_room_and_raises_no_alarm() {
    let Some(disk) = SmallDisk::tmpfs(64) else {
        return;
    };
    let server = start(&disk.path().join("data")).await;
    fill(&server).await;
    // Writes need 6 MiB, and the copy must leave twice as much.
    let room = rustix::fs::statvfs(disk.path()).expect("mounted");
    let other_bytes = (room.f_bavail * room.f_frsize).saturating_sub(11 << 20);
    let other = disk.path().join("other");
    fs::write(&other, vec![1; other_bytes as usize]).expect("there is room");
    delete_most(&server).await;
    wait_for(&server, "no_room").await;
    assert_eq!(count(&server, "done").await, 0);
    assert!(alarms(&server).await.is_empty());
    fs::remove_file(other).expect("removed");
    wait_for(&server, "done").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn an_automatic_copy_survives_a_kill_and_makes_way_for_a_requested_one() {
    let Some(directory) = LossyDirectory::mount() else {
        return;
    };
    let data = directory.data();
    let mut server = Server::keystead_at(&data, &["--auto-defrag=false", "--flush-interval=20ms"]);
    server.restart().await;
    fill(&server).await;
    let hash = delete_most(&server).await;
    server.terminate();

    let mut server = Server::keystead_at(&data, &[&LIMITS[..], &EAGER].concat());
    let held = directory.hold_store_reads();
    server.launch();
    respond_until(&held, || environments(&data) == 2).await;
    // A process cannot end while FUSE owes it a response.
    let pid = Pid::from_raw(server.pid() as i32).expect("it runs");
    kill_process(pid, Signal::KILL).expect("it runs");
    drop(held);
    server.kill();
    assert_eq!(environments(&data), 2);
    let leftover = data.join("member/store/env-00000002/marker");
    fs::write(&leftover, "").expect("the copy has this directory");

    // The files cannot tell that a copy has begun: while the start removes the leftover, they look
    // the same.
    let copies = |server: &Server| server.log().matches("starting automatic").count();
    let (held, earlier) = (directory.hold_store_reads(), copies(&server));
    server.launch();
    respond_until(&held, || copies(&server) > earlier).await;
    assert!(!leftover.exists());
    let requested = async {
        server.response_or_end().await.expect("it runs");
        DefragmentRequest {}.send(server.channel()).await
    };
    tokio::select! {
        done = requested => assert!(done.is_ok(), "{done:?}"),
        () = respond_until(&held, || false) => {}
    }
    drop(held);
    // On a slow machine the automatic copy may end before the request arrives.
    let ended = count(&server, "cancelled").await + count(&server, "done").await;
    assert_eq!(ended, 1);
    wait_for_one_environment(&data).await;
    assert_eq!(retry_while_busy(&server, HashRequest {}).await.hash, hash);
}

/// Responds to one read after the other until `is_done`. A copy needs many, so it cannot begin and
/// end in between.
async fn respond_until(held: &HeldReads, is_done: impl Fn() -> bool) {
    eventually("the member to go on", async || {
        held.respond_to_first();
        is_done().then_some(())
    })
    .await;
}

async fn start(data: &Path) -> Server {
    let mut server = Server::keystead_at(data, &[&LIMITS[..], &EAGER].concat());
    server.restart().await;
    server
}

/// Writes the keys, and returns the size of the store.
async fn fill(server: &Server) -> i64 {
    let mut random = Random::new(1);
    for number in 0..KEYS {
        let mut request = put(&format!("k{number:03}"), "");
        let words = (0..VALUE_BYTES / 8).flat_map(|_| random.bits().to_le_bytes());
        request.value = words.collect();
        retry_while_busy(server, request).await;
    }
    file_bytes(server).await
}

/// Deletes three quarters of the keys and compacts. Returns the hash of the rest.
async fn delete_most(server: &Server) -> u32 {
    let deleted = retry_while_busy(server, delete_range("k030", "l")).await;
    let revision = deleted.header.expect("a header").revision;
    retry_while_busy(server, compact(revision)).await;
    retry_while_busy(server, HashRequest {}).await.hash
}

async fn file_bytes(server: &Server) -> i64 {
    retry_while_busy(server, StatusRequest {}).await.db_size
}

fn environments(data: &Path) -> usize {
    let entries = fs::read_dir(data.join("member/store")).expect("the member created it");
    let names = entries.flatten().map(|entry| entry.file_name());
    let is_environment = |name: &std::ffi::OsString| name.to_string_lossy().starts_with("env-");
    names.filter(is_environment).count()
}

async fn wait_for_one_environment(data: &Path) {
    let removed = async || (environments(data) == 1).then_some(());
    eventually("the other file to be removed", removed).await;
}

/// How many automatic defragmentations have had `result`.
async fn count(server: &Server, result: &str) -> u64 {
    let series = format!("keystead_auto_defrag_total{{result=\"{result}\"}}");
    metric(server.address(), &series).await as u64
}

async fn wait_for(server: &Server, result: &str) {
    let counted = async || (count(server, result).await > 0).then_some(());
    eventually(result, counted).await;
}
