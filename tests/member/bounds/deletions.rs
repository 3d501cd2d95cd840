//! Small requests that change or name very many keys stay within the memory budget.

use std::pin::pin;
use std::time::Duration;

use futures::StreamExt as _;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{
    CompactionRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, PutRequest, RangeRequest,
    RequestOp, WatchRequest, WatchResponse,
};
use keystead_tests::{Kind, Server, Unary, eventually, post};
use tonic::Streaming;

use super::{MB, anonymous_bytes};
use crate::conformance::requests::{delete_range, grant, op, put, range, txn, watch};

/// The smallest budget, and as many keys for it as 800,000 are for that of a container with 256 MiB.
const BUDGET_BYTES: u64 = 16 * MB;
const KEYS: usize = 200_000;
/// What the manual allows a deletion: the budget, and the limit of unflushed writes.
const DELETION_BYTES: u64 = BUDGET_BYTES + BUDGET_BYTES / 2;
const LEASE: i64 = 7;

fn key(number: usize) -> String {
    format!("k/{number:08}")
}

async fn start() -> Server {
    let flag = format!("--memory-budget-bytes={BUDGET_BYTES}");
    // This also gives a request time for so many keys in a debug build.
    let patient = "--election-timeout=30000";
    let server = Server::start(Kind::Keystead, &[&flag, patient], &[]).await;
    server.expect("only etcd may be missing")
}

async fn filled(keys: usize, lease: i64) -> Server {
    let server = start().await;
    let granted = grant(LEASE, 1000).send(server.channel()).await;
    granted.expect("a lease");
    let put = |number| {
        op(PutRequest {
            lease,
            ..put(&key(number), "")
        })
    };
    let all = |ops| txn(vec![], ops, vec![]);
    for first in (0..keys).step_by(2500) {
        let part = |first| op(all(Vec::from_iter((first..first + 50).map(put))));
        let parts = Vec::from_iter((first..first + 2500).step_by(50).map(part));
        all(parts).send(server.channel()).await.expect("puts");
    }
    server
}

async fn count(server: &Server) -> i64 {
    let request = RangeRequest {
        count_only: true,
        ..range("k/", "k0")
    };
    let counted = async || request.clone().send(server.channel()).await.ok();
    eventually("a count", counted).await.count
}

/// Returns the result of `work`, and the member's highest memory meanwhile.
async fn peak_bytes<T>(server: &Server, work: impl Future<Output = T>) -> (T, u64) {
    let (mut work, mut peak_bytes) = (pin!(work), 0);
    loop {
        let result = tokio::time::timeout(Duration::from_millis(5), &mut work).await;
        peak_bytes = peak_bytes.max(anonymous_bytes(server.pid()));
        if let Ok(result) = result {
            return (result, peak_bytes);
        }
    }
}

async fn within<T>(server: &Server, limit_bytes: u64, work: impl Future<Output = T>) -> T {
    let before_bytes = anonymous_bytes(server.pid());
    let (result, peak_bytes) = peak_bytes(server, work).await;
    let grown_bytes = peak_bytes.saturating_sub(before_bytes);
    assert!(
        grown_bytes < limit_bytes,
        "it grew by {} MiB",
        grown_bytes / MB
    );
    result
}

/// Waits until the keys are deleted and their history is compacted, which takes a flush.
async fn until_gone(server: &Server, revision: i64) {
    eventually("the deletion", async || {
        (count(server).await == 0).then_some(())
    })
    .await;
    let physical = true;
    let compaction = CompactionRequest { revision, physical };
    compaction.send(server.channel()).await.expect("compacted");
}

async fn revision(server: &Server) -> i64 {
    let read = range("a", "b").send(server.channel()).await;
    read.expect("a read").header.expect("a header").revision
}

async fn watcher(server: &Server, key: &str, end: &str) -> Streaming<WatchResponse> {
    let create = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(watch(key, end, 0))),
    };
    let requests = futures::stream::iter([create]).chain(futures::stream::pending());
    let mut client = WatchClient::new(server.channel()).max_decoding_message_size(usize::MAX);
    let mut stream = client.watch(requests).await.expect("a stream").into_inner();
    assert!(next(&mut stream).await.created);
    stream
}

async fn next(stream: &mut Streaming<WatchResponse>) -> WatchResponse {
    let message = stream.message().await.expect("the stream is open");
    message.expect("a message")
}

