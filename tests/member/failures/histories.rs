//! Members whose data have another history than their cluster's, and the recovery from quorum loss.
//! `tests/checkers/cluster_roles` searches for such cases on a cluster of `keystead init`.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use keystead_proto::etcdserverpb::{MemberAddRequest, MemberListRequest};
use keystead_server::snapshot::clock_revision;
use keystead_tests::{
    Cluster, Kind, Link, Server, Unary, eventually, free_address, keep_alive, keystead, output_of,
};

use super::volumes::{copy, data, stops};
use super::{TIMING, get, logs, put_eventually};
use crate::conformance::requests::{grant, put};

const OTHER_HISTORY: &str = "has another history than";

/// Runs `keystead`. Returns whether it succeeded, and its stderr.
pub(super) fn run(arguments: &[&str]) -> (bool, String) {
    let output = output_of(Command::new(keystead()).args(arguments).env_clear());
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    (output.status.success(), stderr)
}

pub(super) fn recover(server: &Server, flags: &[&str]) -> (bool, String) {
    run(&[&["recover", "--data-dir", server.flag("--data-dir")], flags].concat())
}

/// Saves a snapshot of the first member, and returns the file.
pub(super) fn save(cluster: &mut Cluster, name: &str) -> String {
    let server = cluster.member(0);
    let file = server.directory().join(name).display().to_string();
    let (saved, said) = run(&[
        "--endpoints",
        &server.address().to_string(),
        "snapshot",
        "save",
        &file,
    ]);
    assert!(saved, "{said}");
    file
}

/// Kills a member, and replaces its data with a snapshot. `flags` are those of the member that the
/// restore gets.
fn restore_with(server: &mut Server, file: &str, flags: &[&str]) {
    server.kill();
    server.wipe();
    let mut arguments = vec!["snapshot", "restore", file, "--bump-revision=0"];
    arguments.extend(flags.iter().flat_map(|flag| [*flag, server.flag(flag)]));
    let (restored, said) = run(&arguments);
    assert!(restored, "{said}");
}

fn restore(server: &mut Server, file: &str) {
    restore_with(
        server,
        file,
        &[
            "--data-dir",
            "--name",
            "--initial-cluster",
            "--initial-advertise-peer-urls",
        ],
    );
}

pub(super) async fn read(cluster: &Cluster, member: usize) -> Option<String> {
    eventually("a read", async || {
        get(cluster.channel(member), "k", false).await.ok()
    })
    .await
}

/// The relays of other clusters admit only the members' own processes, so no command and no clone.
async fn direct_cluster() -> Cluster {
    let cluster = Cluster::start_direct(Kind::Keystead, 3, &TIMING).await;
    cluster.expect("only etcd may be missing")
}

/// Adds a member by a request to the member `through`, and starts it.
pub(super) async fn add(cluster: &mut Cluster, member: usize, through: usize) {
    let request = MemberAddRequest {
        peer_urls: vec![
            cluster
                .member(member)
                .flag("--initial-advertise-peer-urls")
                .to_owned(),
        ],
        is_learner: false,
    };
    eventually("a new member", async || {
        request.clone().send(cluster.channel(through)).await.ok()
    })
    .await;
    cluster.member(member).restart().await;
}

