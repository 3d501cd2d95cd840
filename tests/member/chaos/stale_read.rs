//! Proves that the linearizability checker detects a stale read in a real cluster.

use std::time::Instant;

use bytes::Bytes;
use keystead_tests::{Cluster, Link, kinds};

use super::history::{Content, History, Op, Operation, Outcome, Request};
use super::{clients, linearizability, watchers};

/// A serializable read from an isolated member is stale. The test records it as a linearizable
/// read, which the checker must refuse.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_checker_detects_a_stale_read_in_a_real_cluster() {
    for kind in kinds() {
        if let Some(cluster) = Cluster::start(kind, 3, &super::TIMING).await {
            check_stale_read(&cluster).await;
        }
    }
}

async fn check_stale_read(cluster: &Cluster) {
    let clock = Instant::now();
    let leader = cluster.leader().await;
    let isolated = (leader + 1) % 3;
    let put = |value: &'static str| {
        Request::Single(Op::Put {
            key: "k".into(),
            value: value.into(),
            lease: 0,
        })
    };
    let get = || Op::Get {
        key: "k".into(),
        range_end: Bytes::new(),
    };
    let send = async |member: usize, request: Request, recorded: Request| {
        let called = clock.elapsed().as_nanos() as u64;
        let response = clients::send(&request, cluster.channel(member)).await;
        Operation {
            client: member,
            member,
            called,
            returned: clock.elapsed().as_nanos() as u64,
            request: recorded,
            outcome: Outcome::CallResult(response.expect("the member responds")),
        }
    };
    let first = send(leader, put("1"), put("1")).await;
    cluster.assert_equal().await;
    cluster.network().isolate(isolated, Link::Hold);
    let second = send(leader, put("2"), put("2")).await;
    let honest = send(
        isolated,
        Request::Serializable(get()),
        Request::Serializable(get()),
    )
    .await;
    let stale = send(
        isolated,
        Request::Serializable(get()),
        Request::Single(get()),
    )
    .await;
    cluster.network().heal();
    let end = cluster.assert_equal().await;
    let events = watchers::history(cluster.channel(isolated), 1, end).await;
    let history = History::new(1, Content::new(), &events).expect("the history is valid");
    let mut operations = vec![first, second, honest];
    linearizability::check(&operations, &history).expect("a serializable read may be stale");
    operations.push(stale);
    let error = linearizability::check(&operations, &history).expect_err("the last read is stale");
    assert!(error.contains("it began after"), "{error}");
}
