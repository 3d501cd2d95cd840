//! Members that cannot join because of their flags or because they were removed. Both programs log
//! the same reason.

use keystead_proto::etcdserverpb::MemberRemoveRequest;
use keystead_tests::{Cluster, Unary, kinds};

use super::{TIMING, eventually, on_each, put_eventually};

/// Runs a test on three members of each program that are prepared but not started.
async fn on_each_prepared(test: impl AsyncFn(&mut Cluster)) {
    for kind in kinds() {
        if let Some(mut cluster) = Cluster::prepare(kind, 3, &TIMING).await {
            println!("on {kind:?}");
            test(&mut cluster).await;
        }
    }
}

/// Starts a member that must exit with code 1 and log `sentence`.
async fn assert_refused(cluster: &mut Cluster, member: usize, sentence: &str) {
    let ended = cluster.member(member).try_restart().await;
    let ended = ended.expect_err("it must not start");
    let log = cluster.member(member).log();
    assert!(log.contains(sentence), "{sentence}: {log}");
    assert_eq!(ended.code(), Some(1), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_does_not_match_the_initial_cluster_does_not_start() {
    on_each_prepared(async |cluster| {
        let url = cluster
            .member(0)
            .flag("--initial-advertise-peer-urls")
            .to_owned();
        let other = cluster.member(0).flag("--listen-peer-urls").to_owned();
        cluster
            .member(0)
            .set_flag("--initial-advertise-peer-urls", &other);
        let sentence = "but missing from --initial-advertise-peer-urls=";
        assert_refused(cluster, 0, sentence).await;
        cluster
            .member(0)
            .set_flag("--initial-advertise-peer-urls", &url);
        cluster.member(0).set_flag("--name", "stranger");
        let sentence = "couldn't find local name";
        assert_refused(cluster, 0, sentence).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_another_token_or_initial_cluster_reports_a_cluster_id_mismatch() {
    on_each_prepared(async |cluster| {
        let list = cluster.member(2).flag("--initial-cluster").to_owned();
        let (_, shorter) = list.split_once(',').expect("the list has three members");
        for member in [0, 1] {
            cluster.member(member).launch();
        }
        // A member that bootstraps before the others respond stops later, with another message.
        cluster.ready().await;
        for (flag, value) in [
            ("--initial-cluster-token", "another"),
            ("--initial-cluster", shorter),
        ] {
            let valid = match flag {
                "--initial-cluster" => list.clone(),
                _ => "etcd-cluster".to_owned(),
            };
            let before = cluster.member(2).log().len();
            cluster.member(2).set_flag(flag, value);
            cluster.member(2).launch();
            eventually("the reason", async || {
                let log = cluster.member(2).log().split_off(before);
                let logged = log.to_lowercase().contains("cluster id mismatch");
                logged.then_some(())
            })
            .await;
            cluster.member(2).kill();
            // Keystead creates no directory if it learns of the mismatch before it bootstraps.
            if std::path::Path::new(cluster.member(2).flag("--data-dir")).exists() {
                cluster.member(2).wipe();
            }
            cluster.member(2).set_flag(flag, &valid);
        }
        cluster.member(2).launch();
        cluster.ready().await;
        put_eventually(cluster, 2, "k", "v").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_never_added_cannot_join() {
    on_each_prepared(async |cluster| {
        let list = cluster.member(0).flag("--initial-cluster").to_owned();
        let (first_two, _) = list.rsplit_once(',').expect("the list has three members");
        for member in [0, 1] {
            cluster
                .member(member)
                .set_flag("--initial-cluster", first_two);
            cluster.member(member).launch();
        }
        cluster.ready().await;
        cluster
            .member(2)
            .set_flag("--initial-cluster-state", "existing");
        assert_refused(cluster, 2, "member count is unequal").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_member_exits_with_the_reason_and_cannot_restart() {
    const SENTENCE: &str = "the member has been permanently removed from the cluster";
    on_each(async |cluster| {
        let leader = cluster.leader().await;
        let (removed, other) = ((leader + 1) % 3, (leader + 2) % 3);
        let status = cluster.status(removed).await.expect("the member runs");
        let id = status
            .header
            .expect("every response has a header")
            .member_id;
        // etcd refuses membership changes for five seconds after an election.
        eventually("the removal", async || {
            let removal = MemberRemoveRequest { id };
            removal.send(cluster.channel(other)).await.ok()
        })
        .await;
        for start in 0..2 {
            if start > 0 {
                cluster.member(removed).launch();
            }
            let ended = eventually("the removed member to exit", async || {
                cluster.member(removed).ended()
            })
            .await;
            let log = cluster.member(removed).log();
            assert_eq!(
                log.matches(SENTENCE).count().min(start + 1),
                start + 1,
                "{log}"
            );
            println!("start {start}: {ended}");
        }
        put_eventually(cluster, other, "k", "v").await;
    })
    .await;
}
