//! `--initial-cluster-state=auto` in real processes, and the probes of a member that waits. The simulation searches the
//! mode's decisions under faults.

use std::net::SocketAddr;

use http::Request;
use keystead_proto::etcdserverpb::{MemberListRequest, MemberRemoveRequest};
use keystead_tests::{Cluster, Kind, Unary, eventually, free_address, http};
use tokio::net::TcpStream;

use super::{TIMING, get, put_eventually};

/// Waits until the first member lists this many voters and no learner, and returns their ids.
async fn voters(cluster: &Cluster, count: usize) -> Vec<u64> {
    eventually("the voters", async || {
        let listed = MemberListRequest { linearizable: true }
            .send(cluster.channel(0))
            .await;
        let members = listed.ok()?.members;
        let are_ready = members
            .iter()
            .all(|it| !it.is_learner && !it.client_urls.is_empty());
        (are_ready && members.len() == count).then(|| members.iter().map(|it| it.id).collect())
    })
    .await
}

/// Waits until a probe has this status and text.
async fn probe(address: SocketAddr, path: &str, status: &str, text: &str) {
    eventually(path, async || {
        TcpStream::connect(address).await.ok()?;
        let response = http(address, Request::get(path), "").await;
        (response.head().contains(status) && response.text().await.contains(text)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_with_one_configuration_bootstrap_and_replace_themselves() {
    let metrics = free_address();
    // Each change would otherwise wait 5 s for stable connections.
    let flags = [
        "--initial-cluster-state",
        "auto",
        "--strict-reconfig-check=false",
    ];
    let cluster = Cluster::prepare(Kind::Keystead, 3, &[&TIMING[..], &flags].concat()).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    cluster
        .member(0)
        .set_flag("--listen-metrics-urls", &format!("http://{metrics}"));
    (0..2).for_each(|member| cluster.member(member).launch());
    probe(
        metrics,
        "/readyz",
        "503",
        "may have a cluster, and cannot be reached",
    )
    .await;
    probe(metrics, "/livez", "200", "ok").await;
    cluster.member(2).launch();
    put_eventually(&cluster, 0, "k", "kept").await;
    let founders = voters(&cluster, 3).await;
    probe(metrics, "/readyz", "200", "ok").await;

    cluster.member(2).kill();
    cluster.member(2).wipe();
    cluster.member(2).launch();
    let value = eventually("a read", async || {
        get(cluster.channel(2), "k", false).await.ok()
    })
    .await;
    assert_eq!(value.as_deref(), Some("kept"));
    let mut ids = voters(&cluster, 3).await;
    ids.retain(|id| !founders.contains(id));
    assert_eq!(ids.len(), 1, "the member has a new id");

    cluster.member(2).kill();
    eventually("the removal", async || {
        MemberRemoveRequest { id: ids[0] }
            .send(cluster.channel(0))
            .await
            .ok()
    })
    .await;
    let removed = cluster.member(2);
    removed.launch();
    assert!(
        eventually("its exit", async || removed.ended())
            .await
            .success()
    );
    removed.kill();
    removed.launch();
    assert!(!voters(&cluster, 3).await.contains(&ids[0]));
    let kept = format!(
        "{}/removed-{:x}/FORMAT",
        cluster.member(2).flag("--data-dir"),
        ids[0]
    );
    assert!(std::path::Path::new(&kept).exists());
    cluster.assert_equal().await;
}
