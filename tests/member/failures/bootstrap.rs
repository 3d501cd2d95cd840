//! Members that restart without their data or with the address of another member.

use std::time::Duration;

use keystead_tests::{Cluster, Kind};
use tokio::time::sleep;

use super::{eventually, get, on_each, put, put_eventually};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_data_is_refused_and_the_others_continue() {
    on_each(async |cluster| {
        put(cluster.channel(0), "k", "kept").await.expect("a write");
        cluster.assert_equal().await;
        let wiped = cluster.leader().await;
        cluster.member(wiped).kill();
        cluster.member(wiped).wipe();
        let result = cluster.member(wiped).try_restart().await;
        result.expect_err("its vote and log are lost, so it must not start");
        let log = cluster.member(wiped).log();
        assert!(log.contains("has already been bootstrapped"), "{log}");
        cluster.member(wiped).kill();
        let other = (wiped + 1) % 3;
        put_eventually(cluster, other, "k", "new").await;
        cluster.assert_equal().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_members_with_swapped_addresses_do_not_accept_messages_for_each_other() {
    on_each(async |cluster| {
        put(cluster.channel(0), "k", "kept").await.expect("a write");
        cluster.assert_equal().await;
        for member in [1, 2] {
            cluster.member(member).kill();
        }
        swap_peer_listeners(cluster);
        for member in [1, 2] {
            cluster.member(member).launch();
        }
        // Both may still lead or follow through the connections that they open themselves.
        if cluster.kind() == Kind::Keystead {
            eventually("a warning about the addresses", async || {
                let log = cluster.member(1).log();
                let logged = log.contains("are the addresses of two members swapped?")
                    && log.contains("ignored streaming request; ID mismatch");
                logged.then_some(())
            })
            .await;
        }
        // Long enough for several elections.
        sleep(Duration::from_secs(2)).await;
        for member in [1, 2] {
            cluster.member(member).kill();
        }
        swap_peer_listeners(cluster);
        for member in [1, 2] {
            cluster.member(member).launch();
        }
        cluster.ready().await;
        let read = get(cluster.channel(1), "k", false).await;
        assert_eq!(read.expect("the cluster works").as_deref(), Some("kept"));
        put_eventually(cluster, 0, "k", "new").await;
        cluster.assert_equal().await;
    })
    .await;
}

fn swap_peer_listeners(cluster: &mut Cluster) {
    let flag = "--listen-peer-urls";
    let urls = [1, 2].map(|member| cluster.member(member).flag(flag).to_owned());
    cluster.member(1).set_flag(flag, &urls[1]);
    cluster.member(2).set_flag(flag, &urls[0]);
}
