//! Reads of many rows ask the disk for many pages at once, and for no pages that they do not need.

use std::pin::pin;
use std::time::Duration;

use keystead_lossyfs::HeldReads;
use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::{
    CompactionRequest, DefragmentRequest, HashRequest, ResponseHeader, SnapshotRequest,
};
use keystead_tests::{Server, Unary, eventually};
use tokio::time::{sleep, timeout};

use super::{ColdMember, TIMEOUT, key, next_message, open_watch, value};
use crate::conformance::requests::{compact, delete_range, put, range, watch};

/// Without read-ahead, each thread waits for one page at a time.
const TOGETHER_BYTES: u64 = 32 << 10;
/// The first reads of a start do not count: when LMDB opens the file, the system reads ahead of its
/// head.
const HEAD_BYTES: u64 = 384 << 10;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn a_page_of_scattered_values_is_read_together_and_nothing_beside_it() {
    let Some(mut member) = ColdMember::load().await else {
        return;
    };
    member.cool().await;
    let page = async {
        let response = range(&key(0), &key(100)).send(member.channel()).await;
        let values = response.expect("read").kvs.into_iter().map(|kv| kv.value);
        assert!(values.eq((0..100).map(value)));
    };
    let read_bytes = reads_ahead("a page", member.hold_reads(), page).await;
    assert!(read_bytes < 100 * 6000 * 2, "{read_bytes} bytes were read");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn scans_of_the_history_read_ahead() {
    let Some(mut member) = ColdMember::load().await else {
        return;
    };
    member.cool().await;
    reads_ahead("a hash", member.hold_reads(), async {
        HashRequest {}.send(member.channel()).await.expect("hashed");
    })
    .await;

    member.cool().await;
    reads_ahead("a snapshot", member.hold_reads(), async {
        let mut client = MaintenanceClient::new(member.channel());
        client.snapshot(SnapshotRequest {}).await.expect("built");
    })
    .await;

    member.cool().await;
    reads_ahead("a watch of the past", member.hold_reads(), async {
        let mut stream = open_watch(member.channel(), watch("k", "l", 1)).await;
        assert_eq!(next_message(&mut stream).await.events.len(), 100);
    })
    .await;

    member.cool().await;
    reads_ahead("the hash of a compaction", member.hold_reads(), async {
        compact(11).send(member.channel()).await.expect("compacted");
    })
    .await;

    member.cool().await;
    reads_ahead("a defragmentation", member.hold_reads(), async {
        let done = DefragmentRequest {}.send(member.channel()).await;
        done.expect("defragmented");
    })
    .await;

    member.0.server.terminate();
    std::fs::remove_file(member.0.data().join("member/store/index")).expect("a stop writes it");
    let held = member.hold_reads();
    reads_ahead_after(HEAD_BYTES, "a start", held, member.0.server.restart()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn a_compaction_reads_ahead_for_the_rows_that_it_removes() {
    let Some(mut member) = ColdMember::load().await else {
        return;
    };
    let revision = |header: Option<ResponseHeader>| header.expect("a header").revision;
    let written = put("x", "").send(member.channel()).await.expect("written");
    let done = compact(revision(written.header)).send(member.channel());
    done.await.expect("compacted");
    // The stop interrupts the next compaction. It continues without its hash, which would have read
    // every row.
    member
        .0
        .server
        .set_flag("--compaction-sleep-interval", "1h");
    member.0.server.set_flag("--compaction-batch-limit", "1");
    member.cool().await;
    let deleted = delete_range("k", &key(200)).send(member.channel()).await;
    let begun = CompactionRequest {
        physical: false,
        ..compact(revision(deleted.expect("deleted").header))
    };
    begun.send(member.channel()).await.expect("compacted");
    member.0.server.terminate();
    let (held, server) = (member.hold_reads(), &mut member.0.server);
    server.set_flag("--compaction-sleep-interval", "10ms");
    server.set_flag("--compaction-batch-limit", "10000");
    let finished = |server: &Server| server.log().matches("finished scheduled").count();
    reads_ahead_after(HEAD_BYTES, "a compaction", held, async {
        server.restart().await;
        let is_done = async || (finished(server) == 2).then_some(());
        eventually("the compaction", is_done).await;
    })
    .await;
}

/// Runs `work` on a disk that responds in rounds. Requires that one round has many pages, and
/// returns the bytes of all rounds.
async fn reads_ahead(what: &str, held: HeldReads, work: impl Future<Output = ()>) -> u64 {
    reads_ahead_after(0, what, held, work).await
}

/// Like [`reads_ahead`], but the round with many pages must end after the first `head_bytes`.
async fn reads_ahead_after(
    head_bytes: u64,
    what: &str,
    held: HeldReads,
    work: impl Future<Output = ()>,
) -> u64 {
    let mut work = pin!(timeout(TIMEOUT, work));
    let (mut most_bytes, mut all_bytes) = (0, 0);
    loop {
        tokio::select! {
            done = &mut work => break done.unwrap_or_else(|_| panic!("{what} did not end")),
            () = sleep(Duration::from_millis(2)) => {
                let bytes = held.respond();
                all_bytes += bytes;
                if all_bytes > head_bytes {
                    most_bytes = most_bytes.max(bytes);
                }
            }
        }
    }
    assert!(
        most_bytes >= TOGETHER_BYTES,
        "{what} read {most_bytes} bytes at once"
    );
    all_bytes
}
