//! The Debian package's default retention compacts new clusters, and leaves the history of other
//! clusters alone.

use std::collections::BTreeMap;

use keystead_proto::etcdserverpb::{MemberAddRequest, RangeRequest};
use keystead_tests::{Cluster, Kind, Server, Unary, eventually};

use crate::conformance::requests::{get, put};

const WAITS: &str = "compacts only if another member does";
const APPLIES: &str = "so the default retention applies";

fn launch_from_package(server: &mut Server, flags: &[String]) {
    let file = include_str!("../../../packaging/debian/default-compaction");
    let settings = file.lines().filter_map(|line| line.split_once('='));
    let shortened = settings.map(|(name, value)| (name.to_owned(), value.replace("1h", "100ms")));
    server.launch_with(flags, &BTreeMap::from_iter(shortened));
}

async fn until_logged(server: &Server, text: &str) {
    eventually(text, async || server.log().contains(text).then_some(())).await;
}

/// Writes a key, and returns a read of that revision.
async fn write(server: &Server) -> RangeRequest {
    let written = eventually("a write", async || {
        put("key", "value").send(server.channel()).await.ok()
    })
    .await;
    RangeRequest {
        revision: written.header.expect("a header").revision,
        ..get("key")
    }
}

async fn until_it_compacts(server: &Server) {
    let old = write(server).await;
    write(server).await;
    eventually("a compaction", async || {
        let refusal = old.clone().send(server.channel()).await.err()?;
        refusal.message().contains("compacted").then_some(())
    })
    .await;
}

/// Starts two members from the package. The first creates the cluster with `flags`, and the second
/// joins it.
async fn grown_cluster(flags: &[String]) -> Cluster {
    let cluster = Cluster::prepare_with_spares(Kind::Keystead, 1, 1, &[]).await;
    let mut cluster = cluster.expect("it is built");
    launch_from_package(cluster.member(0), flags);
    write(cluster.member(0)).await;

    let addition = MemberAddRequest {
        peer_urls: vec![format!("http://{}", cluster.network().address(1))],
        is_learner: false,
    };
    addition.send(cluster.channel(0)).await.expect("added");
    launch_from_package(cluster.member(1), &[]);
    until_logged(cluster.member(1), WAITS).await;
    cluster
}

fn continue_with_the_second(cluster: &mut Cluster) -> &Server {
    cluster.member(0).kill();
    launch_from_package(cluster.member(1), &["--force-new-cluster".to_owned()]);
    cluster.member(1)
}

#[tokio::test]
async fn a_new_cluster_compacts_also_after_its_first_host_is_gone() {
    let mut cluster = grown_cluster(&[]).await;
    until_it_compacts(cluster.member(0)).await;
    until_logged(cluster.member(1), APPLIES).await;

    until_it_compacts(continue_with_the_second(&mut cluster)).await;
}

#[tokio::test]
async fn a_new_host_keeps_the_history_that_its_cluster_keeps() {
    for retention in ["0", "720h"] {
        let mut cluster =
            grown_cluster(&[format!("--auto-compaction-retention={retention}")]).await;
        let old = write(cluster.member(1)).await;
        write(cluster.member(1)).await;

        let second = continue_with_the_second(&mut cluster);
        let waits_again = async || (second.log().matches(WAITS).count() == 2).then_some(());
        eventually("the same decision after a restart", waits_again).await;
        eventually("the old revision", async || {
            old.clone().send(second.channel()).await.ok()
        })
        .await;
    }
}
