//! What follows from a finding: of the scrub, of a crash in LMDB, and of the manifest alone.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;

use keystead_proto::etcdserverpb::{AlarmRequest, CompactionRequest};
use keystead_tests::{Cluster, Deployment, Kind, Server, Unary, eventually, metric};
use rustix::process::Signal;
use tokio::task::block_in_place;

use super::results::snapshot;
use super::{errors, member_dir};
use crate::conformance::requests::{get, put};

const VALUE: &str = "a value that no client reads";
const SCRUBBED: &str = "keystead_scrub_last_success_timestamp_seconds";
const MISMATCH: &str = "keystead_store_mismatch";
/// How the stored entry of a section begins: the lengths of its value and its key, and the key's
/// prefix.
const SECTION: [u8; 9] = [16, 0, 0, 0, 0, 0, 13, 0, b'#'];

/// Flips bits in the byte that is `offset` after each occurrence of `text` in a member's data file.
fn flip(member_dir: &Path, text: &[u8], offset: isize, bits: u8) {
    let path = member_dir.join("store/env-00000001/data.mdb");
    let content = fs::read(&path).expect("the file is readable");
    let file = File::options().write(true).open(path).expect("writable");
    let places = (0..content.len()).filter(|at| content[*at..].starts_with(text));
    let places = Vec::from_iter(places.map(|at| at.wrapping_add_signed(offset)));
    assert!(!places.is_empty(), "the file lacks {text:?}");
    for at in places {
        let written = file.write_all_at(&[content[at] ^ bits], at as u64);
        written.expect("written");
    }
}

/// Changes the sums of the manifest as a mistake in its bookkeeping would. All rows stay intact.
fn miscount(member_dir: &Path) {
    flip(member_dir, &SECTION, 8 + 13 + 15, 1);
}

/// A cluster whose members have flushed one key.
async fn cluster_with_key(members: usize, flags: &[&str]) -> Cluster {
    let cluster = Cluster::start(Kind::Keystead, members, flags).await;
    let cluster = cluster.expect("only etcd may be missing");
    put("key", VALUE)
        .send(cluster.channel(0))
        .await
        .expect("a write");
    for member in 0..members {
        get("key")
            .send(cluster.channel(member))
            .await
            .expect("a read");
        snapshot(cluster.channel(member)).await.expect("a flush");
    }
    cluster
}

async fn until_errors(cluster: &Cluster, member: usize, test: impl Fn(&str) -> bool) {
    let matching = async || errors(cluster, member).await.filter(|it| test(it));
    eventually("another status", matching).await;
}

