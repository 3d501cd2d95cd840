//! Without a majority, a member accepts no writes but still responds to serializable reads.

use std::time::Duration;

use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::{PutRequest, StatusRequest};
use keystead_tests::{Cluster, Kind, Link, Unary};
use tokio::time::sleep;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};

use super::stalled_disk::page;
use super::{TIMING, eventually, get, leader_among, on_each, put, put_eventually};

/// The member waited for the majority. etcd has another code for requests that arrive after it has
/// noticed the loss of its leader.
fn assert_timed_out(refused: &Status) {
    let is_expected = match refused.code() {
        Code::Unavailable => refused
            .message()
            .starts_with("etcdserver: request timed out"),
        Code::DeadlineExceeded => refused.message() == "context deadline exceeded",
        _ => false,
    };
    assert!(is_expected, "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_without_a_majority_refuses_writes_serves_old_data_and_recovers() {
    on_each(async |cluster| {
        put(cluster.channel(0), "k", "kept").await.expect("a write");
        cluster.assert_equal().await;
        let survivor = 1;
        for stopped in [0, 2] {
            cluster.member(stopped).kill();
        }
        let channel = || cluster.channel(survivor);
        let refused = put(channel(), "k", "lost").await.expect_err("no majority");
        assert_timed_out(&refused);
        let refused = get(channel(), "k", false).await.expect_err("no majority");
        assert_timed_out(&refused);
        let read = get(channel(), "k", true)
            .await
            .expect("the member has the key");
        assert_eq!(read.as_deref(), Some("kept"));
        let status = cluster.status(survivor).await.expect("the member runs");
        assert_eq!(status.leader, 0);
        assert!(
            status.errors.contains(&"etcdserver: no leader".to_owned()),
            "{:?}",
            status.errors
        );
        let mut request = Request::new(PutRequest {
            key: "k".into(),
            ..Default::default()
        });
        let yes = "true".parse().expect("it is ASCII");
        request.metadata_mut().insert("hasleader", yes);
        let refused = KvClient::new(channel()).put(request).await;
        let refused = refused.expect_err("the member has no leader");
        assert_eq!(
            (refused.code(), refused.message()),
            (Code::Unavailable, "etcdserver: no leader")
        );
        for stopped in [0, 2] {
            cluster.member(stopped).launch();
        }
        cluster.ready().await;
        put_eventually(cluster, survivor, "k", "new").await;
        for member in 0..3 {
            let read = get(cluster.channel(member), "k", false).await;
            assert_eq!(read.expect("the cluster works").as_deref(), Some("new"));
        }
        cluster.assert_equal().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_isolated_leader_commits_nothing_and_follows_the_new_leader() {
    on_each(async |cluster| {
        let old = cluster.leader().await;
        let others: Vec<usize> = (0..3).filter(|it| *it != old).collect();
        cluster.network().isolate(old, Link::Hold);
        let lost = tokio::spawn(put(cluster.channel(old), "k", "lost"));
        let new = leader_among(cluster, &others, old).await;
        put_eventually(cluster, new, "k", "kept").await;
        eventually("the old leader to step down", async || {
            let status = cluster.status(old).await.ok()?;
            (status.leader == 0).then_some(())
        })
        .await;
        let stale = get(cluster.channel(old), "k", false).await;
        stale.expect_err("an isolated member cannot respond to a linearizable read");
        cluster.network().heal();
        cluster.ready().await;
        // The write to the old leader may still succeed now, but it must not replace the committed
        // value.
        let _ = lost.await.expect("the task does not panic");
        sleep(Duration::from_millis(100)).await;
        cluster.assert_equal().await;
        let read = get(cluster.channel(old), "k", false).await;
        assert_eq!(read.expect("the cluster works").as_deref(), Some("kept"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_cannot_publish_its_new_address_says_why() {
    let cluster = Cluster::start(Kind::Keystead, 3, &TIMING).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    // A clean stop leaves the published addresses in the store.
    tokio::task::block_in_place(|| cluster.member(0).terminate());
    (1..3).for_each(|member| cluster.member(member).kill());
    cluster
        .member(0)
        .set_flag("--advertise-client-urls", "http://127.0.0.1:1");
    cluster.member(0).launch();

    let status = eventually("its status", async || cluster.status(0).await.ok()).await;
    assert_eq!(status.errors[0], "etcdserver: no leader");
    let readiness = page(&cluster.members()[0], "/readyz", "503").await;
    assert!(
        readiness.contains("a majority of the members"),
        "{readiness}"
    );
    cluster.member(1).launch();
    put_eventually(&cluster, 0, "k", "v").await;
}

/// The revision of a restarted member may be lower than one that it reported before its crash.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restarted_member_reports_its_status_to_go_clients_only_once_it_has_caught_up() {
    let cluster = Cluster::start(Kind::Keystead, 3, &TIMING).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    put_eventually(&cluster, 0, "k", "v").await;
    let revision = cluster.assert_equal().await;
    (0..3).for_each(|member| cluster.member(member).kill());
    cluster.member(0).launch();

    let url = format!("http://{}", cluster.members()[0].address());
    let go = Channel::from_shared(url).expect("a URL");
    let go = go.user_agent("grpc-go/1.71.1").expect("ASCII");
    let status = async || StatusRequest {}.send(go.connect_lazy()).await;
    eventually("its status", async || cluster.status(0).await.ok()).await;
    let refused = status().await.expect_err("it has not caught up");
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");

    cluster.member(1).launch();
    let status = eventually("its status for Go", async || status().await.ok()).await;
    assert_eq!(status.header.expect("a header").revision, revision);
}
