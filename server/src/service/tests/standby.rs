//! Tests of a member as a standby, which the test itself feeds, and of its demotion and promotion.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use keystead_proto::etcdserverpb::*;
use keystead_proto::internal::{Cursor, Promotion, Record, RecordKind, Role};
use keystead_proto::replication::{self, Batch, Change, PromoteRequest, PromoteResponse};
use prost::Message;
use tokio::time::{sleep, timeout};

use super::calls::{Call, Client, Ended};
use super::lock::{lock, waiting};
use super::watch::watching;
use super::{Running, everything, get, put};
use crate::standby::{Replicator, Report, Standby, StandbyError, Switchover};
use crate::testing::TIMEOUT;

const SOURCE_ID: u64 = 0xc1;
const LEARNER: &str = "etcdserver: rpc not supported for learner";
const CURSOR: Cursor = Cursor {
    origin: 1,
    by_revision: false,
    position: 10,
    digest: 0,
};

/// A replicator whose switchover has this result.
struct Scripted(Result<Switchover, String>);

impl Replicator for Scripted {
    fn report(&self) -> Report {
        Report::default()
    }

    fn prepare(&self, _: Promotion) -> BoxFuture<'_, Result<Vec<String>, String>> {
        async { Ok(Vec::new()) }.boxed()
    }

    fn switch_over(&self, _: Promotion) -> BoxFuture<'_, Result<Switchover, String>> {
        async { self.0.clone() }.boxed()
    }

    fn release(&self, _: Promotion) -> BoxFuture<'_, Result<Vec<String>, String>> {
        async { Ok(Vec::new()) }.boxed()
    }
}

pub(super) fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let ran = runtime
        .expect("a runtime")
        .block_on(async { timeout(TIMEOUT, test).await });
    ran.expect("the test ends in time");
}

fn start_standby(switchover: Result<Switchover, String>) -> Running {
    Running::start_with(|config| config.replicator = Some(Arc::new(Scripted(switchover))))
}

fn handle(running: &Running) -> Standby {
    running.member.as_ref().expect("the member runs").standby()
}

pub(super) async fn load(standby: &Running, source: &Running) -> Result<(), StandbyError> {
    let (client, request) = (source.client().await, SnapshotRequest {});
    let parts = client.streamed::<SnapshotResponse>("/etcdserverpb.Maintenance/Snapshot", &request);
    let parts = parts
        .await
        .expect("a snapshot")
        .into_iter()
        .map(|part| part.blob);
    let file = source.dir.path().join("snapshot");
    std::fs::write(&file, Vec::from_iter(parts).concat()).expect("a file");
    handle(standby).load(&file, CURSOR, SOURCE_ID, None).await
}

/// A batch with one put, after which the source is at `source_revision`.
fn batch(key: &str, source_revision: i64) -> Batch {
    let record = Record {
        kind: RecordKind::Put.into(),
        payload: put(key, "v").encode_to_vec().into(),
        ..Record::default()
    };
    let change = Change {
        position: CURSOR.position + 1,
        records: vec![record],
        ..Change::default()
    };
    Batch {
        after: Some(CURSOR),
        source_position: change.position,
        changes: vec![change],
        source_revision,
        cluster_id: SOURCE_ID,
        ..Batch::default()
    }
}

async fn read(client: &Client, serializable: bool) -> Result<RangeResponse, Ended> {
    let request = RangeRequest {
        serializable,
        ..everything()
    };
    client.unary("/etcdserverpb.KV/Range", &request).await
}

async fn hash(client: &Client) -> u32 {
    let request = HashKvRequest::default();
    let hashed = client.unary::<HashKvResponse>("/etcdserverpb.Maintenance/HashKV", &request);
    hashed.await.expect("a hash").hash
}

async fn role(client: &Client) -> Role {
    let request = replication::StatusRequest {};
    let status = client
        .unary::<replication::StatusResponse>("/keystead.replication.Replication/Status", &request);
    status.await.expect("a status").role()
}

