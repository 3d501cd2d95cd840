//! Calls whose clients have left. Nothing that a member does for them afterwards may undo what the
//! client has done since.

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{LocalBoxFuture, join_all};
use keystead_proto::etcdserverpb::{
    AuthUserListRequest, CompactionRequest, DeleteRangeRequest, LeaseRevokeRequest, RangeRequest,
};
use keystead_proto::v3electionpb::{CampaignRequest, LeaderKey, ProclaimRequest, ResignRequest};
use keystead_proto::v3lockpb::{LockRequest, UnlockRequest};
use keystead_tests::{Cluster, Kind, Link, Unary, eventually};
use tokio::time::timeout;
use tonic::transport::Channel;

use super::{put, write};
use crate::conformance::requests::{grant, range};
use crate::conformance::users::{user_add, user_delete};

/// How long a client waits for a call that cannot succeed.
const PATIENCE: Duration = Duration::from_millis(200);
/// No election ends before the member has learned that those clients have left.
const SLOW_ELECTIONS: [&str; 2] = ["--election-timeout", "3000"];

fn abandon<'a>(request: impl Unary + 'a, channel: &Channel) -> LocalBoxFuture<'a, ()> {
    let (name, call) = (format!("{request:?}"), request.send(channel.clone()));
    async move { assert!(timeout(PATIENCE, call).await.is_err(), "{name} has ended") }.boxed_local()
}

fn lock(name: &'static str, lease: i64) -> LockRequest {
    let name = name.into();
    LockRequest { name, lease }
}

async fn keys(channel: Channel, prefix: &str) -> Vec<Bytes> {
    let listed = range(&format!("{prefix}/"), &format!("{prefix}0")).send(channel);
    let rows = listed.await.expect("a read").kvs;
    rows.into_iter().map(|row| row.key).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_kind_of_abandoned_write_reaches_the_next_leader() {
    let cluster = Cluster::start(Kind::Keystead, 3, &SLOW_ELECTIONS).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let channel = cluster.channel(follower);
    grant(1, 600).send(channel.clone()).await.expect("a lease");
    let held = lock("l", 1).send(channel.clone()).await.expect("a lock");
    let campaign = CampaignRequest {
        name: "e".into(),
        lease: 1,
        value: "v".into(),
    };
    let won = campaign.send(channel.clone()).await.expect("a leader");
    let won: Option<LeaderKey> = won.leader;
    let user = user_add("ann", "secret").send(channel.clone());
    user.await.expect("a user");
    let revision = write(&cluster, follower, "key").await;

    cluster.member(leader).pause();
    let deletion = DeleteRangeRequest {
        key: "key".into(),
        ..DeleteRangeRequest::default()
    };
    let compaction = CompactionRequest {
        revision,
        physical: false,
    };
    let proclamation = ProclaimRequest {
        leader: won.clone(),
        value: "w".into(),
    };
    join_all([
        abandon(put("key", "abandoned"), &channel),
        abandon(deletion, &channel),
        abandon(compaction, &channel),
        abandon(LeaseRevokeRequest { id: 1 }, &channel),
        abandon(UnlockRequest { key: held.key }, &channel),
        abandon(lock("free", 1), &channel),
        abandon(proclamation, &channel),
        abandon(user_delete("ann"), &channel),
        abandon(ResignRequest { leader: won }, &channel),
    ])
    .await;

    // A member passes on its writes in order, so the abandoned ones would precede this one.
    assert_eq!(write(&cluster, follower, "later").await, revision + 1);
    let listed = AuthUserListRequest {}.send(channel.clone()).await;
    assert_eq!(listed.expect("the users").users, ["ann"]);
    let uncompacted = RangeRequest {
        revision: revision - 1,
        ..range("key", "")
    };
    uncompacted.send(channel).await.expect("the history");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cleanup_of_a_cancelled_lock_call_spares_the_key_of_its_repetition() {
    let cluster = Cluster::start(Kind::Keystead, 3, &SLOW_ELECTIONS).await;
    let cluster = cluster.expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let slow = (leader + 1) % 3;
    let channel = || cluster.channel(leader);
    for lease in [1, 2] {
        grant(lease, 600).send(channel()).await.expect("a lease");
    }
    let held = lock("l", 1).send(channel()).await.expect("a lock");
    let first_call = tokio::spawn(lock("l", 2).send(cluster.channel(slow)));
    eventually("a waiter", async || {
        (keys(cluster.channel(slow), "l").await.len() == 2).then_some(())
    })
    .await;

    cluster.network().isolate(slow, Link::Hold);
    first_call.abort();
    UnlockRequest { key: held.key }
        .send(channel())
        .await
        .expect("a release");
    let granted = lock("l", 2).send(channel()).await.expect("the lock");
    // The member has noticed the cancellation long before this later call gives up.
    abandon(put("probe", ""), &cluster.channel(slow)).await;

    cluster.network().heal();
    write(&cluster, slow, "after the cleanup").await;
    assert_eq!(keys(channel(), "l").await, [granted.key]);
}