async fn assert_no_alarm(server: &Server) {
    let listed = AlarmRequest::default().send(server.channel()).await;
    assert_eq!(listed.expect("a list of alarms").alarms, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_scrub_records_its_passes_and_finds_damage_that_no_client_has_read() {
    let mut cluster = cluster_with_key(3, &["--scrub-interval", "1s"]).await;
    for server in cluster.members() {
        let has_passed = async || (metric(server.address(), SCRUBBED).await > 0.0).then_some(());
        eventually("a scrub", has_passed).await;
    }

    cluster.move_leader(2).await;
    flip(&member_dir(cluster.member(2)), VALUE.as_bytes(), 0, 1);
    until_errors(&cluster, 2, |it| it.contains("withdrawn:CORRUPT")).await;
    // During the handover, the healthy members report that they have no leader.
    let has_handed_over = async || (cluster.leader().await != 2).then_some(());
    eventually("another leader", has_handed_over).await;
    assert_eq!(errors(&cluster, 1).await.as_deref(), Some(""));

    let server = cluster.member(1);
    let before = metric(server.address(), SCRUBBED).await;
    server.kill();
    server.set_flag("--scrub-interval", "0");
    server.launch();
    let is_kept = async || {
        errors(&cluster, 1).await?;
        (metric(cluster.members()[1].address(), SCRUBBED).await >= before).then_some(())
    };
    eventually("the time of the last scrub", is_kept).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_in_lmdb_leaves_a_line_and_keeps_the_member_out_of_service() {
    let mut cluster = cluster_with_key(3, &[]).await;
    let server = cluster.member(2);
    block_in_place(|| server.terminate());
    server.restart().await;
    // The node of revision 2.0 now claims to have duplicates, and LMDB follows a null pointer.
    let node_key = [&[12, 0][..], &2_u64.to_be_bytes(), &[0; 4]].concat();
    flip(&member_dir(server), &node_key, -2, 4);
    get("key")
        .send(server.channel())
        .await
        .expect_err("a crash");

    let ended = eventually("the crash", async || server.ended()).await;
    assert_eq!(ended.signal(), Some(Signal::SEGV.as_raw()));
    let log = server.log();
    let last = log.lines().last().expect("a log");
    assert!(last.starts_with("the store may be damaged: "), "{log}");

    server.launch();
    until_errors(&cluster, 2, |it| it.contains("withdrawn:CORRUPT")).await;
    let log = cluster.member(2).log();
    assert!(
        log.contains("out of service because its store is damaged"),
        "{log}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_have_crashed_on_intact_stores_verify_them_and_serve_again() {
    let mut cluster = cluster_with_key(3, &["--scrub-interval", "0"]).await;
    let markers = Vec::from_iter(
        cluster
            .members()
            .iter()
            .map(|it| member_dir(it).join("SUSPECT")),
    );
    for (member, marker) in markers.iter().enumerate() {
        cluster.member(member).kill();
        fs::write(marker, "").expect("a marker");
    }
    (0..3).for_each(|member| cluster.member(member).launch());

    for (member, marker) in markers.iter().enumerate() {
        until_errors(&cluster, member, str::is_empty).await;
        let server = &cluster.members()[member];
        assert!(metric(server.address(), SCRUBBED).await > 0.0);
        assert!(!marker.exists());
        let write = async || put("later", "").send(server.channel()).await.ok();
        eventually("a write", write).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_overdue_scrub_does_not_wait_for_its_turn() {
    let mut cluster = cluster_with_key(1, &[]).await;
    let server = cluster.member(0);
    server.kill();
    fs::write(member_dir(server).join("SCRUBBED"), "1\n").expect("a time");
    server.restart().await;
    let has_passed = async || (metric(server.address(), SCRUBBED).await > 1.0).then_some(());
    eventually("a scrub", has_passed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mismatch_takes_a_member_out_only_beside_a_healthy_majority_and_raises_no_alarm() {
    let mut cluster = cluster_with_key(3, &["--scrub-interval", "1s"]).await;
    miscount(&member_dir(cluster.member(2)));
    until_errors(&cluster, 2, |it| it.contains("withdrawn:")).await;
    assert_eq!(metric(cluster.member(2).address(), MISMATCH).await, 1.0);
    assert_eq!(metric(cluster.member(0).address(), MISMATCH).await, 0.0);
    assert_no_alarm(cluster.member(2)).await;

    // It does not serve for a moment after a restart either.
    cluster.member(2).kill();
    cluster.member(2).launch();
    let refusal = async || {
        let read = get("key").send(cluster.channel(2)).await;
        let status = read.expect_err("the member does not serve");
        status.message().contains("out of service").then_some(())
    };
    eventually("a refusal", refusal).await;

    cluster.member(1).kill();
    let write = async || put("later", "").send(cluster.channel(2)).await.ok();
    eventually("a write through the damaged member", write).await;
    until_errors(&cluster, 2, |it| it == "condition:damaged ").await;
    for member in [0, 2] {
        assert_no_alarm(cluster.member(member)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mismatch_on_all_members_stops_neither_starts_nor_writes_nor_compactions() {
    let check = ["--feature-gates", "InitialCorruptCheck=true"];
    let mut cluster = cluster_with_key(3, &check).await;
    for member in 0..3 {
        cluster.member(member).kill();
        miscount(&member_dir(cluster.member(member)));
    }
    (0..3).for_each(|member| cluster.member(member).launch());
    cluster.ready().await;

    for member in 0..3 {
        let written = put("key", "newer").send(cluster.channel(member)).await;
        let compaction = CompactionRequest {
            revision: written.expect("a write").header.expect("a header").revision,
            physical: true,
        };
        compaction
            .send(cluster.channel(member))
            .await
            .expect("a compaction");
        until_errors(&cluster, member, |it| it == "condition:damaged ").await;
        assert_no_alarm(cluster.member(member)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_leader_hands_over_even_if_the_quorum_needs_it() {
    let mut cluster = cluster_with_key(3, &["--scrub-interval", "1s"]).await;
    cluster.move_leader(0).await;
    cluster.member(2).kill();
    flip(&member_dir(cluster.member(0)), VALUE.as_bytes(), 0, 1);
    eventually("another leader", async || {
        (cluster.leader().await == 1).then_some(())
    })
    .await;
}

/// Writes a key, and stops all members cleanly.
async fn stopped_with_key() -> Deployment {
    let mut site = Deployment::running(3).await;
    site.client("admin", 1)
        .put("key", VALUE)
        .await
        .expect("a write");
    for number in 1..=3 {
        site.until_served("admin", number).await;
    }
    for number in 1..=3 {
        site.member(number).signal(Signal::TERM);
    }
    for number in 1..=3 {
        site.member(number).ended().await;
        site.kill(number);
    }
    site
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_with_a_mismatch_is_reported_and_saved_only_on_request() {
    let mut site = stopped_with_key().await;
    for number in 1..=3 {
        miscount(&site.path(&format!("m{number}/data/member")));
        site.start(number);
    }
    for number in 1..=3 {
        site.until_served("admin", number).await;
    }

    // Its own comparison of the members is the first to read the rows.
    let status = site.try_run("status").expect_err("a problem");
    assert!(status.contains("The store of m1 is damaged."), "{status}");

    let refusal = site
        .try_run("snapshot save saved.db")
        .expect_err("a refusal");
    assert!(
        refusal.contains("snapshot save --allow-damaged"),
        "{refusal}"
    );
    site.try_run("defrag").expect_err("a refusal");
    let saved = site.run("snapshot save --allow-damaged saved.db");
    assert!(saved.contains("It may lack data"), "{saved}");
    site.run("snapshot restore saved.db --data-dir cluster/restored");
    let restored = fs::read(site.path("restored/member/store/env-00000001/data.mdb"));
    let restored = restored.expect("a store");
    assert!(
        restored
            .windows(VALUE.len())
            .any(|it| it == VALUE.as_bytes())
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recover_refuses_a_damaged_member_unless_the_operator_insists() {
    let site = stopped_with_key().await;
    fs::write(site.path("m1/data/member/DAMAGED"), "").expect("a marker");
    miscount(&site.path("m2/data/member"));
    site.try_run("hashkv cluster/m2/data")
        .expect_err("a mismatch");

    for member in ["m1", "m2"] {
        let recover = format!("recover --config-file cluster/{member}/keystead.yaml --yes");
        let refusal = site.try_run(&recover).expect_err("a refusal");
        assert!(refusal.contains("recover another member"), "{refusal}");
        let recovered = site.run(&format!("{recover} --allow-damaged"));
        assert!(
            recovered.contains("Warning: this member's store is damaged"),
            "{recovered}"
        );
    }
    fs::write(site.path("m3/data/member/SUSPECT"), "").expect("a marker");
    let recovered = site.run("recover --config-file cluster/m3/keystead.yaml --yes");
    assert!(!recovered.contains("damaged"), "{recovered}");
}
