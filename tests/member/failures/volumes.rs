//! Members that start on the wrong volume: an older copy, a part of one, or that of another member.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use keystead_tests::{Cluster, Kind, Link, Server, eventually};

use super::{TIMING, get, put_eventually};

async fn three_members() -> Cluster {
    let cluster = Cluster::start(Kind::Keystead, 3, &TIMING).await;
    cluster.expect("only etcd may be missing")
}

pub(super) fn data(server: &Server) -> PathBuf {
    server.flag("--data-dir").into()
}

pub(super) fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.expect("cp runs").success());
}

fn exchange(one: &Path, other: &Path) {
    let aside = one.with_extension("aside");
    for (from, to) in [(one, &*aside), (other, one), (&*aside, other)] {
        fs::rename(from, to).expect("both are on one file system");
    }
}

/// Starts a member, which must fail with `reason`.
pub(super) async fn stops(server: &mut Server, reason: &str) {
    let logged = server.log().len();
    server.launch();
    let status = eventually("the member's end", async || server.ended()).await;
    let log = server.log().split_off(logged);
    assert!(status.code() == Some(1) && log.contains(reason), "{log}");
    server.kill();
}

/// Copies a member's data, lets the member acknowledge another write, and stops it. Returns the
/// copy.
async fn outdated_copy(cluster: &mut Cluster, member: usize) -> PathBuf {
    let server = cluster.member(member);
    let older = server.directory().join("older");
    server.terminate();
    copy(&data(server), &older);
    server.restart().await;
    // Without the third member, the write needs this one.
    let leader = cluster.leader().await;
    let third = (0..3).find(|it| ![leader, member].contains(it));
    let third = third.expect("there are three members");
    cluster.member(third).pause();
    put_eventually(cluster, member, "k", "newer").await;
    cluster.member(third).resume();
    cluster.member(member).terminate();
    older
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_stops_on_an_older_copy_of_its_data_unless_only_the_store_is_older() {
    // No election may make the leader forget what the member has acknowledged.
    let timing = ["--election-timeout", "3000"];
    let cluster = Cluster::start(Kind::Keystead, 3, &timing).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let member = (leader + 1) % 3;
    let older = outdated_copy(&mut cluster, member).await;
    let current = data(cluster.member(member));
    for (part, reason) in [
        ("member", "runs on an older copy of its data"),
        ("member/wal", "the store and the log do not match"),
    ] {
        exchange(&current.join(part), &older.join(part));
        stops(cluster.member(member), reason).await;
        put_eventually(&cluster, leader, "other", part).await;
        exchange(&current.join(part), &older.join(part));
    }
    exchange(&current.join("member/store"), &older.join("member/store"));
    cluster.member(member).restart().await;
    let value = get(cluster.channel(member), "k", false).await;
    assert_eq!(value.expect("it runs").as_deref(), Some("newer"));
    cluster.assert_equal().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_voted_for_its_successor_stops_on_a_copy_without_that_vote() {
    // A leader transfers only to a member that has responded within the last few heartbeats.
    let timing = ["--heartbeat-interval", "1000", "--election-timeout", "5000"];
    let cluster = Cluster::start(Kind::Keystead, 3, &timing).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    let leader = cluster.leader().await;
    put_eventually(&cluster, leader, "k", "v").await;
    let server = cluster.member(leader);
    let older = server.directory().join("older");
    server.pause();
    copy(&data(server), &older);
    server.resume();
    cluster.assert_equal().await;

    // The delay lets the leader exit before it acknowledges an entry to its successor.
    let slow = Link::Slow(Duration::from_millis(200));
    for other in [1, 2].map(|offset| (leader + offset) % 3) {
        cluster.network().set(other, leader, slow);
    }
    let server = cluster.member(leader);
    server.terminate();
    exchange(&data(server), &older);
    stops(server, "runs on an older copy of its data").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_with_swapped_volumes_do_not_start() {
    let mut cluster = three_members().await;
    for member in [0, 1] {
        cluster.member(member).terminate();
    }
    let volumes = [0, 1].map(|member| data(cluster.member(member)));
    exchange(&volumes[0], &volumes[1]);
    for member in [0, 1] {
        stops(cluster.member(member), "were volumes swapped or cloned?").await;
    }
    exchange(&volumes[0], &volumes[1]);
    for member in [0, 1] {
        cluster.member(member).launch();
    }
    put_eventually(&cluster, 0, "k", "v").await;
    cluster.assert_equal().await;
}
