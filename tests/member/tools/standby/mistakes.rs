//! Sources that a standby must not follow, and flags that are wrong. The standby keeps its data and
//! says what to do.

use std::process::Command;

use keystead_feed::RolePoller;
use keystead_tests::{Kind, Server, eventually, output_of};

use super::site::{Site, client, put};

#[tokio::test]
async fn a_standby_follows_neither_itself_nor_another_cluster() {
    let (source, other) = (Site::keystead(1).await, Site::keystead(1).await);
    let standby = Site::prepare(Kind::Keystead, 1, &[]).await;
    let mut standby = standby.expect("only etcd may be missing");
    let itself = standby.endpoints();
    standby.follow(&itself);
    standby.reports("is not a primary").await;

    let revision = put(&source.client(), "k", "source").await;
    standby.follow(&source.endpoints());
    standby.reached(revision).await;
    for _ in 0..3 {
        put(&other.client(), "k", "other").await;
    }
    for (wrong, problem) in [
        (itself, "is not a primary"),
        (other.endpoints(), "another cluster"),
    ] {
        standby.follow(&wrong);
        assert_eq!(standby.reports(problem).await["revision"], revision);
        assert_eq!(standby.command(0, &["status"]).await.status.code(), Some(1));
        let refused = standby.command(0, &["promote"]).await;
        assert!(
            String::from_utf8_lossy(&refused.stderr).contains(problem),
            "{refused:?}"
        );
    }
    // The refused promotion has not stopped the other cluster.
    put(&other.client(), "k", "still primary").await;
}

/// A standby that has not copied the users yet refuses the other standbys in the same way.
#[tokio::test]
async fn a_standby_finds_its_source_behind_an_endpoint_that_refuses_it() {
    let (source, refusing) = (Site::keystead(1).await, Site::keystead(1).await);
    let root = refusing.client();
    root.add_user("root", "secret").await.expect("a user");
    root.add_role("root").await.expect("a role");
    root.grant_role("root", "root").await.expect("granted");
    root.enable_auth().await.expect("enabled");
    let standby = Site::prepare(Kind::Keystead, 1, &[]).await;
    let mut standby = standby.expect("only etcd may be missing");
    let both = format!("{},{}", refusing.endpoints(), source.endpoints());
    // Each start connects to a random endpoint first.
    for _ in 0..4 {
        standby.follow(&both);
        standby.reached(put(&source.client(), "k", "v").await).await;
    }

    // The backup agent chooses its source in this way.
    let poller = RolePoller::start(&client(&both, &source.access)).expect("valid endpoints");
    eventually("a primary without the refusing endpoint", async || {
        let primary = poller.primary(None).await.ok()?;
        (primary.source.client().endpoints() == source.client().endpoints()).then_some(())
    })
    .await;
}

#[tokio::test]
async fn a_cluster_with_data_of_its_own_does_not_become_a_standby() {
    let (source, mut used) = (Site::keystead(1).await, Site::keystead(1).await);
    put(&used.client(), "k", "own").await;
    used.follow(&source.endpoints());
    assert_eq!(used.reports("has data of its own").await["role"], "primary");
    put(&used.client(), "k", "still own").await;
}

#[tokio::test]
async fn a_primary_may_list_its_own_standby() {
    let mut first = Site::keystead(1).await;
    let revision = put(&first.client(), "k", "v").await;
    let mut second = first.standby(1).await;
    second.reached(revision).await;
    second.kill();
    first.follow(&second.endpoints());
    first.reports("cannot check for split brain").await;
    second.launch();
    first
        .status_when(0, "no problem", |status| status["problem"].is_null())
        .await;
}

#[test]
fn wrong_flags_are_reported_and_no_message_shows_the_password() {
    for (flags, message) in [
        (&["--standby-user=root"][..], "--standby-password"),
        (&["--standby-cert=a"], "--standby-key"),
        (
            &["--standby-of=http://root:secret@127.0.0.1:1"],
            "--standby-user",
        ),
        (&["--standby-of=ftp://127.0.0.1:1"], "--standby-of"),
        (&["--standby-password=secret"], "ETCD_STANDBY_PASSWORD"),
    ] {
        let flags = [&["--standby-of=127.0.0.1:1"], flags].concat();
        let server =
            Server::prepare(Kind::Keystead, &flags, &[]).expect("only etcd may be missing");
        let words = server.command_line();
        let mut command = Command::new(&words[0]);
        if message.starts_with("ETCD_") {
            command.env(message, "secret");
        }
        let refused = output_of(command.args(&words[1..]));
        let printed = String::from_utf8_lossy(&refused.stderr);
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
        assert!(
            printed.contains(message) && !printed.contains("secret"),
            "{printed}"
        );
    }
}
