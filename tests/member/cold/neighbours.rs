//! While a request waits for the disk, the other clients of its shard and the member's consensus go
//! on.

use std::pin::pin;

use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use keystead_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::response_op::Response;
use keystead_proto::etcdserverpb::{
    DeleteRangeRequest, HashRequest, PutRequest, RangeRequest, StatusRequest, TxnRequest,
    WatchCreateRequest,
};
use keystead_proto::mvccpb::KeyValue;
use keystead_proto::v3electionpb::LeaderRequest;
use keystead_tests::{Unary, eventually, keep_alive};
use tokio::time::timeout;
use tonic::transport::Channel;

use super::{ColdMember, LEASE, TIMEOUT, key, next_message, open_watch, value};
use crate::conformance::requests::{compare, delete, get, op, put, range, txn, watch};

/// A request that reads the given key from the store's file, and returns what it has read.
type ColdRead = fn(Channel, usize) -> LocalBoxFuture<'static, KeyValue>;

/// Reads that a shard makes.
const READS: [(&str, ColdRead); 6] = [
    ("a range", |channel, number| {
        let response = get(&key(number)).send(channel);
        Box::pin(response.map(|it| it.expect("read").kvs.remove(0)))
    }),
    ("a range stream", |channel, number| {
        Box::pin(async move {
            let request = range(&key(number), &key(number + 2));
            let opened = KvClient::new(channel).range_stream(request).await;
            let message = opened.expect("opened").into_inner().message().await;
            let response = message.expect("read").and_then(|it| it.range_response);
            response.expect("a message").kvs.remove(0)
        })
    }),
    ("a transaction that only reads", |channel, number| {
        let request = txn(vec![], vec![op(get(&key(number)))], vec![]);
        Box::pin(first_read(request, channel))
    }),
    ("the leader of an election", |channel, number| {
        let name = format!("election{number}").into();
        let response = LeaderRequest { name }.send(channel);
        Box::pin(response.map(|it| it.expect("read").kv.expect("a leader")))
    }),
    ("a watch of the past", |channel, number| {
        Box::pin(async move {
            let mut stream = open_watch(channel, watch(&key(number), "", 1)).await;
            let event = next_message(&mut stream).await.events.remove(0);
            event.kv.expect("every event has one")
        })
    }),
    ("a watch with previous values", |channel, number| {
        Box::pin(async move {
            let request = WatchCreateRequest {
                prev_kv: true,
                ..watch(&key(number), "", 0)
            };
            let mut stream = open_watch(channel.clone(), request).await;
            let written = put(&key(number), "new").send(channel).await;
            written.expect("written");
            let event = next_message(&mut stream).await.events.remove(0);
            event.prev_kv.expect("the key existed")
        })
    }),
];