pub(super) async fn promote(client: &Client, bump: Option<u64>) -> Result<PromoteResponse, Ended> {
    let request = PromoteRequest {
        force: bump.is_some(),
        bump_revision: bump.unwrap_or(0),
        bump_to_clock: false,
    };
    client
        .unary("/keystead.replication.Replication/Promote", &request)
        .await
}

async fn demote(client: &Client) -> Result<replication::DemoteResponse, Ended> {
    let request = replication::DemoteRequest {};
    client
        .unary("/keystead.replication.Replication/Demote", &request)
        .await
}

/// The refusal of a unary call by the cluster's role.
fn refused() -> Option<Ended> {
    Some((9, LEARNER.to_owned()))
}

/// Asserts that a stream ends without another message, and with the code after which clients reopen
/// it.
async fn assert_interrupted(mut call: Call) {
    assert_eq!(call.next_message::<()>().await, None);
    assert_eq!(call.ended.map(|(code, _)| code), Some(14));
}

#[test]
fn a_new_standby_serves_nothing_then_old_data_and_after_its_promotion_everything() {
    let source = Running::start();
    let mut standby = start_standby(Ok(Switchover {
        source_alarmed: true,
        ..Switchover::default()
    }));
    run(async {
        let (writer, client) = (Client::of(&source).await, Client::of(&standby).await);
        assert_eq!(role(&client).await, Role::Loading);
        assert_eq!(read(&client, true).await.err(), refused());
        let snapshot = client
            .unary::<()>("/etcdserverpb.Maintenance/Snapshot", &())
            .await;
        assert!(snapshot.is_err_and(|(_, text)| text.contains("still loading")));
        assert!(promote(&client, Some(1000)).await.is_err());
        let lease = writer.grant(600).await;
        writer.put("a", "v", lease).await;
        load(&standby, &source).await.expect("a load");
        assert_eq!(hash(&client).await, hash(&writer).await);

        let mut watch = watching(&client, "b", 0).await;
        handle(&standby)
            .apply(batch("b", 3))
            .await
            .expect("a batch");
        assert_eq!(
            watch.expect_message::<WatchResponse>().await.events.len(),
            1
        );
        handle(&standby)
            .apply(batch("b", 3))
            .await
            .expect("the same batch");
        assert_eq!(handle(&standby).place().revision, 3);

        assert_eq!(read(&client, true).await.expect("a read").count, 2);
        assert_eq!(read(&client, false).await.err(), refused());
        let txn = TxnRequest {
            success: vec![super::put_op("c".into())],
            ..TxnRequest::default()
        };
        assert_eq!(
            client.unary::<()>("/etcdserverpb.KV/Txn", &txn).await.err(),
            refused()
        );
        assert_eq!(lock(&client, lease).await.err(), refused());
        assert_interrupted(client.open("/etcdserverpb.Lease/LeaseKeepAlive").await).await;
        assert!(!handle(&standby).renew(lease).await);
        assert!(demote(&client).await.is_err());

        assert!(
            promote(&client, None)
                .await
                .expect("a promotion")
                .source_alarmed
        );
        assert!(handle(&standby).renew(lease).await);
        client.put("b", "w", 0).await;
        assert_eq!(
            watch.expect_message::<WatchResponse>().await.events.len(),
            1
        );
    });
    standby.restart();
    run(async {
        let header = read(&Client::of(&standby).await, false)
            .await
            .expect("a read")
            .header;
        assert_eq!(
            header.map(|header| (header.cluster_id, header.revision)),
            Some((SOURCE_ID, 4))
        );
    });
}

