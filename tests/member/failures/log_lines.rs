//! What members log when things go wrong, and when nothing does. Start scripts and alerts read
//! these lines.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use keystead_proto::etcdserverpb::MemberAddRequest;
use keystead_tests::{Cluster, Kind, Link, Server, Unary, eventually, metric};
use tokio::time::sleep;

use super::{TIMING, get, logs, on_each, within};
use crate::conformance::requests;

const CONNECTED: &str = r#""purpose":"calls"}"#;
const DIAL_TIMED_OUT: &str = r#""purpose":"calls","error":"timed out""#;
const LATE_HEARTBEAT: &str = "leader failed to send out heartbeat on time";

/// Bitnami's image starts a member, and reads its log until one of these lines comes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_logs_whether_it_belongs_to_the_cluster_of_its_peers() {
    on_each(async |cluster| {
        for member in cluster.members() {
            logs(
                member,
                "established TCP streaming connection with remote peer",
            )
            .await;
        }
        // Member 0 gets a cluster of its own, at the address that the others know.
        let replaced = cluster.member(0);
        replaced.kill();
        replaced.wipe();
        let alone = format!("m0={}", replaced.flag("--initial-advertise-peer-urls"));
        replaced.set_flag("--initial-cluster", &alone);
        replaced.launch();
        logs(cluster.member(1), r#""error":"cluster ID mismatch""#).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clean_stop_under_load_logs_no_error() {
    let cluster = Cluster::start(Kind::Keystead, 3, &TIMING).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let written = Arc::new(AtomicU64::new(0));
    let writers = Vec::from_iter((0..12).map(|writer| {
        let (channel, written) = (cluster.channel(writer % 3), written.clone());
        tokio::spawn(async move {
            loop {
                match requests::put("k", "v").send(channel.clone()).await {
                    Ok(_) => drop(written.fetch_add(1, Relaxed)),
                    Err(_) => sleep(Duration::from_millis(20)).await,
                }
            }
        })
    }));
    for member in 0..3 {
        let enough = written.load(Relaxed) + 20;
        eventually("writes", async || {
            (written.load(Relaxed) >= enough).then_some(())
        })
        .await;
        cluster.member(member).terminate();
        cluster.member(member).restart().await;
    }
    for member in 0..3 {
        cluster.member(member).terminate();
        let log = cluster.member(member).log();
        let error = log.lines().find(|line| line.contains(r#""level":"error""#));
        assert_eq!(error, None);
    }
    writers.iter().for_each(|writer| writer.abort());
}

async fn late_heartbeats(server: &Server) -> u64 {
    let series = "etcd_server_heartbeat_send_failures_total";
    metric(server.address(), series).await as u64
}

fn count(server: &Server, text: &str) -> usize {
    server.log().matches(text).count()
}

async fn logs_more(server: &Server, text: &str, than: usize) {
    eventually(text, async || (count(server, text) > than).then_some(())).await;
}

/// Waits until the leader has given up on its silent peer, which takes many heartbeats.
async fn assert_silence_is_not_lateness(leader: &Server) {
    let timeouts = count(leader, DIAL_TIMED_OUT);
    let before = late_heartbeats(leader).await;
    logs_more(leader, DIAL_TIMED_OUT, timeouts).await;
    // On a busy machine, the heartbeats after the last two responses may really be late.
    assert!(late_heartbeats(leader).await <= before + 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_slow_leader_reports_late_heartbeats() {
    // With a learner, the leader has a single peer and stays the leader without it.
    let cluster = Cluster::prepare_with_spares(Kind::Keystead, 1, 1, &TIMING).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    cluster.member(0).restart().await;
    let addition = MemberAddRequest {
        peer_urls: vec![format!("http://{}", cluster.network().address(1))],
        is_learner: true,
    };
    let added = within(addition.send(cluster.channel(0))).await;
    added.expect("a learner");
    cluster.member(1).launch();
    eventually("the learner", async || {
        get(cluster.channel(1), "k", true).await.ok()
    })
    .await;
    logs(cluster.member(0), CONNECTED).await;

    cluster.member(1).pause();
    assert_silence_is_not_lateness(cluster.member(0)).await;
    let connections = count(cluster.member(0), CONNECTED);
    cluster.member(1).resume();
    logs_more(cluster.member(0), CONNECTED, connections).await;
    cluster.network().isolate(1, Link::Hold);
    assert_silence_is_not_lateness(cluster.member(0)).await;
    cluster.network().heal();

    eventually("a warning of the leader", async || {
        cluster.member(0).pause();
        sleep(Duration::from_millis(200)).await;
        cluster.member(0).resume();
        let log = cluster.member(0).log();
        sleep(Duration::from_millis(200)).await;
        log.contains(LATE_HEARTBEAT).then_some(())
    })
    .await;
}

#[tokio::test]
async fn repeated_warnings_are_left_out_and_counted() {
    let began = Instant::now();
    let flags = ["--warning-unary-request-duration=1ns"];
    let server = Server::start(Kind::Keystead, &flags, &[]).await;
    let server = server.expect("only etcd may be missing");
    let channel = server.channel();
    eventually("a count of the lines that were left out", async || {
        for _ in 0..10 {
            get(channel.clone(), "k", true).await.expect("a read");
        }
        let counted = r#""msg":"left out repeated lines","repeated":"request stats""#;
        server.log().contains(counted).then_some(())
    })
    .await;
    let lines = count(&server, r#""msg":"request stats""#);
    let periods = 2 + began.elapsed().as_secs() as usize / 10;
    assert!(
        (100..=100 * periods).contains(&lines),
        "{lines} lines in {periods} periods"
    );
}
