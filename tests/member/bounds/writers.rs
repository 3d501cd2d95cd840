//! Writers that are faster than the store are slowed down, and none is refused.

use futures::future::join_all;
use keystead_proto::etcdserverpb::cluster_client::ClusterClient;
use keystead_proto::etcdserverpb::{MemberAddRequest, TxnRequest};
use keystead_tests::{Cluster, Kind, Server, Unary, eventually, free_address};
use tonic::transport::Channel;

use super::{MB, anonymous_bytes, metric};
use crate::conformance::requests::put;

/// Each flush takes a few puts, and no request times out on a busy machine.
const SLOW_STORE: [&str; 6] = [
    "--unflushed-limit-bytes=4194304",
    "--flush-bytes=1048576",
    "--flush-interval=20ms",
    "--ring-bytes=1048576",
    "--heartbeat-interval=100",
    "--election-timeout=45000",
];

async fn put_repeatedly(channel: Channel, value: &str, count: usize) {
    for _ in 0..count {
        let written = put("k", value).send(channel.clone()).await;
        written.expect("the put waits for its turn");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_puts_through_all_members_are_never_refused() {
    let flags = [&SLOW_STORE[..4], &["--election-timeout=10000"]].concat();
    let cluster = Cluster::start(Kind::Keystead, 3, &flags).await;
    let cluster = cluster.expect("only etcd may be missing");
    let value = "v".repeat(MB as usize);
    let writers = (0..9).map(|writer| put_repeatedly(cluster.channel(writer % 3), &value, 4));
    join_all(writers).await;
    let last = put("last", "")
        .send(cluster.channel(0))
        .await
        .expect("a put");
    assert_eq!(last.header.expect("a header").revision, 38);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_flood_of_puts_on_one_connection_is_read_only_as_fast_as_it_is_stored() {
    const PUTS: u64 = 1600;
    let server = Server::start(Kind::Keystead, &SLOW_STORE, &[]).await;
    let server = server.expect("only etcd may be missing");
    let (channel, value) = (server.channel(), "v".repeat(MB as usize / 4));
    let before = anonymous_bytes(server.pid());
    let flood = join_all((0..PUTS).map(|_| put_repeatedly(channel.clone(), &value, 1)));
    let mut most = before;
    let measuring = async {
        loop {
            most = most.max(anonymous_bytes(server.pid()));
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        _ = flood => {}
        () = measuring => {}
    }
    let grown = (most - before) / MB;
    println!("memory grew by {grown} MB");
    assert!(
        grown < PUTS / 8,
        "{} MB were sent at once, and memory grew by {grown} MB",
        PUTS / 4
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_that_only_reads_gets_a_response_while_the_queue_is_full() {
    let server = Server::start(Kind::Keystead, &SLOW_STORE, &[]).await;
    let server = server.expect("only etcd may be missing");
    // A second voter that never starts keeps every write waiting.
    let addition = MemberAddRequest {
        peer_urls: vec![format!("http://{}", free_address())],
        is_learner: false,
    };
    let mut cluster = ClusterClient::new(server.channel());
    cluster.member_add(addition).await.expect("a voter");
    let value = "v".repeat(MB as usize);
    let puts: Vec<_> = (0..48)
        .map(|_| tokio::spawn(put("k", &value).send(server.channel())))
        .collect();
    eventually("a full queue", async || {
        let depth = metric(&server, r#"keystead_queue_bytes{queue="proposals"}"#).await;
        (depth >= 32 * MB).then_some(())
    })
    .await;
    let read = TxnRequest::default().send(server.channel()).await;
    read.expect("a serializable transaction");
    assert!(!puts.iter().any(|put| put.is_finished()));
}
