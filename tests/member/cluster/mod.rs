//! Clusters as operators use them: started with flags, controlled with etcdctl, changed while they
//! run, and without their leader.

mod abandoned;
mod catch_up;
mod distance;
mod forwarded_changes;
mod learner;
mod strict_check;

use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};

use keystead_proto::etcdserverpb::{
    MemberAddRequest, MemberListRequest, MemberRemoveRequest, PutRequest, RangeRequest,
    StatusRequest,
};
use keystead_tests::{Cluster, Kind, Unary, eventually, oracle};
use tokio::time::sleep;

/// How long a cluster may be without a leader on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

fn put(key: &str, value: &str) -> PutRequest {
    PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..PutRequest::default()
    }
}

/// Repeats a write through a member until it succeeds, and returns its revision.
async fn write(cluster: &Cluster, member: usize, key: &str) -> i64 {
    let begin = Instant::now();
    loop {
        match put(key, "value").send(cluster.channel(member)).await {
            Ok(done) => return done.header.expect("every response has a header").revision,
            Err(status) => assert!(begin.elapsed() < TIMEOUT, "{key}: {status}"),
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// The value that a linearizable read through a member returns.
async fn read(cluster: &Cluster, member: usize, key: &str) -> Option<Vec<u8>> {
    let range = RangeRequest {
        key: key.to_owned().into(),
        ..RangeRequest::default()
    };
    let response = range.send(cluster.channel(member)).await;
    let rows = response.expect("a read").kvs;
    rows.into_iter().next().map(|row| row.value.to_vec())
}

/// Adds a member through another one. Repeats the request until the member is listed, because a
/// request may fail although it had its effect.
async fn add_member(cluster: &Cluster, through: usize, addition: MemberAddRequest) {
    let begin = Instant::now();
    while let Err(status) = addition.clone().send(cluster.channel(through)).await {
        let list = MemberListRequest::default().send(cluster.channel(through));
        let members = list.await.map_or(Vec::new(), |list| list.members);
        if members.iter().any(|it| it.peer_urls == addition.peer_urls) {
            return;
        }
        assert!(begin.elapsed() < TIMEOUT, "{addition:?}: {status}");
        sleep(Duration::from_millis(50)).await;
    }
}

/// Runs etcdctl and returns its output. `None` if it is not installed. Does not block the runtime,
/// which forwards the traffic between the members.
async fn etcdctl(addresses: &[SocketAddr], words: &[&str]) -> Option<String> {
    let endpoints: Vec<_> = addresses.iter().map(SocketAddr::to_string).collect();
    let words: Vec<_> = words.iter().map(|&word| word.to_owned()).collect();
    let running = tokio::task::spawn_blocking(move || {
        let output = Command::new(oracle("etcdctl")?)
            .args(["--command-timeout=60s", "--endpoints", &endpoints.join(",")])
            .args(&words)
            .output()
            .expect("etcdctl can be run");
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{words:?}: {stdout}{stderr}");
        Some(stdout)
    });
    running.await.expect("etcdctl was run")
}

#[tokio::test]
async fn three_members_serve_the_same_data_and_survive_a_killed_leader() {
    let mut cluster = Cluster::start(Kind::Keystead, 3, &[])
        .await
        .expect("only etcd may be missing");
    for writer in 0..3 {
        let key = format!("by-{writer}");
        write(&cluster, writer, &key).await;
        for reader in 0..3 {
            let found = read(&cluster, reader, &key).await;
            assert_eq!(
                found.as_deref(),
                Some(b"value".as_slice()),
                "{key} at {reader}"
            );
        }
    }
    let leader = cluster.leader().await;
    let term = cluster
        .status(leader)
        .await
        .expect("the member responds")
        .raft_term;
    cluster.member(leader).kill();
    let other = (leader + 1) % 3;
    let written = write(&cluster, other, "without-it").await;
    let next = cluster.leader().await;
    let status = cluster.status(next).await.expect("the member responds");
    assert!(status.raft_term > term, "{status:?}");
    cluster.member(leader).restart().await;
    assert!(write(&cluster, leader, "with-it-again").await > written);
    cluster.assert_equal().await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn etcdctl_lists_and_controls_a_cluster_of_three() {
    let cluster = Cluster::start(Kind::Keystead, 3, &[])
        .await
        .expect("only etcd may be missing");
    let leader = cluster.leader().await;
    let addresses: Vec<_> = cluster.members().iter().map(|it| it.address()).collect();
    let Some(listed) = etcdctl(&addresses[..1], &["member", "list"]).await else {
        return;
    };
    for member in 0..3 {
        let line = listed
            .lines()
            .find(|line| line.contains(&format!(" m{member},")));
        let line = line.unwrap_or_else(|| panic!("no m{member} in {listed}"));
        assert!(
            line.contains(", started, ") && line.ends_with(", false"),
            "{line}"
        );
    }
    let status = etcdctl(
        &addresses[1..2],
        &["endpoint", "status", "--cluster", "-w", "simple"],
    )
    .await;
    let status = status.unwrap_or_default();
    let leaders = status
        .lines()
        .filter(|line| line.contains(", true, "))
        .count();
    assert_eq!((status.lines().count(), leaders), (3, 1), "{status}");
    etcdctl(&addresses[..1], &["put", "greeting", "hello"]).await;
    let got = etcdctl(&addresses[2..], &["get", "greeting", "--print-value-only"]).await;
    assert_eq!(got.as_deref(), Some("hello\n"));
    let target = (leader + 1) % 3;
    let list = MemberListRequest { linearizable: true };
    let members = list.send(cluster.channel(target)).await.expect("a list");
    let id = members
        .header
        .expect("every response has a header")
        .member_id;
    etcdctl(
        &addresses[leader..=leader],
        &["move-leader", &format!("{id:x}")],
    )
    .await;
    assert_eq!(cluster.leader().await, target);
    etcdctl(&addresses[target..=target], &["put", "greeting", "goodbye"]).await;
    let got = etcdctl(
        &addresses[leader..=leader],
        &["get", "greeting", "--print-value-only"],
    )
    .await;
    assert_eq!(got.as_deref(), Some("goodbye\n"));
}

#[tokio::test]
async fn members_start_in_any_order_and_a_minority_serves_serializable_reads() {
    let mut cluster = Cluster::prepare(Kind::Keystead, 3, &[])
        .await
        .expect("only etcd may be missing");
    cluster.member(2).launch();
    sleep(Duration::from_millis(500)).await;
    assert!(
        cluster.member(2).ended().is_none(),
        "it waits for the others"
    );
    cluster.member(0).launch();
    cluster.ready().await;
    write(&cluster, 2, "by-two").await;
    cluster.member(1).launch();
    cluster.ready().await;
    assert_eq!(
        read(&cluster, 1, "by-two").await.as_deref(),
        Some(b"value".as_slice())
    );

    for member in 0..2 {
        cluster.member(member).kill();
    }
    let serializable = RangeRequest {
        key: "by-two".into(),
        serializable: true,
        ..RangeRequest::default()
    };
    let begin = Instant::now();
    let found = loop {
        match serializable.clone().send(cluster.channel(2)).await {
            Ok(response) => break response,
            Err(status) => assert!(begin.elapsed() < TIMEOUT, "{status}"),
        }
        sleep(Duration::from_millis(50)).await;
    };
    assert_eq!(found.kvs.len(), 1);
    let refused = put("alone", "value").send(cluster.channel(2)).await;
    let refused = refused.expect_err("there is no majority");
    // The text goes on if the member remembers a connection to another one.
    let text = refused.message();
    assert!(text.starts_with("etcdserver: request timed out"), "{text}");

    // After a restart it cannot know whether authentication was enabled meanwhile.
    cluster.member(2).kill();
    cluster.member(2).launch();
    let has_started = async || StatusRequest {}.send(cluster.channel(2)).await.ok();
    eventually("the member's status", has_started).await;
    let refused = serializable.send(cluster.channel(2)).await;
    assert_eq!(
        refused.expect_err("it has reached no quorum").message(),
        "etcdserver: no leader"
    );
    cluster.member(0).restart().await;
    write(&cluster, 2, "together").await;
}

#[tokio::test]
async fn members_are_added_and_removed_through_any_member() {
    let mut cluster = Cluster::start(Kind::Keystead, 3, &["--strict-reconfig-check=false"])
        .await
        .expect("only etcd may be missing");
    cluster.ready().await;
    for member in 0..3 {
        // A learner that is never started does not affect the cluster.
        let addition = MemberAddRequest {
            peer_urls: vec![format!("http://127.0.0.1:{}", 1 + member)],
            is_learner: true,
        };
        let added = addition.clone().send(cluster.channel(member)).await;
        let added = added.expect("the change succeeds through every member");
        let learner = added.member.expect("the response has the new member").id;
        assert_eq!(added.members.len(), 4, "through m{member}");
        let again = addition.send(cluster.channel(member)).await;
        let again = again.expect_err("a member with this URL exists");
        // If both requests come within the same second, the ids are equal, too, and the error may
        // name either.
        assert!(again.message().contains("already exist"), "{again}");
        let removal = MemberRemoveRequest { id: learner };
        let removed = removal.send(cluster.channel(member)).await;
        let removed = removed.expect("the change succeeds through every member");
        assert_eq!(removed.members.len(), 3, "through m{member}");
    }
}

/// The log entry that adds the second voter cannot be committed without it, but the new voter must
/// read the member list before it joins.
#[tokio::test]
async fn a_single_member_grows_to_three_and_a_member_with_a_wiped_directory_is_refused() {
    let mut cluster = Cluster::prepare_with_spares(Kind::Keystead, 1, 2, &[])
        .await
        .expect("only etcd may be missing");
    cluster.member(0).launch();
    cluster.ready().await;
    write(&cluster, 0, "alone").await;
    for new in 1..3 {
        let addition = MemberAddRequest {
            peer_urls: vec![format!("http://{}", cluster.network().address(new))],
            ..MemberAddRequest::default()
        };
        add_member(&cluster, new - 1, addition).await;
        cluster.member(new).launch();
        cluster.ready().await;
        assert!(read(&cluster, new, "alone").await.is_some(), "m{new}");
        write(&cluster, new, "together").await;
    }

    cluster.member(2).kill();
    cluster.member(2).wipe();
    let refused = cluster.member(2).try_restart().await;
    assert!(
        refused.is_err(),
        "the member lost its vote and must not start"
    );
    let log = cluster.member(2).log();
    assert!(log.contains("has already been bootstrapped"), "{log}");
    write(&cluster, 1, "without-it").await;
}