/// Reads that the applier makes.
const WRITES: [(&str, ColdRead); 4] = [
    ("a put with the previous value", |channel, number| {
        let request = PutRequest {
            prev_kv: true,
            ..put(&key(number), "new")
        };
        let response = request.send(channel);
        Box::pin(response.map(|it| it.expect("written").prev_kv.expect("the key existed")))
    }),
    ("a deletion with previous values", |channel, number| {
        let request = DeleteRangeRequest {
            prev_kv: true,
            ..delete(&key(number))
        };
        let response = request.send(channel);
        Box::pin(response.map(|it| it.expect("deleted").prev_kvs.remove(0)))
    }),
    ("a compare of values", |channel, number| {
        let (key, value) = (key(number), value(number));
        let operand = TargetUnion::Value(value.clone().into());
        let equal = compare(&key, CompareResult::Equal, operand);
        let request = txn(vec![equal], vec![op(put(&key, &value))], vec![]);
        Box::pin(async move {
            let response = request.send(channel.clone()).await;
            assert!(response.expect("applied").succeeded);
            get(&key).send(channel).await.expect("read").kvs.remove(0)
        })
    }),
    ("a compare-and-put that fails", |channel, number| {
        let key = key(number);
        let stale = compare(&key, CompareResult::Equal, TargetUnion::ModRevision(1));
        let request = txn(vec![stale], vec![op(put(&key, "new"))], vec![op(get(&key))]);
        Box::pin(first_read(request, channel))
    }),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn a_read_that_waits_for_the_disk_delays_no_other_call_of_its_shard() {
    let Some(mut member) = ColdMember::load().await else {
        return;
    };
    for (at, (what, read)) in READS.into_iter().enumerate() {
        let number = 100 * at + 50;
        let candidate = put(&format!("election{number}/1"), &value(number));
        candidate.send(member.channel()).await.expect("written");
        member.cool().await;
        let channel = member.channel();
        while_waiting(&member, what, read, number, async {
            let mut stream = open_watch(channel.clone(), watch("warm", "", 0)).await;
            let written = put("warm", what).send(channel.clone()).await;
            written.expect("written");
            assert_eq!(next_message(&mut stream).await.events.len(), 1);
            let response = get("warm").send(channel.clone()).await;
            assert_eq!(response.expect("read").kvs[0].value, what);
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn a_write_that_waits_for_the_disk_does_not_stop_consensus() {
    let Some(mut member) = ColdMember::load().await else {
        return;
    };
    for (at, (what, write)) in WRITES.into_iter().enumerate() {
        member.cool().await;
        let channel = member.channel();
        let committed = async || {
            let status = StatusRequest {}.send(channel.clone()).await;
            status.expect("a status").raft_index
        };
        while_waiting(&member, what, write, 100 * at + 50, async {
            // These puts are applied only after the waiting entry, but the core thread commits
            // them. The first index may still be that before the waiting entry.
            let before = committed().await;
            eventually("later entries to be committed", async || {
                tokio::spawn(put("later", "v").send(channel.clone()));
                (committed().await > before + 1).then_some(())
            })
            .await;
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
#[ignore = "needs FUSE"]
async fn a_warm_store_turns_cold_again_after_one_wait() {
    let Some(mut member) = ColdMember::load().await else {
        return;
    };
    member.cool().await;
    // The hash brings all rows into the cache. The ranges find them there, which makes the store
    // warm.
    HashRequest {}.send(member.channel()).await.expect("hashed");
    for _ in 0..2 {
        range("k", "l").send(member.channel()).await.expect("read");
    }
    let store = member.0.data().join("member/store/env-00000001/data.mdb");
    drop(std::fs::File::open(store).expect("opening empties the cache"));
    get(&key(1)).send(member.channel()).await.expect("read");
    let (what, read) = READS[0];
    while_waiting(&member, what, read, 500, async {}).await;
}

/// Starts `read`, and keeps it waiting for the disk until a keepalive, a count and `meanwhile` get
/// a response.
async fn while_waiting(
    member: &ColdMember,
    what: &str,
    read: ColdRead,
    number: usize,
    meanwhile: impl Future<Output = ()>,
) {
    let held = member.hold_reads();
    let mut read = pin!(read(member.channel(), number));
    let neighbours = async {
        eventually(what, async || (held.bytes() > 0).then_some(())).await;
        let ttl = keep_alive(member.channel(), LEASE).await;
        assert_eq!(ttl.expect("renewed"), 3600);
        let count = RangeRequest {
            count_only: true,
            serializable: true,
            ..range("k", "l")
        };
        assert!(count.send(member.channel()).await.expect("counted").count > 0);
        meanwhile.await;
    };
    tokio::select! {
        _ = &mut read => panic!("{what} did not wait for the disk"),
        served = timeout(TIMEOUT, neighbours) => served.unwrap_or_else(|_| panic!("{what} stalled its neighbours")),
    }
    drop(held);
    let found = timeout(TIMEOUT, read)
        .await
        .expect("the disk has responded");
    assert_eq!(found.value, value(number), "{what}");
}

/// The first key of a transaction's first response, which must be that of a range.
async fn first_read(request: TxnRequest, channel: Channel) -> KeyValue {
    let mut response = request.send(channel).await.expect("completed");
    match response.responses.remove(0).response {
        Some(Response::ResponseRange(mut range)) => range.kvs.remove(0),
        other => panic!("{other:?}"),
    }
}