#[tokio::test]
async fn a_range_delete_and_its_compaction_stay_within_their_memory_and_a_larger_one_is_refused() {
    let server = filled(KEYS + 40_000, 0).await;
    let all = || delete_range("k/", "k0");
    let nested = txn(
        vec![],
        vec![],
        vec![op(txn(vec![], vec![op(all())], vec![]))],
    );
    let alone = all().send(server.channel()).await.map(drop);
    for refused in [alone, nested.send(server.channel()).await.map(drop)] {
        let refusal = refused.expect_err("it does not fit");
        assert!(
            refusal.message().contains("delete smaller ranges"),
            "{refusal}"
        );
    }
    assert_eq!(count(&server).await as usize, KEYS + 40_000);

    let surplus = delete_range(&key(KEYS), "k0").send(server.channel());
    surplus.await.expect("it fits");
    let revision = revision(&server).await + 1;
    within(&server, DELETION_BYTES, async {
        all().send(server.channel()).await.expect("it fits");
        until_gone(&server, revision).await;
    })
    .await;
}

#[tokio::test]
async fn the_end_of_a_lease_and_its_replay_stay_within_the_same_memory() {
    let mut server = filled(KEYS, LEASE).await;
    let listing = LeaseTimeToLiveRequest {
        id: LEASE,
        keys: true,
    };
    let listed = within(&server, BUDGET_BYTES, listing.send(server.channel())).await;
    let refusal = listed.expect_err("the keys do not fit");
    assert!(refusal.message().contains("larger than max"), "{refusal}");

    // With these settings, only the log has the revocation when the member is killed.
    server.terminate();
    server.set_flag("--flush-interval", "1h");
    server.set_flag("--flush-bytes", "1000000000");
    server.set_flag("--unflushed-limit-bytes", "2000000000");
    server.restart().await;
    let (before_bytes, revision) = (anonymous_bytes(server.pid()), revision(&server).await + 1);
    let revocation = LeaseRevokeRequest { id: LEASE }.send(server.channel());
    within(&server, BUDGET_BYTES, revocation)
        .await
        .expect("revoked");

    server.kill();
    server.launch();
    let ((), peak_bytes) = peak_bytes(&server, until_gone(&server, revision)).await;
    assert!(
        peak_bytes < before_bytes + DELETION_BYTES,
        "{before_bytes} {peak_bytes}"
    );
}

#[tokio::test]
async fn watchers_of_a_large_deletion_get_their_events_within_the_budget() {
    let server = filled(KEYS, 0).await;
    let mut watchers = Vec::new();
    for (first, count) in [(5, 1), (1000, 3000), (0, KEYS), (0, KEYS)] {
        let stream = watcher(&server, &key(first), &key(first + count)).await;
        watchers.push((stream, first..first + count));
    }
    let revision = revision(&server).await + 1;
    within(&server, DELETION_BYTES + BUDGET_BYTES, async {
        let deletion = delete_range("k/", "k0").send(server.channel());
        deletion.await.expect("it fits");
        put(&key(5), "")
            .send(server.channel())
            .await
            .expect("a put");
        let check = async |(mut stream, numbers): (_, std::ops::Range<usize>)| {
            let events = next(&mut stream).await.events;
            let keys = events
                .into_iter()
                .filter_map(|event| event.kv)
                .map(|kv| kv.key);
            assert!(keys.eq(numbers.clone().map(key)), "{numbers:?}");
            if numbers.contains(&5) {
                assert_eq!(next(&mut stream).await.events.len(), 1);
            }
        };
        futures::future::join_all(watchers.into_iter().map(check)).await;
    })
    .await;

    let create = format!(
        r#"{{"create_request":{{"key":"ay8=","range_end":"azA=","start_revision":{revision}}}}}"#
    );
    let text = within(&server, BUDGET_BYTES, async {
        let (mut response, mut text) = (
            post(server.address(), "/v3/watch", &create).await,
            String::new(),
        );
        let mut lines = 0;
        while lines < 2 {
            let chunk = response.chunk().await.expect("the stream is open");
            lines += chunk.matches('\n').count();
            text += &chunk;
        }
        text
    });
    let text = text.await;
    let line: serde_json::Value =
        serde_json::from_str(text.lines().nth(1).expect("a line")).expect("JSON");
    assert_eq!(
        line["result"]["events"].as_array().map(Vec::len),
        Some(KEYS)
    );
}

#[tokio::test]
async fn a_transaction_of_very_many_empty_operations_is_refused_before_it_is_decoded() {
    let server = start().await;
    let request = txn(vec![], vec![RequestOp::default(); 750_000], vec![]);
    let refused = within(&server, BUDGET_BYTES, request.send(server.channel())).await;
    let refusal = refused.expect_err("it has too many operations");
    assert!(
        refusal.message().contains("too many operations"),
        "{refusal}"
    );
}
