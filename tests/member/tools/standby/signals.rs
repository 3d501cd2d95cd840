//! Every state in which a standby cannot take over, or a primary cannot observe its former source,
//! is a problem in `standby status`, in the metrics and in `status`.

use keystead_tests::{eventually, http};

use super::site::{Site, put};

/// Waits until the first member reports the problem in all three places.
async fn signals(site: &Site, problem: &str, metric: &str, finding: &str) {
    site.reports(problem).await;
    let address = site.cluster.members()[0].address();
    eventually(finding, async || {
        let metrics = http(address, http::Request::get("/metrics"), "").await;
        let has_metric = metrics.text().await.contains(&format!("\n{metric} 1"));
        let status = site.run(0, &["status"]).await;
        let has_finding = String::from_utf8_lossy(&status.stdout).contains(finding);
        (has_metric && has_finding && !status.status.success()).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_standby_without_a_quorum_or_without_its_flag_has_a_problem_while_its_source_is_idle() {
    const STALLED: &str = "keystead_standby_stalled";
    const FINDING: &str = "This standby does not follow its source";
    let source = Site::keystead(1).await;
    let mut standby = source.standby(2).await;
    standby.reached(put(&source.client(), "k", "v").await).await;
    standby.cluster.member(1).kill();
    signals(&standby, "knows no leader", STALLED, FINDING).await;
    standby.follow("");
    signals(&standby, "runs without --standby-of", STALLED, FINDING).await;
}

#[tokio::test]
async fn a_promoted_cluster_that_its_former_source_refuses_or_ignores_cannot_rule_out_split_brain()
{
    const UNCONFIRMED: &str = "keystead_standby_source_unconfirmed";
    const FINDING: &str = "This primary cannot confirm";
    let mut source = Site::keystead(1).await;
    let mut standby = source.standby(1).await;
    standby.reached(put(&source.client(), "k", "v").await).await;
    source.kill();
    standby.succeed(0, &["promote", "--force"]).await;
    signals(
        &standby,
        "cannot check for split brain",
        UNCONFIRMED,
        FINDING,
    )
    .await;

    standby.kill();
    source.launch();
    put(&source.client(), "k", "v").await;
    for words in [&["user", "add", "root:secret"][..], &["auth", "enable"]] {
        assert!(source.run(0, words).await.status.success());
    }
    standby.launch();
    signals(&standby, "user name is empty", UNCONFIRMED, FINDING).await;
}
