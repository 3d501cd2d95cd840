//! A member joins as a learner, gets a vote and is removed, on etcd and Keystead.

use std::time::Instant;

use keystead_proto::etcdserverpb::kv_client::KvClient;
use keystead_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use keystead_proto::etcdserverpb::watch_client::WatchClient;
use keystead_proto::etcdserverpb::{
    MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest, RangeRequest, StatusRequest,
    WatchRequest,
};
use keystead_tests::{Cluster, Kind, Link, Unary, eventually, kinds, metric, oracle};
use tokio::process::Command;
use tokio::time::sleep;
use tonic::{Request, Status};

use super::{Duration, TIMEOUT, put, read, write};

/// The index of the added member.
const NEW: usize = 3;
const KEYS: usize = 50;
/// The default election timeout of both programs.
const ELECTION: Duration = Duration::from_secs(1);
const NOT_ON_A_LEARNER: &str = "etcdserver: rpc not supported for learner";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs etcd"]
async fn a_learner_catches_up_is_promoted_and_exits_after_its_removal() {
    for kind in kinds() {
        if let Some(mut cluster) = Cluster::prepare_with_spares(kind, 3, 1, &[]).await {
            run_learner(&mut cluster).await;
        }
    }
}

/// A busy Go client whose endpoints include the learner must find the voter for its keepalives.
/// With etcd it may not.
async fn renew_with_go_client(cluster: &Cluster, voter: usize) {
    let Some(program) = oracle("concurrency") else {
        return;
    };
    let [voter, learner] = [voter, NEW].map(|member| cluster.members()[member].address());
    let endpoints = format!("http://{voter},http://{learner}");
    eventually("a keepalive stream that meets the learner", async || {
        let mut go = Command::new(&program);
        go.args(["-renew", "-workers", "8", "-endpoint", &endpoints]);
        let go = go.output().await.expect("Go's client starts");
        assert!(go.status.success(), "{go:?}");
        (metric(learner, "keystead_keepalives_refused_total").await > 0.0).then_some(())
    })
    .await;
    let log = cluster.members()[NEW].log();
    assert!(log.contains("refused a client's keepalives"));
}

