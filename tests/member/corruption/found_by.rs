//! Damage that a write or a watch finds before any plain read does.

use std::time::Duration;

use keystead_proto::etcdserverpb::MoveLeaderRequest;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::watch_request::RequestUnion;
use keystead_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use keystead_tests::{Link, metric};

use super::*;
use crate::conformance::requests;

/// Applying it reads the damaged value.
fn swap() -> PutRequest {
    PutRequest {
        prev_kv: true,
        ..requests::put(KEY, "next")
    }
}

/// Returns the cluster, a healthy follower, the damaged one and its id.
async fn with_damaged_follower() -> (Cluster, usize, usize, u64) {
    let cluster = Cluster::start(Kind::Keystead, 3, &[]).await;
    let mut cluster = cluster.expect("Keystead is always built");
    let alter = |_, data: &Path| alter_bytes(&data.join(DATA_FILE));
    let (other, altered, id) = alter_a_follower(&mut cluster, alter).await;
    cluster.member(altered).launch();
    cluster.ready().await;
    (cluster, other, altered, id)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_member_that_cannot_apply_a_write_serves_its_other_keys_after_every_start() {
    let cluster = Cluster::start(Kind::Keystead, 1, &[]).await;
    let mut cluster = cluster.expect("Keystead is always built");
    let id = id_of(&cluster, 0).await;
    put(&cluster, 0, WRITTEN).await.expect("a write");
    requests::put("other", "intact")
        .send(cluster.channel(0))
        .await
        .expect("a write");
    tokio::task::block_in_place(|| cluster.member(0).terminate());
    alter_bytes(&Path::new(cluster.member(0).flag("--data-dir")).join(DATA_FILE));
    cluster.member(0).restart().await;

    let unknown = swap()
        .send(cluster.channel(0))
        .await
        .expect_err("the row is damaged");
    assert_eq!(unknown.message(), "etcdserver: request timed out");
    for _ in 0..3 {
        expect_alarm(&cluster, 0, id).await;
        let read = requests::range("other", "").send(cluster.channel(0)).await;
        assert_eq!(read.expect("the row is intact").kvs[0].value, "intact");
        let refused = put(&cluster, 0, b"later")
            .await
            .expect_err("the alarm is raised");
        assert_eq!(refused.code(), Code::DataLoss);
        cluster.member(0).kill();
        cluster.member(0).launch();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_cannot_apply_a_write_stays_up_and_is_not_made_the_leader() {
    let (mut cluster, other, altered, target_id) = with_damaged_follower().await;
    let leader = cluster.leader().await;
    swap()
        .send(cluster.channel(other))
        .await
        .expect("the others have the value");
    expect_withdrawal(&cluster, altered).await;
    expect_alarm(&cluster, altered, target_id).await;
    let gauge = r#"keystead_member_condition{condition="damaged"}"#;
    assert_eq!(metric(cluster.member(altered).address(), gauge).await, 1.0);

    cluster.member(altered).kill();
    cluster.member(altered).launch();
    expect_withdrawal(&cluster, altered).await;
    put(&cluster, other, b"later")
        .await
        .expect("a healthy majority is left");
    eventually("the refusal of the transfer", async || {
        let moved = MoveLeaderRequest { target_id }
            .send(cluster.channel(leader))
            .await;
        moved
            .expect_err("the member is damaged")
            .message()
            .find("because its store is damaged")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_that_needs_a_damaged_previous_value_ends_without_the_event() {
    let (cluster, other, altered, _) = with_damaged_follower().await;
    let create = WatchCreateRequest {
        key: KEY.into(),
        prev_kv: true,
        ..WatchCreateRequest::default()
    };
    let request_union = Some(RequestUnion::CreateRequest(create));
    let requests = futures::stream::iter([WatchRequest { request_union }]);
    let opened = WatchClient::new(cluster.channel(altered))
        .watch(requests)
        .await;
    let mut events = opened.expect("the stream opens").into_inner();
    assert!(
        events
            .message()
            .await
            .expect("it is open")
            .is_some_and(|it| it.created)
    );

    put(&cluster, other, b"next").await.expect("a write");
    let ended = events.message().await.expect_err("the event is incomplete");
    assert_eq!(ended.code(), Code::Unavailable);
    expect_withdrawal(&cluster, altered).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_alarm_of_a_damaged_member_ends_when_it_is_disarmed_or_a_healthy_majority_returns() {
    let (mut cluster, other, altered, member_id) = with_damaged_follower().await;
    let leader = 3 - other - altered;
    let expect_write = async |cluster: &Cluster| {
        let write = requests::put("other", "v");
        eventually("a write", async || {
            write.clone().send(cluster.channel(leader)).await.ok()
        })
        .await;
    };
    cluster.member(other).kill();
    stored(&cluster, altered)
        .await
        .expect_err("the row is damaged");
    expect_alarm(&cluster, leader, member_id).await;
    let refused = put(&cluster, leader, b"v")
        .await
        .expect_err("the alarm is raised");
    assert_eq!(refused.code(), Code::DataLoss);

    let (action, alarm) = (AlarmAction::Deactivate.into(), AlarmType::Corrupt.into());
    // The damaged member's report then arrives well after the disarm has committed.
    let slow = Link::Slow(Duration::from_millis(20));
    cluster.network().set_between(leader, altered, slow);
    let disarmed = AlarmRequest {
        action,
        member_id,
        alarm,
    }
    .send(cluster.channel(leader))
    .await;
    assert_eq!(disarmed.expect("a quorum runs").alarms.len(), 1);
    let write = requests::put("other", "v").send(cluster.channel(leader));
    write.await.expect("the alarm has ended");

    stored(&cluster, altered)
        .await
        .expect_err("the row is damaged");
    expect_alarm(&cluster, leader, member_id).await;
    cluster.member(altered).kill();
    cluster.member(other).launch();
    expect_write(&cluster).await;
}
