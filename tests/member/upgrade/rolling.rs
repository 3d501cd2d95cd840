//! An upgrade from an earlier release and its rollback, one member at a time, while clients write
//! through all members.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use keystead_proto::etcdserverpb::{PutRequest, RangeRequest};
use keystead_tests::{Cluster, Kind, Server, Unary, eventually, is_long, keystead, skip};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;

use super::enable_downgrade;

/// The keys whose writes each member has acknowledged.
type Acknowledged = Arc<[Mutex<Vec<String>>; 3]>;

const LAST_RELEASE: &str = include_str!("../../release/compatibility/last-release").trim_ascii();
/// It supports only format 1, and predates the directory `member/`.
const FIRST_FORMAT_RELEASE: &str = "2611bff";

/// Builds the binary of a commit. A short run reports a skip instead.
fn release(commit: &str) -> Option<PathBuf> {
    if !is_long() {
        skip("only the long run builds the earlier release");
        return None;
    }
    let script =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/member/upgrade/build-earlier");
    let built = block_in_place(|| Command::new(script).arg(commit).output());
    let built = built.expect("the script runs");
    let errors = String::from_utf8_lossy(&built.stderr);
    assert!(built.status.success(), "{errors}");
    Some(String::from_utf8_lossy(&built.stdout).trim().into())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn the_last_release_is_upgraded_and_rolled_back_under_writes() {
    let provided = std::env::var_os("KEYSTEAD_EARLIER_BIN").map(PathBuf::from);
    if let Some(earlier) = provided.or_else(|| release(LAST_RELEASE)) {
        roll(&earlier, false).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "only in the long run"]
async fn a_release_of_the_first_format_can_return_until_the_format_rises() {
    let Some(earlier) = release(FIRST_FORMAT_RELEASE) else {
        return;
    };
    let mut cluster = roll(&earlier, true).await;
    let enabled = enable_downgrade(cluster.channel(0)).await;
    enabled.expect("all members are upgraded");
    cluster.assert_equal().await;
    block_in_place(|| cluster.member(2).terminate());
    move_files_up(cluster.member(2));
    cluster.member(2).set_program(&earlier);
    let ended = cluster.member(2).try_restart().await;
    ended.expect_err("the earlier release refuses the data directory");
    let log = cluster.member(2).log();
    assert!(
        log.contains("of version 2, and this release reads version 1"),
        "{log}"
    );
}

/// Starts a cluster of the earlier release, upgrades it, rolls it back and upgrades it again. No
/// write may be lost.
async fn roll(earlier: &Path, is_first_format: bool) -> Cluster {
    let cluster = Cluster::prepare(Kind::Keystead, 3, &[]).await;
    let mut cluster = cluster.expect("only etcd may be missing");
    for member in 0..3 {
        cluster.member(member).set_program(earlier);
        cluster.member(member).launch();
    }
    cluster.ready().await;
    let (acknowledged, stop) = (Acknowledged::default(), Arc::new(AtomicBool::new(false)));
    let writers: JoinSet<()> = (0..3)
        .map(|member| {
            write(
                cluster.channel(member),
                member,
                acknowledged.clone(),
                stop.clone(),
            )
        })
        .collect();
    for program in [keystead(), earlier.to_owned(), keystead()] {
        for member in 0..3 {
            block_in_place(|| cluster.member(member).terminate());
            if is_first_format && program == earlier {
                move_files_up(cluster.member(member));
            }
            cluster.member(member).set_program(&program);
            cluster.member(member).restart().await;
            wait_for_writes(&acknowledged).await;
            if is_first_format && program != earlier && member < 2 {
                let refused = enable_downgrade(cluster.channel(member)).await;
                refused.expect_err("the last member is older");
            }
        }
    }
    stop.store(true, Relaxed);
    writers.join_all().await;
    cluster.assert_equal().await;
    assert_stored(cluster.channel(0), &acknowledged).await;
    // The hashes have compared all rows with manifests that the earlier release had left outdated.
    for server in cluster.members() {
        let log = server.log();
        assert!(!log.contains("damaged"), "{log}");
    }
    cluster
}

/// The step that docs/upgrading.md asks for before a release that does not know the directory
/// `member/`.
fn move_files_up(server: &Server) {
    let mut command = Command::new("sh");
    command.args(["-c", "mv -n member/* ."]);
    let moved = command.current_dir(server.flag("--data-dir")).status();
    assert!(moved.expect("a shell").success());
}

async fn write(channel: Channel, member: usize, acknowledged: Acknowledged, stop: Arc<AtomicBool>) {
    for number in (0..).take_while(|_| !stop.load(Relaxed)) {
        let key = format!("k/{member}/{number}");
        let put = PutRequest {
            key: key.clone().into(),
            ..Default::default()
        };
        if let Ok(Ok(_)) = timeout(Duration::from_secs(5), put.send(channel.clone())).await {
            acknowledged[member].lock().expect("no panic").push(key);
        }
        sleep(Duration::from_millis(5)).await;
    }
}

/// Waits until every member has acknowledged some more writes.
async fn wait_for_writes(acknowledged: &Acknowledged) {
    for keys in acknowledged.iter() {
        let count = || keys.lock().expect("no panic").len();
        let enough = count() + 20;
        eventually("writes through every member", async || {
            (count() >= enough).then_some(())
        })
        .await;
    }
}

async fn assert_stored(channel: Channel, acknowledged: &Acknowledged) {
    let all = RangeRequest {
        key: "k/".into(),
        range_end: "k0".into(),
        ..Default::default()
    };
    let stored = all.send(channel).await.expect("a read").kvs;
    for keys in acknowledged.iter() {
        for key in keys.lock().expect("no panic").iter() {
            let found = stored.binary_search_by(|kv| kv.key[..].cmp(key.as_bytes()));
            assert!(found.is_ok(), "{key} is lost");
        }
    }
}
