//! At most one cluster accepts writes, unless an operator forces a second one and is told.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::FutureExt as _;
use keystead_proto::etcdserverpb::alarm_request::AlarmAction;
use keystead_proto::etcdserverpb::{AlarmRequest, AlarmType};
use keystead_proto::v3lockpb::LockRequest;
use keystead_server::snapshot::clock_revision;
use keystead_tests::{Kind, Unary, both_kinds, eventually, http, keep_alive};
use tokio::time::timeout;
use tonic::{Code, Status};

use super::site::{Site, put};
use crate::conformance::requests::{self, grant};
use crate::failures::streams::{end, watch};

const UNDO: [&str; 3] = ["promote", "--force", "--bump-revision=0"];

/// Waits until a page of the first member has this text.
async fn shows(site: &Site, path: &str, text: &str) {
    let address = site.cluster.members()[0].address();
    eventually(text, async || {
        let response = http(address, http::Request::get(path), "").await;
        response.text().await.contains(text).then_some(())
    })
    .await;
}

/// A standby with an alarm of its own applies nothing.
async fn set_alarm(standby: &Site, action: AlarmAction) {
    let request = AlarmRequest {
        action: action.into(),
        member_id: 1,
        alarm: AlarmType::Nospace.into(),
    };
    let channel = || standby.cluster.channel(0);
    eventually("the alarm", async || request.send(channel()).await.ok()).await;
}

#[tokio::test]
async fn a_source_switches_over_to_one_standby_only() {
    for kind in both_kinds() {
        let cause = match kind {
            Kind::Keystead => "over to the cluster at",
            Kind::Etcd => "another standby has stopped etcd",
        };
        let Some(source) = Site::primary(kind, 1, &[]).await else {
            continue;
        };
        let revision = put(&source.client(), "k", "v").await;
        let (first, mut second) = (source.standby(1).await, source.standby(1).await);
        first.reached(revision).await;
        second.reached(revision).await;
        first.succeed(0, &["promote"]).await;
        second.refuses(&["promote"], cause).await;
        first.refuses(&["abort"], "cannot be aborted").await;
        if kind == Kind::Keystead {
            source.refuses(&UNDO, first.endpoint(0)).await;
            second.reports(first.endpoint(0)).await;
        }

        second.follow(&first.endpoints());
        second.reached(put(&first.client(), "k", "w").await).await;
        let timeline = first.status_when(0, "a status", |_| true).await["timeline"].take();
        assert_eq!(timeline["branch_revision"], revision);
        assert_eq!(second.succeed(0, &["status"]).await["timeline"], timeline);
    }
}