#[test]
fn leases_expire_only_after_the_promotion() {
    let (source, standby) = (Running::start(), start_standby(Ok(Switchover::default())));
    run(async {
        let client = Client::of(&standby).await;
        load(&standby, &source).await.expect("a load");
        let mut batch = batch("a", 2);
        let records = &mut batch.changes[0].records;
        records[0].payload = PutRequest {
            lease: 7,
            ..put("a", "v")
        }
        .encode_to_vec()
        .into();
        let grant = Record {
            kind: RecordKind::LeaseGrant.into(),
            payload: LeaseGrantRequest { id: 7, ttl: 1 }.encode_to_vec().into(),
            ..Record::default()
        };
        records.insert(0, grant);
        handle(&standby).apply(batch).await.expect("a batch");
        sleep(Duration::from_secs(2)).await;
        assert_eq!(read(&client, true).await.expect("a read").count, 1);
        promote(&client, None).await.expect("a promotion");
        while read(&client, false).await.expect("a read").count > 0 {
            sleep(Duration::from_millis(50)).await;
        }
    });
}

#[test]
fn watches_continue_across_a_load_unless_revisions_or_their_rights_are_gone() {
    let (source, standby) = (Running::start(), start_standby(Ok(Switchover::default())));
    run(async {
        let (writer, client) = (Client::of(&source).await, Client::of(&standby).await);
        load(&standby, &source).await.expect("a load");
        let mut watch = watching(&client, "a", 0).await;
        writer.put("a", "1", 0).await;
        load(&standby, &source).await.expect("a load without a gap");
        assert_eq!(
            watch.expect_message::<WatchResponse>().await.events.len(),
            1
        );

        writer.delete("a").await;
        writer.compact(writer.put("b", "1", 0).await).await;
        load(&standby, &source).await.expect("a load with a gap");
        assert_interrupted(watch).await;
        assert_eq!(hash(&client).await, hash(&writer).await);

        let watch = watching(&client, "secret", 0).await;
        writer.put("secret", "1", 0).await;
        let root = AuthUserAddRequest {
            name: "root".into(),
            options: Some(keystead_proto::authpb::UserAddOptions { no_password: true }),
            ..AuthUserAddRequest::default()
        };
        writer
            .unary::<()>("/etcdserverpb.Auth/UserAdd", &root)
            .await
            .expect("a user");
        load(&standby, &source)
            .await
            .expect("a load with other users");
        assert_interrupted(watch).await;
    });
}

#[test]
fn an_interrupted_load_leaves_the_last_whole_state_to_read_save_and_promote() {
    let (source, mut standby) = (Running::start(), start_standby(Ok(Switchover::default())));
    run(async {
        let writer = Client::of(&source).await;
        writer.put("a", "old", 0).await;
        load(&standby, &source).await.expect("a load");
        let large: &str = "x".repeat(600 << 10).leak();
        for key in ["a", "b", "c"] {
            writer.put(key, large, 0).await;
        }
        writer.compact(5).await;
        let mut loading = pin!(load(&standby, &source));
        // A load proposes at most one copy each time it is polled.
        poll_fn(|cx| match handle(&standby).place().revision {
            2 => loading.as_mut().poll(cx).map(|_| panic!("it has one copy")),
            _ => Poll::Ready(()),
        })
        .await;
    });
    standby.restart();
    let other = start_standby(Ok(Switchover::default()));
    run(async {
        let client = Client::of(&standby).await;
        let keys = async |client: &Client| {
            let response = read(client, true).await.expect("a read");
            let values = Vec::from_iter(response.kvs.into_iter().map(|kv| kv.value));
            assert_eq!(values, ["old"]);
            response.header.map(|header| header.revision)
        };
        assert_eq!(role(&client).await, Role::Loading);
        assert_eq!(keys(&client).await, Some(2));
        load(&other, &standby).await.expect("its snapshot");
        assert_eq!(keys(&Client::of(&other).await).await, Some(2));
        let promoted = promote(&client, Some(1000)).await.expect("a promotion");
        assert_eq!(promoted.source_revision, 2);
        assert_eq!(keys(&client).await, Some(promoted.revision));
    });
}