async fn one_founder_and_a_spare(flags: &[&str]) -> Cluster {
    let cluster = Cluster::prepare_direct(Kind::Keystead, 1, 1, &[&TIMING, flags].concat()).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    cluster.member(0).restart().await;
    put_eventually(&cluster, 0, "k", "old").await;
    add(&mut cluster, 1, 0).await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_emptied_founder_stops_for_good_and_the_survivor_can_be_recovered() {
    let mut cluster = one_founder_and_a_spare(&[]).await;
    cluster.member(0).kill();
    cluster.member(0).wipe();
    stops(
        cluster.member(0),
        "lost its data directory, and was bootstrapped again",
    )
    .await;
    cluster.member(1).kill();
    stops(cluster.member(0), "was stopped for that reason").await;
    assert!(recover(cluster.member(1), &["--yes"]).0);
    cluster.member(1).restart().await;
    assert_eq!(read(&cluster, 1).await.as_deref(), Some("old"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_survivor_of_an_emptied_majority_keeps_its_data_and_does_not_join_it() {
    let mut cluster = direct_cluster().await;
    put_eventually(&cluster, 2, "k", "old").await;
    (0..3).for_each(|member| cluster.member(member).kill());
    for member in [0, 1] {
        cluster.member(member).wipe();
        cluster.member(member).launch();
    }
    put_eventually(&cluster, 0, "k", "new").await;
    stops(cluster.member(2), OTHER_HISTORY).await;

    let (recovered, said) = recover(cluster.member(2), &["--yes"]);
    assert!(!recovered && said.contains("has a leader"), "{said}");
    (0..2).for_each(|member| cluster.member(member).kill());
    let (recovered, said) = recover(cluster.member(2), &[]);
    assert!(
        !recovered && said.contains("writes that only it has are lost"),
        "{said}"
    );
    assert!(recover(cluster.member(2), &["--yes"]).0);
    let (recovered, said) = recover(cluster.member(2), &["--yes"]);
    assert!(!recovered && said.contains("nothing to recover"), "{said}");
    cluster.member(2).restart().await;
    assert_eq!(read(&cluster, 2).await.as_deref(), Some("old"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restored_members_form_a_cluster_only_with_the_same_state_and_only_once() {
    let mut cluster = direct_cluster().await;
    put_eventually(&cluster, 0, "k", "first").await;
    let first = save(&mut cluster, "first.db");
    put_eventually(&cluster, 0, "k", "second").await;
    let second = save(&mut cluster, "second.db");

    cluster.member(2).kill();
    (0..2).for_each(|member| restore(cluster.member(member), &first));
    (0..2).for_each(|member| cluster.member(member).launch());
    assert_eq!(read(&cluster, 1).await.as_deref(), Some("first"));
    stops(cluster.member(2), OTHER_HISTORY).await;
    restore(cluster.member(2), &second);
    stops(cluster.member(2), OTHER_HISTORY).await;
    restore_with(cluster.member(2), &first, &["--data-dir"]);
    stops(cluster.member(2), "restored as a cluster of one member").await;

    restore(cluster.member(2), &first);
    cluster.member(2).restart().await;
    cluster.assert_equal().await;
    // It has voted and acknowledged entries since.
    restore(cluster.member(2), &first);
    stops(cluster.member(2), OTHER_HISTORY).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_force_flag_raises_the_revision_and_ends_leases_except_under_etcds_name() {
    for is_etcd in [false, true] {
        let mut server = Server::keystead().await;
        grant(1, 3600)
            .send(server.channel())
            .await
            .expect("a lease");
        server.kill();
        if is_etcd {
            server.run_as_etcd();
        }
        let before = clock_revision();
        server.launch_with(&["--force-new-cluster".to_owned()], &BTreeMap::new());
        server.response_or_end().await.expect("it starts");

        let written = put("k", "v").send(server.channel()).await.expect("a put");
        let revision = written.header.expect("a header").revision;
        let expected = if is_etcd {
            2..=2
        } else {
            before..=clock_revision()
        };
        assert!(expected.contains(&revision), "{revision}");
        let ttl = keep_alive(server.channel(), 1).await.expect("a response");
        assert_eq!(ttl > 0, is_etcd);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_force_flag_that_stays_in_the_configuration_drops_no_later_member() {
    let mut cluster = one_founder_and_a_spare(&["--force-new-cluster"]).await;
    for member in [0, 1] {
        cluster.member(member).kill();
        cluster.member(member).restart().await;
        let listed = MemberListRequest::default()
            .send(cluster.channel(member))
            .await;
        assert_eq!(listed.expect("it serves").members.len(), 2);
        assert!(cluster.member(member).log().contains("acts only once"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clone_of_a_running_member_stops_without_taking_its_client_url() {
    let mut cluster = direct_cluster().await;
    let original = cluster.member(1);
    let cloned = original.directory().join("clone");
    original.terminate();
    copy(&data(original), &cloned);
    original.restart().await;
    let url = format!("http://{}", free_address());
    let mut clone = Server::keystead_at(&cloned, &[]);
    clone.set_flag("--advertise-client-urls", &url);
    // It may also meet a member that has seen the original with more.
    stops(&mut clone, "cannot continue").await;
    let request = MemberListRequest { linearizable: true };
    let listed = eventually("the members", async || {
        request.send(cluster.channel(0)).await.ok()
    })
    .await;
    assert!(
        listed
            .members
            .iter()
            .all(|it| !it.client_urls.contains(&url))
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_initial_members_do_not_bootstrap_beside_one_that_has_a_cluster() {
    let cluster = Cluster::prepare(Kind::Keystead, 3, &TIMING).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let first = cluster.member(0);
    let alone = format!("m0={}", first.flag("--initial-advertise-peer-urls"));
    first.set_flag("--initial-cluster", &alone);
    first.restart().await;
    stops(cluster.member(1), "would begin a second one").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_history_that_an_older_copy_began_is_not_mixed_with_the_original_one() {
    // The leader must stay until it is killed, so that the older copy cannot repeat its own term.
    let cluster = Cluster::start_direct(Kind::Keystead, 3, &["--election-timeout", "3000"]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let (copied, absent) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.member(absent).terminate();
    let reverted = cluster.member(copied);
    let older = reverted.directory().join("older");
    reverted.terminate();
    copy(&data(reverted), &older);
    reverted.restart().await;
    // The log records that an entry is committed with the next one.
    for value in ["only copy", "of", "these writes"] {
        put_eventually(&cluster, leader, "k", value).await;
    }
    cluster.member(leader).kill();
    cluster.member(copied).kill();
    cluster.member(copied).wipe();
    copy(&older, &data(cluster.member(copied)));
    cluster.member(copied).launch();
    cluster.member(absent).launch();
    put_eventually(&cluster, copied, "k", "other").await;
    cluster.member(leader).launch();
    eventually("a member to stop", async || {
        let mut logs = cluster.members().iter().map(Server::log);
        logs.any(|log| log.contains(OTHER_HISTORY) || log.contains("older copy"))
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_of_a_majority_survives_a_restart_beside_a_wrongly_recovered_one() {
    // With this timeout, a busy machine too restarts a member within the grace period of the other
    // one.
    let cluster = Cluster::start(Kind::Keystead, 3, &["--election-timeout", "3000"]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    put_eventually(&cluster, 0, "k", "old").await;
    cluster.assert_equal().await;
    cluster.member(2).kill();
    for other in [0, 1] {
        cluster.network().set_between(2, other, Link::Refuse);
    }
    cluster
        .member(2)
        .launch_with(&["--force-new-cluster".to_owned()], &BTreeMap::new());
    put_eventually(&cluster, 2, "k", "recovered").await;
    put_eventually(&cluster, 0, "k", "majority").await;

    cluster.member(0).kill();
    cluster.network().set_between(0, 2, Link::Open);
    cluster
        .network()
        .set_between(0, 1, Link::Slow(Duration::from_millis(100)));
    cluster.member(0).restart().await;
    logs(&cluster.members()[0], "history mismatch").await;
    assert_eq!(read(&cluster, 0).await.as_deref(), Some("majority"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_accepts_connections_and_does_not_respond_prevents_a_recovery() {
    let mut cluster = direct_cluster().await;
    cluster.member(2).pause();
    (0..2).for_each(|member| cluster.member(member).kill());
    let (recovered, said) = recover(cluster.member(0), &["--yes"]);
    assert!(!recovered && said.contains("cannot be checked"), "{said}");
    cluster.member(2).kill();
    assert!(recover(cluster.member(0), &["--yes"]).0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_that_an_emptied_member_advises_replace_it() {
    let mut cluster = direct_cluster().await;
    put_eventually(&cluster, 2, "k", "kept").await;
    cluster.assert_equal().await;
    let endpoint = cluster.member(0).address().to_string();
    let emptied = cluster.member(2);
    emptied.kill();
    emptied.wipe();
    stops(emptied, "replace the member").await;
    let log = emptied.log();
    for advised in log
        .split('`')
        .filter_map(|it| it.strip_prefix("keystead member "))
    {
        let mut arguments = vec!["--endpoints", &endpoint, "member"];
        arguments.extend(advised.split(' ').map(|word| match word {
            "NAME" => emptied.flag("--name"),
            "URL" => emptied.flag("--initial-advertise-peer-urls"),
            word => word,
        }));
        eventually(advised, async || run(&arguments).0.then_some(())).await;
    }
    emptied.set_flag("--initial-cluster-state", "existing");
    emptied.restart().await;
    assert_eq!(read(&cluster, 2).await.as_deref(), Some("kept"));
}