#[tokio::test]
async fn an_abort_ends_a_promotion_and_lets_the_source_continue() {
    for kind in both_kinds() {
        interrupt_a_promotion(kind, async |_, standby| {
            assert_eq!(standby.succeed(0, &["abort"]).await["aborted"], true);
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_source_that_continues_ends_the_promotion() {
    interrupt_a_promotion(Kind::Keystead, async |source, _| {
        source.succeed(0, &UNDO).await;
    })
    .await;
    interrupt_a_promotion(Kind::Etcd, async |source, _| {
        assert!(source.run(0, &["alarm", "disarm"]).await.status.success());
    })
    .await;
}

async fn interrupt_a_promotion(kind: Kind, end: impl AsyncFn(&Site, &Site)) {
    let Some(source) = Site::primary(kind, 1, &[]).await else {
        return;
    };
    let standby = Site::prepare(Kind::Keystead, 1, &["--auto-disarm-nospace=false"]).await;
    let (client, mut standby) = (source.client(), standby.expect("only etcd may be missing"));
    standby.follow(&source.endpoints());
    standby.reached(put(&client, "k", "v").await).await;
    set_alarm(&standby, AlarmAction::Activate).await;
    // The promotion waits for this lease of etcd, or for the demotion of Keystead, only after it
    // has stopped the source.
    if kind == Kind::Etcd {
        client
            .grant(Duration::from_secs(600))
            .await
            .expect("a lease");
    }
    let interrupt = async {
        let status = standby.reports("a promotion is under way").await;
        assert_eq!(status["promotion"]["stage"], "begun");
        let stopped = match kind {
            Kind::Keystead => "role:DEMOTED",
            Kind::Etcd => "memberID:7738725071487066468",
        };
        eventually("the end of the source's writes", async || {
            let errors = source.cluster.status(0).await.ok()?.errors;
            errors.concat().contains(stopped).then_some(())
        })
        .await;
        end(&source, &standby).await;
        set_alarm(&standby, AlarmAction::Deactivate).await;
    };
    let (promoted, ()) = tokio::join!(standby.command(0, &["promote"]), interrupt);
    assert!(!promoted.status.success(), "{promoted:?}");
    standby.reached(put(&client, "k", "w").await).await;
    standby.succeed(0, &["promote"]).await;
}

#[tokio::test]
async fn a_source_switches_over_while_a_member_is_down() {
    let mut source = Site::keystead(3).await;
    let revision = put(&source.client(), "k", "v").await;
    // After their restart, the others do not know which release the third member runs.
    source.kill();
    (0..2).for_each(|member| source.cluster.member(member).launch());
    let standby = source.standby(1).await;
    standby.reached(revision).await;
    let promoted = standby.succeed(0, &["promote"]).await;
    assert_eq!(promoted["warnings"], serde_json::json!([]));
    source.cluster.member(2).launch();
    let knows = |status: &serde_json::Value| status["successor"]["stage"] == "committed";
    source.status_when(2, "the successor", knows).await;
}

#[tokio::test]
async fn both_primaries_report_split_brain_and_only_one_passes_the_health_check() {
    let old = Site::keystead(1).await;
    let new = old.standby(1).await;
    new.reached(put(&old.client(), "k", "v").await).await;
    let promoted = new.command(0, &["promote", "--force"]).await;
    let warning = String::from_utf8_lossy(&promoted.stderr);
    assert!(warning.contains("two primaries"), "{promoted:?}");

    for site in [&old, &new] {
        shows(site, "/metrics", "keystead_standby_two_primaries 1").await;
    }
    old.reports("refuses writes").await;
    new.reports("is a primary too").await;
    shows(&old, "/health", "SUPERSEDED").await;
    shows(&old, "/readyz", "has taken over").await;
    shows(&new, "/health", r#""true""#).await;

    let overruled = put(&new.client(), "k", "new").await;
    old.succeed(0, &["resume"]).await;
    shows(&old, "/health", r#""true""#).await;
    assert!(put(&old.client(), "k", "old").await > overruled);
    shows(&new, "/health", "SUPERSEDED").await;
    new.refuses(&["resume"], "made the primary later").await;
}

#[tokio::test]
async fn a_superseded_primary_resumes_while_a_member_is_down() {
    let mut old = Site::keystead(3).await;
    let mut new = old.standby(1).await;
    new.reached(put(&old.client(), "k", "v").await).await;
    old.kill();
    new.succeed(0, &["promote", "--force"]).await;
    let overruled = put(&new.client(), "k", "new").await;
    // After their restart, the others do not know which release the third member runs.
    (0..2).for_each(|member| old.cluster.member(member).launch());
    old.reports("refuses writes").await;
    new.kill();

    old.succeed(0, &["resume"]).await;
    let resumed = put(&old.client(), "k", "old").await;
    assert!(
        (overruled + 1..=clock_revision()).contains(&resumed),
        "{resumed}"
    );
}

#[tokio::test]
async fn a_forced_recovery_counts_a_jump_that_only_the_log_has() {
    let source = Site::keystead(1).await;
    let mut standby = source.standby(1).await;
    standby.reached(put(&source.client(), "k", "v").await).await;
    standby.kill();
    standby.cluster.member(0).set_flag("--flush-interval", "1h");
    standby.launch();
    standby.reached(put(&source.client(), "k", "w").await).await;
    standby.succeed(0, &["promote", "--force"]).await;
    let promoted = put(&standby.client(), "k", "promoted").await;
    standby.kill();

    let member = standby.cluster.member(0);
    member.launch_with(&["--force-new-cluster".to_owned()], &BTreeMap::new());
    member.response_or_end().await.expect("it starts");
    let recovered = put(&standby.client(), "k", "recovered").await;
    assert!(
        (promoted + 1..=clock_revision()).contains(&recovered),
        "{recovered}"
    );
}

/// Checks that `takeover` costs the site the watches that require a leader, and no other.
async fn assert_superseded_by(site: &Site, takeover: impl Future) {
    let open = async |requires_leader| watch(site.cluster.channel(0), requires_leader).await;
    let assert_told = |status: Status| {
        assert_eq!(
            (status.code(), status.message()),
            (Code::Unavailable, "etcdserver: no leader")
        );
    };
    let mut strict = open(true).await.expect("the site is current");
    let mut lenient = open(false).await.expect("a stream");
    for stream in [&mut strict, &mut lenient] {
        let created = stream.message().await.expect("the stream is open");
        assert!(created.expect("a response").created);
    }

    takeover.await;
    let ended = timeout(Duration::from_secs(30), end(&mut strict)).await;
    assert_told(ended.expect("the watch ends").expect("an error"));
    assert_told(open(true).await.expect_err("a new watch is refused"));
    open(false).await.expect("a new watch without a leader");
    assert!(lenient.message().now_or_never().is_none());
}

#[tokio::test]
async fn a_superseded_primary_refuses_writes_and_locks_until_it_is_resumed() {
    let mut old = Site::keystead(1).await;
    let new = old.standby(1).await;
    let lock = |lease| LockRequest {
        name: "lock".into(),
        lease,
    };
    for lease in [1, 2] {
        let granted = grant(lease, 3600).send(old.cluster.channel(0)).await;
        granted.expect("a lease");
    }
    lock(1)
        .send(old.cluster.channel(0))
        .await
        .expect("it is free");
    let waiter = tokio::spawn(lock(2).send(old.cluster.channel(0)));
    new.reached(3).await;

    new.succeed(0, &["promote", "--force"]).await;
    let ended = timeout(Duration::from_secs(60), waiter).await;
    let mut refusals = vec![ended.expect("in time").expect("no panic").map(drop)];
    // It remembers without the other site.
    drop(new);
    old.kill();
    old.launch();
    old.reports("has taken over").await;
    let channel = || old.cluster.channel(0);
    refusals.extend([
        requests::put("k", "v").send(channel()).await.map(drop),
        requests::get("k").send(channel()).await.map(drop),
        grant(3, 3600).send(channel()).await.map(drop),
        lock(1).send(channel()).await.map(drop),
        keep_alive(channel(), 1).await.map(drop),
    ]);
    for refusal in refusals {
        let status = refusal.expect_err("the site is superseded");
        assert_eq!(
            status.message(),
            "etcdserver: rpc not supported for learner"
        );
    }

    old.save().await;
    old.succeed(0, &["resume"]).await;
    requests::put("k", "v")
        .send(channel())
        .await
        .expect("a put");
}

#[tokio::test]
async fn a_superseded_primary_ends_the_watches_that_require_a_leader() {
    let old = Site::keystead(1).await;
    let new = old.standby(1).await;
    new.reached(put(&old.client(), "k", "v").await).await;
    assert_superseded_by(&old, new.succeed(0, &["promote", "--force"])).await;
    assert_superseded_by(&new, old.succeed(0, &["resume"])).await;
    let resumed = watch(old.cluster.channel(0), true).await;
    resumed.expect("the resumed site is current");
}

#[tokio::test]
async fn a_second_force_promoted_standby_detects_the_first() {
    let source = Site::keystead(1).await;
    let revision = put(&source.client(), "k", "v").await;
    let (first, second) = (source.standby(1).await, source.standby(1).await);
    first.reached(revision).await;
    second.reached(revision).await;
    first.succeed(0, &["promote"]).await;
    second.reports(first.endpoint(0)).await;
    let forced = second.succeed(0, &["promote", "--force"]).await;
    assert!(
        forced["warnings"].to_string().contains("two primaries"),
        "{forced}"
    );
    assert_eq!(
        first.reports(second.endpoint(0)).await["two_primaries"],
        true
    );
}

#[tokio::test]
async fn an_old_primary_keeps_the_writes_that_its_successor_lacks() {
    let mut old = Site::keystead(1).await;
    let new = old.standby(1).await;
    new.reached(put(&old.client(), "k", "v").await).await;
    new.succeed(0, &["promote", "--force"]).await;
    let lost = put(&old.client(), "k", "lost").await;
    old.succeed(0, &["demote"]).await;
    old.follow(&new.endpoints());
    let status = old.reports("keeps its data").await;
    assert!(
        status["held"] == true && status["revision"] == lost,
        "{status}"
    );
}
