//! Automatic compaction continues through restarts.

use std::time::{Duration, Instant};

use keystead_proto::etcdserverpb::RangeRequest;
use keystead_tests::{Kind, Server, Unary, eventually};
use tokio::time::sleep;

use crate::conformance::requests::{get, put};

#[tokio::test]
async fn a_member_compacts_although_it_never_runs_for_a_whole_retention() {
    const RETENTION: Duration = Duration::from_secs(3);
    let flag = format!("--auto-compaction-retention={RETENTION:?}");
    let server = Server::start(Kind::Keystead, &[&flag], &[]).await;
    let mut server = server.expect("only etcd may be missing");
    let begin = Instant::now();
    eventually("a compaction", async || {
        let started = Instant::now();
        while started.elapsed() < RETENTION / 3 {
            put("k", "v").send(server.channel()).await.expect("written");
            sleep(RETENTION / 30).await;
        }
        server.kill();
        server.restart().await;
        let first = RangeRequest {
            revision: 2,
            ..get("k")
        };
        let refusal = first.send(server.channel()).await.err()?;
        refusal.message().contains("compacted").then_some(())
    })
    .await;
    assert!(begin.elapsed() >= RETENTION, "it has compacted too early");
}
