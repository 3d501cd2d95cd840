//! What etcd's watch does not carry: leases, compactions and alarms.

use futures::{StreamExt, stream};
use keystead_feed::{Ancestry, EarlierHistory, GapReason};
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmRequest, AlarmType, LeaseRevokeRequest, PutRequest};
use keystead_tests::{Kind, Server, Session};

use super::compact;
use super::consumer::{Consumer, client, write};
use crate::conformance::requests::{delete_range, grant, op, put, txn};

async fn start() -> Option<(Session, Consumer)> {
    let server = Server::etcd().await?;
    let consumer = Consumer::of(client([&server], "root")).await;
    Some((Session::new(server), consumer))
}

async fn attach(s: &mut Session, key: &str, lease: i64) -> i64 {
    let response = s
        .call(PutRequest {
            lease,
            ..put(key, "")
        })
        .await;
    response.expect("a put").header.expect("a header").revision
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn leases_follow_the_source_whenever_they_begin_and_end() {
    let Some((mut s, mut consumer)) = start().await else {
        return;
    };
    // The first lease never has a key, and the third ends before the feed can ask for it.
    for id in 1..=4 {
        s.call(grant(id, 1000 * id)).await.expect("a lease");
    }
    attach(&mut s, "gone", 3).await;
    s.call(LeaseRevokeRequest { id: 3 }).await.expect("revoked");
    consumer.reach(attach(&mut s, "stays", 2).await).await;
    assert!(consumer.leases().contains(&(2, 2000)));
    let polled = consumer.until(|it| it.leases() == [(1, 1000), (2, 2000), (4, 4000)]);
    polled.await.expect("the feed continues");

    // An id comes back with another TTL between two polls.
    s.call(LeaseRevokeRequest { id: 2 }).await.expect("revoked");
    s.call(grant(2, 500)).await.expect("a lease");
    let revision = attach(&mut s, "again", 2).await;
    consumer.assert_equal(revision).await;

    // A new feed does not know which leases its consumer has.
    s.call(LeaseRevokeRequest { id: 1 }).await.expect("revoked");
    consumer.restart().await;
    let polled = consumer.until(|it| it.leases() == [(2, 500), (4, 4000)]);
    polled.await.expect("the feed continues");
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_feed_continues_at_the_compacted_revision_but_not_before_it() {
    let Some((_s, mut consumer)) = start().await else {
        return;
    };
    let writer = consumer.source.client().clone();
    write(&writer, "key", "1").await;
    let revision = write(&writer, "key", "2").await;
    consumer.reach(revision).await;
    compact(&writer, revision).await;
    consumer.restart().await;
    consumer
        .assert_equal(write(&writer, "key", "3").await)
        .await;

    consumer.restart().await;
    compact(&writer, write(&writer, "key", "4").await).await;
    assert_eq!(consumer.needs_snapshot().await, GapReason::Compacted);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_revision_that_is_larger_than_a_batch_arrives_whole() {
    let Some((mut s, mut consumer)) = start().await else {
        return;
    };
    for group in 0..5 {
        let puts = (0..100).map(|key| op(put(&format!("{group}/{key:>8000}"), "")));
        let puts = txn(Vec::new(), puts.collect(), Vec::new());
        s.call(puts).await.expect("written");
    }
    let deleted = s.call(delete_range("0", "9")).await.expect("deleted");
    let revision = deleted.header.expect("a header").revision;
    consumer.assert_equal(revision).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_refresh_has_everything_from_before_an_alarm() {
    let Some((mut s, mut consumer)) = start().await else {
        return;
    };
    let writer = consumer.source.client().clone();
    let compacted = write(&writer, "key", "1").await;
    consumer.reach(compacted).await;
    let revision = write(&writer, "key", "2").await;
    s.call(grant(1, 1000)).await.expect("a lease");
    compact(&writer, compacted).await;
    let alarm = AlarmRequest {
        action: AlarmAction::Activate.into(),
        member_id: 1,
        alarm: AlarmType::Corrupt.into(),
    };
    s.call(alarm).await.expect("raised");
    s.call(put("key", "3")).await.expect_err("refused");
    consumer.feed.refresh();
    consumer.until(|_| true).await.expect("a complete batch");
    assert_eq!(consumer.revision(), revision);
    assert_eq!(consumer.leases(), [(1, 1000)]);
    let hash = consumer.reader.store().hash_kv(revision).expect("a hash");
    assert_eq!(hash.compact_revision, compacted);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_feed_that_is_far_behind_needs_a_snapshot_which_proves_its_history() {
    let Some(server) = Server::start(Kind::Etcd, &["--unsafe-no-fsync"], &[]).await else {
        return;
    };
    let writer = client([&server], "root");
    let mut consumer = Consumer::of(writer.clone()).await;
    consumer.reach(write(&writer, "first", "").await).await;
    consumer.restart().await;
    let put = async |_| {
        write(&writer, "key", "").await;
    };
    stream::iter(0..20_001).for_each_concurrent(200, put).await;
    let why = consumer.needs_snapshot().await;
    assert!(matches!(why, GapReason::TooFarBehind(20_001..)), "{why}");

    let file = server.directory().join("db");
    let (snapshot, _) = consumer.source.snapshot(&file).await.expect("a snapshot");
    let mut earlier = EarlierHistory {
        cursor: consumer.cursor,
        revision: consumer.revision(),
        timeline: None,
        gap: Some(why),
    };
    for expected in [Ancestry::Continues, Ancestry::Other] {
        let ancestry = Ancestry::of(&snapshot, &file, &earlier).await;
        assert_eq!(ancestry.expect("a readable file"), expected);
        earlier.cursor.position += 1;
    }
}
