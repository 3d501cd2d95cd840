//! History never stops writes: near the quota, the oldest of it is compacted early.

use futures::future::join_all;
use keystead_proto::etcdserverpb::RangeRequest;
use keystead_tests::{Deployment, Kind, Server, Unary, eventually, keystead, metric};

use super::{NO_SPACE, alarms, wait_for_alarm};
use crate::conformance::requests::{delete_range, get, op, put, txn};

const QUOTA_BYTES: usize = 8_000_000;
/// Each takes a hundredth of the quota.
const VALUE_BYTES: usize = 80_000;
const LOGGED: &str = "compacted the oldest history early";

fn prepare(flags: &[&str]) -> Server {
    let quota = format!("--quota-backend-bytes={QUOTA_BYTES}");
    let server = Server::prepare(Kind::Keystead, &[&[quota.as_str()], flags].concat(), &[]);
    server.expect("only etcd may be missing")
}

async fn start(flags: &[&str]) -> Server {
    let mut server = prepare(flags);
    server.restart().await;
    server
}

/// Writes `count` large values. Returns the last revision, or the first refusal.
async fn write(
    server: &Server,
    count: usize,
    key: impl Fn(usize) -> String,
) -> Result<i64, String> {
    let (channel, value, mut revision) = (server.channel(), "v".repeat(VALUE_BYTES), 0);
    for number in 0..count {
        let written = put(&key(number), &value).send(channel.clone()).await;
        let written = written.map_err(|refusal| refusal.message().to_owned())?;
        revision = written.header.expect("a header").revision;
    }
    Ok(revision)
}

fn hot(_: usize) -> String {
    "hot".to_owned()
}

fn live(number: usize) -> String {
    format!("live/{number}")
}

async fn is_readable(server: &Server, revision: i64) -> bool {
    let request = RangeRequest {
        revision,
        ..get("hot")
    };
    match request.send(server.channel()).await {
        Ok(_) => true,
        Err(refusal) if refusal.message().contains("compacted") => false,
        Err(refusal) => panic!("{refusal}"),
    }
}

async fn compactions(server: &Server) -> f64 {
    metric(server.address(), "keystead_early_compactions_total").await
}

#[tokio::test]
async fn history_stays_while_it_fits_and_then_only_the_oldest_goes() {
    let server = start(&[]).await;
    write(&server, 83, hot).await.expect("it fits");
    eventually("a measurement", async || {
        (metric(server.address(), "keystead_compactable_bytes").await > 0.0).then_some(())
    })
    .await;
    assert!(is_readable(&server, 2).await);

    let revision = write(&server, 300, hot).await.expect("writes go on");
    assert!(!is_readable(&server, 2).await);
    assert!(is_readable(&server, revision - 60).await);
    assert!(compactions(&server).await > 0.0);
    let log = server.log();
    assert!(log.contains(LOGGED) && !log.contains("NOSPACE"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fast_writers_on_all_members_of_a_cluster_from_init_are_never_refused() {
    let mut deployment = Deployment::init(3);
    for number in 1..=3 {
        deployment.configure(number, &format!("quota-backend-bytes: {QUOTA_BYTES}"));
        deployment.start(number);
    }
    for number in 1..=3 {
        deployment.until_served("admin", number).await;
    }
    let writer = async |writer: usize| {
        let client = deployment.client("admin", 1 + writer % 3);
        for _ in 0..30 {
            let written = client.put(format!("hot/{writer}"), vec![0; VALUE_BYTES]);
            written.await.expect("writes go on");
        }
    };
    join_all((0..9).map(writer)).await;
    let logs = String::from_iter((1..=3).map(|number| deployment.log(number)));
    assert!(logs.contains(LOGGED) && !logs.contains("NOSPACE"), "{logs}");
}

#[tokio::test]
async fn live_data_raises_the_alarm_without_a_compaction_and_deleting_it_is_enough() {
    let server = start(&[]).await;
    for value in ["old", "new"] {
        put("hot", value)
            .send(server.channel())
            .await
            .expect("a put");
    }
    assert_eq!(write(&server, 110, live).await, Err(NO_SPACE.to_owned()));
    assert_eq!(alarms(&server).await.len(), 1);
    assert!(is_readable(&server, 2).await);
    assert_eq!(compactions(&server).await, 0.0);

    let deletion = delete_range("live/1", "live/4").send(server.channel());
    deletion.await.expect("a deletion");
    wait_for_alarm(&server, false).await;
    write(&server, 100, hot).await.expect("writes go on");
}

#[tokio::test]
async fn history_beside_much_live_data_is_compacted_in_proportion_to_the_writes() {
    let server = start(&[]).await;
    write(&server, 88, live).await.expect("it fits");
    let revision = write(&server, 60, hot).await.expect("writes go on");
    assert!(is_readable(&server, revision - 1).await);
    assert!((1.0..=30.0).contains(&compactions(&server).await));
}

#[tokio::test]
async fn history_that_shares_its_pages_with_live_data_does_not_stop_writes() {
    let server = start(&[]).await;
    // The live keys take 60 % of the quota, and half of each page that they are written to.
    let value = "v".repeat(900);
    for number in 0..100 {
        let keys = (0..50).flat_map(|it| [format!("live/{number}/{it}"), format!("hot/{it}")]);
        let puts = Vec::from_iter(keys.map(|key| op(put(&key, &value))));
        let written = txn(vec![], puts, vec![]).send(server.channel()).await;
        written.expect("writes go on");
    }
    assert!(server.log().contains("partly empty pages"));
}

#[tokio::test]
async fn with_a_retention_of_zero_or_under_etcds_name_history_stops_writes() {
    let mut as_etcd = prepare(&[]);
    let link = as_etcd.directory().join("etcd");
    std::os::unix::fs::symlink(keystead(), &link).expect("a link");
    as_etcd.set_program(&link);
    as_etcd.restart().await;
    for server in [as_etcd, start(&["--auto-compaction-retention=0"]).await] {
        assert_eq!(write(&server, 110, hot).await, Err(NO_SPACE.to_owned()));
        assert!(is_readable(&server, 2).await);
    }
}
