//! What only Keystead's log has: its retention for a consumer, and the end of its writes.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use futures::future::join_all;
use keystead_client::Client;
use keystead_proto::replication::replication_client::ReplicationClient;
use keystead_proto::replication::{DemoteRequest, PromoteRequest};
use keystead_tests::{Kind, Server, Unary, eventually};

use super::compact;
use super::consumer::{Consumer, client, write};
use crate::conformance::requests::put;

/// Enough that some writes are on their way to the log at any time.
const WRITERS: i64 = 32;
/// Without consumers, the log then keeps a megabyte.
const SHORT_LOG: [&str; 4] = ["--wal-segment-bytes", "1048576", "--flush-interval", "20ms"];

#[tokio::test]
async fn a_consumer_that_does_not_read_retains_the_log_only_up_to_a_bound() {
    let server = Server::start(Kind::Keystead, &SHORT_LOG, &[]).await;
    let server = server.expect("only etcd may be missing");
    let writer = client([&server], "root");
    let mut consumer = Consumer::of(client([&server], "root")).await;
    let first = consumer.cursor;
    // Far more than the log keeps by itself, and than the connection holds.
    let revision = write_megabytes(&writer, 24).await;
    assert_eq!(metric(&server, "streams").await, 1);
    assert!(metric(&server, "unsent_entries").await > 0);
    consumer.reach(revision).await;
    assert!(metric(&server, "sent_bytes_total").await > 24 << 20);

    // What the consumer has read is not retained.
    eventually("a purge", async || {
        write(&writer, "key", "").await;
        (log_megabytes(&server) < 16).then_some(())
    })
    .await;
    let mut late = consumer.source.follow(first).await;
    let purged = async || {
        late.next()
            .await
            .err()
            .filter(|it| it.to_string().contains("purged"))
    };
    eventually("the demand for a snapshot", purged).await;

    write_megabytes(&writer, 128).await;
    eventually("a purge", async || {
        write(&writer, "key", "").await;
        (log_megabytes(&server) < 16).then_some(())
    })
    .await;
    let why = consumer.needs_snapshot().await;
    assert!(why.to_string().contains("purged"), "{why}");
    assert_eq!(metric(&server, "gaps_total").await, 2);
}

#[tokio::test]
async fn writes_that_race_a_demotion_are_not_passed_on_and_a_promotion_needs_a_snapshot() {
    let server = Server::keystead().await;
    let writer = client([&server], "root");
    let mut consumer = Consumer::of(client([&server], "root")).await;
    let mut replication = ReplicationClient::new(server.channel());
    let writers = (0..WRITERS).map(|_| async {
        let channel = server.channel();
        while put("key", "").send(channel.clone()).await.is_ok() {}
    });
    let demoting = async {
        eventually("a busy source", async || {
            (write(&writer, "key", "").await > 4 * WRITERS).then_some(())
        })
        .await;
        replication.demote(DemoteRequest {}).await.expect("demoted")
    };
    let (_, demoted) = tokio::join!(join_all(writers), demoting);
    let demoted = demoted.into_inner();
    let reached = consumer.until(|it| it.cursor.position >= demoted.position);
    reached.await.expect("a demoted cluster offers its log");
    assert_eq!(consumer.revision(), demoted.revision);

    let request = PromoteRequest {
        force: true,
        bump_revision: 1000,
        bump_to_clock: false,
    };
    replication.promote(request).await.expect("promoted");
    let why = consumer.needs_snapshot().await;
    assert!(why.to_string().contains("promoted"), "{why}");
}

/// Lets the log grow, but not the store. Returns the last revision.
async fn write_megabytes(client: &Client, megabytes: usize) -> i64 {
    let (value, mut revision) = (Bytes::from(vec![7; 1 << 20]), 0);
    for count in 1..=megabytes {
        revision = write(client, "key", value.clone()).await;
        if count % 8 == 0 {
            compact(client, revision).await;
        }
    }
    revision
}

fn log_megabytes(server: &Server) -> u64 {
    let files = fs::read_dir(Path::new(server.flag("--data-dir")).join("member/wal"));
    let files = files.expect("the log").flatten();
    let sizes = files.filter_map(|file| Some(file.metadata().ok()?.len()));
    sizes.sum::<u64>() >> 20
}

async fn metric(server: &Server, name: &str) -> u64 {
    keystead_tests::metric(server.address(), &format!("keystead_changes_{name}")).await as u64
}
