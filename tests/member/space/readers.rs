//! Snapshots, hashes and defragmentations do not cost the writers their space, however slow or
//! frequent they are.

use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::{
    DefragmentRequest, HashKvRequest, SnapshotRequest, SnapshotResponse,
};
use keystead_tests::{Kind, Server, Unary};
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};

use super::{LIMITS, SmallDisk, TIMEOUT, alarms, retry_while_busy};
use crate::conformance::requests::{compact, put};

/// The live data are 6 MB, which is more than the buffers between a member and a client hold.
const KEYS: usize = 30;
const VALUE_BYTES: usize = 200_000;
/// How many snapshots a member sends at once.
const SNAPSHOT_TURNS: usize = 16;

#[tokio::test]
#[ignore = "needs root"]
async fn stalled_snapshots_take_no_room_and_are_ended_before_the_disk_is_full() {
    let Some(disk) = SmallDisk::tmpfs(40) else {
        return;
    };
    let mut server = Server::keystead_at(&disk.path().join("data"), &LIMITS);
    server.restart().await;
    overwrite(&server).await;
    let mut stalled = Vec::new();
    for _ in 0..8 {
        stalled.push(stalled_snapshot(&server).await);
    }
    for _ in 0..8 {
        overwrite(&server).await;
    }
    assert!(alarms(&server).await.is_empty());
    for snapshot in stalled {
        let ended = read_to_end(snapshot).await.expect_err("it was ended");
        assert!(
            ended.message().contains("writes needed its disk space"),
            "{ended}"
        );
    }
}

#[tokio::test]
async fn a_stalled_snapshot_delays_neither_compaction_nor_defragmentation_and_stays_whole() {
    let server = start(&[]).await;
    overwrite(&server).await;
    let expected = read_to_end(stalled_snapshot(&server).await).await;
    let stalled = stalled_snapshot(&server).await;
    overwrite(&server).await;
    retry_while_busy(&server, DefragmentRequest {}).await;
    let file = read_to_end(stalled).await.expect("it has cost little");
    assert!(file == expected.expect("a snapshot"), "the files differ");
}

#[tokio::test]
async fn stalled_snapshots_give_their_turns_to_the_next_backup() {
    let server = start(&[]).await;
    overwrite(&server).await;
    let mut stalled = Vec::new();
    for _ in 0..SNAPSHOT_TURNS {
        stalled.push(stalled_snapshot(&server).await);
    }
    let next = timeout(TIMEOUT, stalled_snapshot(&server)).await;
    read_to_end(next.expect("it gets a turn"))
        .await
        .expect("a snapshot");
    assert!(server.log().contains("whose client stopped reading"));
}

#[tokio::test]
async fn compaction_keeps_up_beside_hashes_and_defragmentations_in_a_loop() {
    let server = start(&[
        "--quota-backend-bytes=16000000",
        "--auto-compaction-retention=0",
    ])
    .await;
    let mut loops = JoinSet::new();
    for _ in 0..2 {
        loops.spawn(repeat(HashKvRequest::default(), server.channel()));
        loops.spawn(repeat(DefragmentRequest {}, server.channel()));
    }
    for _ in 0..3 {
        overwrite(&server).await;
    }
    assert!(loops.try_join_next().is_none(), "a call has failed");
}

#[tokio::test]
async fn a_defragmentation_without_address_space_fails_and_the_member_serves_on() {
    let server = start(&[]).await;
    let status = std::fs::read_to_string(format!("/proc/{}/statm", server.pid()));
    let pages = status
        .expect("it runs")
        .split(' ')
        .next()
        .map(str::parse::<u64>);
    let mapped_bytes =
        pages.expect("a field").expect("a number") * rustix::param::page_size() as u64;
    // That is enough for threads, and too little for a second map of 16 GiB.
    let bytes = Some(mapped_bytes + (8 << 30));
    let limit = Rlimit {
        current: bytes,
        maximum: bytes,
    };
    prlimit(Pid::from_raw(server.pid() as i32), Resource::As, limit).expect("it is a child");
    let refused = DefragmentRequest {}.send(server.channel()).await;
    let refused = refused.expect_err("the copy cannot be mapped");
    assert!(refused.message().contains("ulimit -v"), "{refused}");
    let written = retry_while_busy(&server, put("after", "v")).await;
    retry_while_busy(&server, compact(written.header.expect("a header").revision)).await;
}

async fn start(arguments: &[&str]) -> Server {
    let server = Server::start(Kind::Keystead, &[&LIMITS, arguments].concat(), &[]).await;
    server.expect("only etcd may be missing")
}

/// Writes all keys, and waits until a compaction has removed their earlier values.
async fn overwrite(server: &Server) {
    let (value, mut revision) = ("v".repeat(VALUE_BYTES), 0);
    for key in 0..KEYS {
        let written = retry_while_busy(server, put(&format!("k{key}"), &value)).await;
        revision = written.header.expect("a header").revision;
    }
    let compacted = timeout(TIMEOUT, compact(revision).send(server.channel())).await;
    compacted
        .expect("the compaction ends")
        .expect("a compaction");
}

/// Begins a snapshot, and reads nothing of it.
async fn stalled_snapshot(server: &Server) -> Streaming<SnapshotResponse> {
    let endpoint = Endpoint::from_shared(format!("http://{}", server.address()));
    let endpoint = endpoint
        .expect("a URL")
        .initial_stream_window_size(256 << 10);
    let mut client = MaintenanceClient::new(endpoint.connect_lazy());
    let opened = client.snapshot(SnapshotRequest {}).await;
    opened.expect("the stream opens").into_inner()
}

async fn read_to_end(mut snapshot: Streaming<SnapshotResponse>) -> Result<Vec<u8>, Status> {
    let mut file = Vec::new();
    while let Some(part) = snapshot.message().await? {
        file.extend_from_slice(&part.blob);
    }
    Ok(file)
}

/// Sends a request again and again, until it fails.
async fn repeat(request: impl Unary + Clone, channel: Channel) {
    while request.clone().send(channel.clone()).await.is_ok() {}
}