#[test]
fn a_forced_promotion_compacts_the_revisions_of_all_watchers() {
    let (source, standby) = (
        Running::start(),
        start_standby(Err("the source is gone".into())),
    );
    run(async {
        let client = Client::of(&standby).await;
        load(&standby, &source).await.expect("a load");
        let diverged = handle(&standby).apply(batch("a", 9)).await;
        assert!(
            matches!(
                diverged,
                Err(StandbyError::Diverged {
                    store: 2,
                    expected: 9
                })
            ),
            "{diverged:?}"
        );
        // The second one has seen revisions of the source that the standby lacks.
        let watches = [
            watching(&client, "a", 0).await,
            watching(&client, "a", 50).await,
        ];
        let (code, advice) = promote(&client, None).await.expect_err("no switchover");
        assert!(
            code == 9 && advice.contains("standby abort") && advice.ends_with("the source is gone"),
            "{advice}"
        );
        let promoted = promote(&client, Some(1000)).await.expect("a promotion");
        assert_eq!((promoted.source_revision, promoted.revision), (2, 1002));
        assert_eq!(promote(&client, Some(1000)).await, Ok(promoted));
        for mut watch in watches {
            let cancelled = watch.expect_message::<WatchResponse>().await;
            assert_eq!(
                (cancelled.canceled, cancelled.compact_revision),
                (true, 1002)
            );
        }
        let old = RangeRequest {
            revision: 2,
            ..get("a")
        };
        let old = client.unary::<()>("/etcdserverpb.KV/Range", &old).await;
        assert_eq!(old.map_err(|(code, _)| code), Err(11));
        assert_eq!(client.put("b", "v", 0).await, 1003);
    });
}

#[test]
fn a_demotion_ends_streams_and_waiting_locks_which_keep_their_place() {
    let member = Running::start();
    run(async {
        let client = Client::of(&member).await;
        let (holder, waiter) = (client.grant(600).await, client.grant(600).await);
        lock(&client, holder).await.expect("a free lock");
        let mut second = waiting(&client, waiter).await;
        let watch = watching(&client, "a", 0).await;
        let mut keepalive = client.open("/etcdserverpb.Lease/LeaseKeepAlive").await;
        keepalive.send_message(&LeaseKeepAliveRequest { id: holder });
        keepalive.expect_message::<LeaseKeepAliveResponse>().await;

        let demoted = demote(&client).await.expect("a demotion");
        assert_eq!(demote(&client).await, Ok(demoted));
        assert_interrupted(watch).await;
        assert_interrupted(keepalive).await;
        assert_eq!(second.next_message::<()>().await, None);
        assert_eq!(second.ended, refused());
        assert_eq!(read(&client, true).await.err(), refused());

        let advice = promote(&client, None)
            .await
            .expect_err("another cluster may lead")
            .1;
        assert!(advice.contains("--force"), "{advice}");
        promote(&client, Some(0)).await.expect("a promotion");
        assert_eq!(read(&client, false).await.expect("a read").count, 2);
    });
}

#[test]
fn a_standby_applies_what_its_source_has_admitted_whatever_its_own_quota() {
    let source = Running::start();
    let standby = Running::start_with(|config| config.quota_bytes = Some(200_000));
    run(async {
        load(&standby, &source).await.expect("it is empty");
        let applied = handle(&standby).apply(batch(&"k".repeat(500_000), 2)).await;
        applied.expect("the quota does not count");
    });
}

#[test]
fn a_load_pauses_if_the_quota_is_far_too_small() {
    let source = Running::start();
    let standby = Running::start_with(|config| config.quota_bytes = Some(1));
    run(async {
        let refused = load(&standby, &source).await;
        assert!(
            matches!(refused, Err(StandbyError::Alarm("NOSPACE"))),
            "{refused:?}"
        );
    });
}