async fn run_learner(cluster: &mut Cluster) {
    for member in 0..NEW {
        cluster.member(member).launch();
    }
    cluster.ready().await;
    for key in 0..KEYS {
        write(cluster, key % NEW, &format!("k{key}")).await;
    }
    let follower = (cluster.leader().await + 1) % NEW;
    let addition = MemberAddRequest {
        peer_urls: vec![format!("http://{}", cluster.network().address(NEW))],
        is_learner: true,
    };
    // etcd refuses membership changes until all members have been connected for some seconds.
    let added = retry("an addition", async || {
        addition.clone().send(cluster.channel(follower)).await
    })
    .await;
    let id = added.member.expect("the response has the new member").id;

    cluster.member(NEW).launch();
    let caught_up = eventually("the learner to catch up", async || {
        let own = cluster.status(NEW).await.ok()?;
        let others = cluster.status(follower).await.ok()?;
        (own.raft_applied_index >= others.raft_applied_index).then_some(own)
    })
    .await;
    assert!(caught_up.is_learner, "{caught_up:?}");
    let served = ["status: served", "read: served"].map(str::to_owned);
    let refused = ["write", "stream"].map(|call| format!("{call}: {NOT_ON_A_LEARNER}"));
    let responses = [&served[..], &refused].concat();
    assert_eq!(responses_with_leader_required(cluster).await, responses);
    if cluster.kind() == Kind::Keystead {
        renew_with_go_client(cluster, follower).await;
    }
    cluster.network().isolate(NEW, Link::Hold);
    if cluster.kind() == Kind::Keystead {
        let isolated = ["status", "read"].map(|call| format!("{call}: etcdserver: no leader"));
        let responses = [&isolated[..], &refused].concat();
        eventually("the learner to notice that it has no leader", async || {
            (responses_with_leader_required(cluster).await == responses).then_some(())
        })
        .await;
    } else {
        // An etcd learner never campaigns, so it does not notice that it has no leader.
        sleep(2 * ELECTION).await;
        assert_eq!(responses_with_leader_required(cluster).await, responses);
    }
    cluster.network().heal();
    retry("a promotion", async || {
        let promotion = MemberPromoteRequest { id };
        promotion.send(cluster.channel(follower)).await
    })
    .await;

    // Three of four members are a majority only if the new one has a vote.
    let missing = (follower + 1) % NEW;
    cluster.member(missing).kill();
    write(cluster, NEW, "by-new").await;
    assert!(read(cluster, NEW, "k0").await.is_some());
    cluster.member(missing).restart().await;
    cluster.ready().await;
    cluster.assert_equal().await;
    let status = cluster.status(NEW).await.expect("the member runs");
    assert!(!status.is_learner, "{status:?}");

    retry("a removal", async || {
        let removal = MemberRemoveRequest { id };
        removal.send(cluster.channel(follower)).await
    })
    .await;
    let ended = eventually("the removed member to exit", async || {
        cluster.member(NEW).ended()
    })
    .await;
    // The exit code is 0, so that a supervisor does not restart the member.
    assert_eq!(ended.code(), Some(0), "{}", cluster.member(NEW).log());
    let again = cluster.member(NEW).try_restart().await;
    let again = again.expect_err("the member is removed").code();
    let log = cluster.member(NEW).log();
    // etcd exits with 1 if it learns of its removal while it starts its listeners.
    let kind = cluster.kind();
    assert!(
        again == Some(0) || kind == Kind::Etcd && again == Some(1),
        "{log}"
    );
    assert!(log.contains("removed from the cluster"), "{log}");
    cluster.member(NEW).kill();
    write(cluster, follower, "without-new").await;
    cluster.assert_equal().await;
}

/// How the learner responds to calls that require a leader (metadata `hasleader`).
async fn responses_with_leader_required(cluster: &Cluster) -> Vec<String> {
    fn with_leader_required<M>(message: M) -> Request<M> {
        let mut request = Request::new(message);
        let yes = "true".parse().expect("it is ASCII");
        request.metadata_mut().insert("hasleader", yes);
        request
    }
    let channel = || cluster.channel(NEW);
    let read = RangeRequest {
        key: "k0".into(),
        serializable: true,
        ..RangeRequest::default()
    };
    let mut status = MaintenanceClient::new(channel());
    let status = status
        .status(with_leader_required(StatusRequest {}))
        .await
        .map(drop);
    let read = KvClient::new(channel())
        .range(with_leader_required(read))
        .await
        .map(drop);
    let write = KvClient::new(channel())
        .put(with_leader_required(put("k", "v")))
        .await;
    let write = write.map(drop);
    let messages = futures::stream::pending::<WatchRequest>();
    let stream = WatchClient::new(channel())
        .watch(with_leader_required(messages))
        .await;
    // The refusal is either the response itself or the first message of the stream.
    let stream = match stream {
        Ok(response) => response.into_inner().message().await.map(drop),
        Err(status) => Err(status),
    };
    let calls = [
        ("status", status),
        ("read", read),
        ("write", write),
        ("stream", stream),
    ];
    let outcome = |response: Result<(), Status>| match response {
        Ok(()) => "served".to_owned(),
        Err(status) => status.message().to_owned(),
    };
    calls
        .map(|(call, response)| format!("{call}: {}", outcome(response)))
        .to_vec()
}

/// Repeats a request until it succeeds.
async fn retry<T>(what: &str, mut ask: impl AsyncFnMut() -> Result<T, tonic::Status>) -> T {
    let begin = Instant::now();
    loop {
        match ask().await {
            Ok(done) => return done,
            Err(status) => assert!(begin.elapsed() < TIMEOUT, "{what}: {status}"),
        }
        sleep(Duration::from_millis(50)).await;
    }
}
