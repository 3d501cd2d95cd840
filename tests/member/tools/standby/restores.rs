//! Sources that were restored or wiped: what their standbys keep, and what becomes of their leases.

use std::time::Duration;

use keystead_client::Compact;
use keystead_tests::{Kind, both_kinds, eventually, keep_alive, metric};

use super::site::{Site, put};

const TTL: Duration = Duration::from_secs(600);

async fn compact(site: &Site, revision: i64) {
    let (client, physical) = (site.client(), true);
    let compacted = client.compact(Compact { revision, physical }).await;
    compacted.expect("a compaction");
}

/// The TTL in the response to a keepalive.
async fn renew(site: &Site, lease: i64) -> i64 {
    let renew = async || keep_alive(site.cluster.channel(0), lease).await.ok();
    eventually("an answer to a keepalive", renew).await
}

#[tokio::test]
async fn a_standby_keeps_the_writes_that_its_restored_source_has_lost() {
    for kind in both_kinds() {
        let Some(mut source) = Site::primary(kind, 1, &[]).await else {
            continue;
        };
        let mut standby = source.standby(1).await;
        let client = source.client();
        put(&client, "k", "saved").await;
        let file = source.save().await;
        let revision = put(&client, "k", "lost").await;
        standby.reached(revision).await;

        standby.kill();
        source.restore(&file, &[]).await;
        // The restored source has the same cluster id, and passes the standby's revision with other
        // writes.
        for _ in 0..3 {
            put(&client, "other", "new").await;
        }
        standby.launch();
        assert_eq!(standby.reports("restore").await["revision"], revision);
    }
}

#[tokio::test]
async fn a_standby_remembers_that_its_source_has_lost_data_until_an_operator_decides() {
    for kind in both_kinds() {
        let Some(mut source) = Site::primary(kind, 1, &[]).await else {
            continue;
        };
        let (client, mut standby) = (source.client(), source.standby(1).await);
        let kept = put(&client, "precious", "v").await;
        standby.reached(kept).await;
        // Keystead's timeline tells the loss even to a standby that did not watch it.
        if kind == Kind::Keystead {
            standby.kill();
        }
        source.kill();
        source.cluster.member(0).wipe();
        source.cluster.member(0).restart().await;
        if kind == Kind::Etcd {
            standby.reports("keeps its data").await;
        }
        standby.kill();
        let mut revision = 0;
        for _ in 0..4 {
            revision = put(&client, "heartbeat", "v").await;
        }
        compact(&source, revision).await;

        standby.launch();
        assert_eq!(standby.reports("keeps its data").await["revision"], kept);
        standby.refuses(&["promote"], "keeps data").await;
        assert_eq!(standby.succeed(0, &["resume"]).await["resumed"], true);
        standby.reached(revision).await;
    }
}

#[tokio::test]
async fn a_forced_promotion_passes_a_source_that_was_restored_under_another_cluster_id() {
    for is_held in [false, true] {
        let (mut source, mut restored) = (Site::keystead(1).await, Site::keystead(1).await);
        let mut standby = source.standby(1).await;
        let file = source.save().await;
        standby.reached(put(&source.client(), "k", "v").await).await;
        if is_held {
            source.restore(&file, &[]).await;
            standby.reports("keeps its data").await;
        }
        source.kill();

        let bump = ["--bump-to-revision=5000000000"];
        restored.restore(&file, &bump).await;
        let lost = put(&restored.client(), "k", "lost").await;
        standby.follow(&restored.endpoints());
        let problem = if is_held { "its data" } else { "its id" };
        standby.reports(problem).await;
        let address = standby.cluster.members()[0].address();
        let has_stored = async || metric(address, "keystead_cluster_format").await >= 7.0;
        eventually("format 7", async || has_stored().await.then_some(())).await;

        restored.kill();
        standby.launch();
        standby.succeed(0, &["promote", "--force"]).await;
        assert!(put(&standby.client(), "k", "w").await > lost, "{is_held}");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_standby_of_etcd_keeps_the_writes_that_its_forced_sibling_lacks() {
    let Some(mut etcd) = Site::primary(Kind::Etcd, 1, &[]).await else {
        return;
    };
    let (client, mut behind, mut ahead) =
        (etcd.client(), etcd.standby(1).await, etcd.standby(1).await);
    behind.reached(put(&client, "k", "v").await).await;
    behind.kill();
    let kept = put(&client, "precious", "v").await;
    ahead.reached(kept).await;
    etcd.kill();
    behind.launch();
    behind
        .succeed(0, &["promote", "--force", "--bump-revision=0"])
        .await;
    put(&behind.client(), "k", "w").await;
    compact(&behind, put(&behind.client(), "k", "x").await).await;
    ahead.follow(&behind.endpoints());
    assert_eq!(ahead.reports("keeps its data").await["revision"], kept);
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn equal_data_are_promoted_after_bumps_and_a_compaction_at_the_last_revision() {
    let Some(mut etcd) = Site::primary(Kind::Etcd, 1, &[]).await else {
        return;
    };
    let client = etcd.client();
    put(&client, "k", "0").await;
    let (file, bump) = (
        etcd.save().await,
        ["--bump-revision=1000", "--mark-compacted"],
    );
    etcd.restore(&file, &bump).await;
    let standby = etcd.standby(1).await;
    standby.reached(put(&client, "k", "1").await).await;
    etcd.kill();
    standby.succeed(0, &["promote", "--force"]).await;
    put(&standby.client(), "k", "2").await;
    standby.succeed(0, &["demote"]).await;
    etcd.restore(&standby.save().await, &[]).await;

    let revision = put(&client, "k", "3").await;
    standby.reached(revision).await;
    compact(&etcd, revision).await;
    let promoted = standby.succeed(0, &["promote"]).await;
    assert_eq!(promoted["warnings"], serde_json::json!([]));
}

#[tokio::test]
async fn no_lease_is_renewed_across_lost_writes() {
    let mut source = Site::keystead(1).await;
    let (client, standby) = (source.client(), source.standby(1).await);
    let lease = client.grant(TTL).await.expect("a lease").lease;
    standby.reached(put(&client, "k", "v").await).await;
    let file = source.save().await;
    source.kill();
    standby.succeed(0, &["promote", "--force"]).await;
    assert_eq!(renew(&standby, lease).await, 0);
    let client = standby.client();
    assert_eq!(client.leases().await.expect("the leases"), [lease]);
    let new = client.grant(TTL).await.expect("a lease").lease;
    assert_eq!(renew(&standby, new).await, 600);

    // Neither a copy nor a snapshot revives the lease.
    let next = standby.standby(1).await;
    next.reached(put(&client, "k", "w").await).await;
    next.succeed(0, &["promote"]).await;
    source.restore(&next.save().await, &["--keep-leases"]).await;
    for site in [&next, &source] {
        assert_eq!((renew(site, lease).await, renew(site, new).await), (0, 600));
    }

    for (flags, ttl) in [(&[][..], 0), (&["--keep-leases"], 600)] {
        source.restore(&file, flags).await;
        assert_eq!(renew(&source, lease).await, ttl, "{flags:?}");
    }
}
