//! What clients see after a promotion: a forced one, a rollback, and leases that are still
//! renewed at etcd.

use std::time::Duration;

use keystead_client::{Compact, KeyRange, Notice, Watch};
use keystead_server::snapshot::clock_revision;
use keystead_tests::{Kind, eventually};
use tokio::time::{sleep, timeout};

use super::site::{Site, TIMEOUT, client, put};

#[tokio::test]
async fn a_forced_promotion_tells_watchers_that_writes_were_lost() {
    let mut source = Site::keystead(1).await;
    let mut standby = source.standby(1).await;
    let kept = put(&source.client(), "k", "kept").await;
    standby.reached(kept).await;
    standby.kill();
    let both = format!("{},{}", source.endpoints(), standby.endpoints());
    let both = client(&both, &source.access);
    let watcher = both
        .watch(Watch::new(KeyRange::key("k")))
        .await
        .expect("a watch");
    let next = async || {
        let notice = timeout(TIMEOUT, watcher.next()).await.expect("a notice");
        notice.expect("the watch continues").expect("it is open")
    };
    let lost = put(&both, "k", "lost").await;
    while !matches!(next().await, Notice::Events { revision, .. } if revision == lost) {}
    source.kill();
    standby.launch();

    standby.reports("cannot reach the source").await;
    let refused = standby.command(0, &["promote"]).await;
    let advice = String::from_utf8_lossy(&refused.stderr);
    assert!(advice.contains("--force"), "{refused:?}");
    let before = clock_revision();
    let promoted = standby.succeed(0, &["promote", "--force"]).await;
    assert_eq!(promoted["source_revision"], kept);
    let new = promoted["revision"].as_i64().expect("a number");
    assert!((before..=clock_revision()).contains(&new), "{new}");
    let repeated = standby.succeed(0, &["promote", "--force"]).await;
    assert_eq!(repeated["revision"], promoted["revision"]);

    loop {
        match next().await {
            Notice::Reset { revision, kvs, .. } => {
                assert!(revision > lost);
                assert_eq!(kvs[0].value, "kept");
                break;
            }
            Notice::Events { .. } => panic!("the watch went on as if nothing was lost"),
            _ => {}
        }
    }
}

#[tokio::test]
async fn a_demoted_source_follows_its_successor_and_takes_over_again() {
    let mut first = Site::keystead(1).await;
    let second = first.standby(1).await;
    second
        .reached(put(&first.client(), "a", "first").await)
        .await;
    second.succeed(0, &["promote"]).await;
    assert_eq!(first.succeed(0, &["status"]).await["role"], "demoted");
    let client = second.client();
    let revision = put(&client, "a", "second").await;
    let physical = true;
    client
        .compact(Compact { revision, physical })
        .await
        .expect("a compaction");

    first.follow(&second.endpoints());
    first.reached(put(&client, "b", "second").await).await;
    let expected = second.contents().await;
    first.succeed(0, &["promote"]).await;
    assert_eq!(first.contents().await, expected);
    // The second cluster still has its flag, so it is a standby again.
    second
        .reached(put(&first.client(), "c", "first").await)
        .await;
}

#[tokio::test]
async fn a_demotion_can_be_undone_without_a_jump_of_the_revision() {
    let site = Site::keystead(1).await;
    let revision = put(&site.client(), "k", "v").await;
    let before = site.contents().await;
    assert_eq!(site.succeed(0, &["demote"]).await["revision"], revision);
    assert!(!site.command(0, &["promote"]).await.status.success());
    site.succeed(0, &["promote", "--force", "--bump-revision=0"])
        .await;
    assert_eq!(site.contents().await, before);
    put(&site.client(), "k", "w").await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_lease_lasts_while_its_holder_renews_it_at_the_old_etcd() {
    const TTL: Duration = Duration::from_secs(30);
    let Some(source) = Site::primary(Kind::Etcd, 1, &[]).await else {
        return;
    };
    let standby = source.standby(1).await;
    let (old, new) = (source.client(), standby.client());
    standby.reached(put(&old, "k", "v").await).await;
    let held = old.grant(TTL).await.expect("a lease").lease;
    let renew = async {
        loop {
            old.keep_alive_once(held).await.ok();
            sleep(Duration::from_secs(1)).await;
        }
    };
    let check = async {
        let first = standby.command(0, &["promote"]).await;
        let advice = String::from_utf8_lossy(&first.stdout);
        assert_eq!(
            advice.contains("Stop etcd"),
            first.status.success(),
            "{first:?}"
        );
        standby.succeed(0, &["promote"]).await;
        standby.reports("stop it").await;
        let later = new.grant(TTL + Duration::from_secs(1)).await;
        let later = later.expect("a lease").lease;
        sleep(TTL).await;
        let leases = eventually("the end of the later lease", async || {
            new.leases().await.ok().filter(|it| !it.contains(&later))
        });
        assert_eq!(leases.await, [held]);
    };
    tokio::select! {
        () = renew => {}
        () = check => {}
    }
}
