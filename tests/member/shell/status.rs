//! `status`, and the advice of other commands, in a cluster that loses its members one by one.

use keystead_tests::{Cluster, Kind, Server, eventually, free_address};
use serde_json::Value;

use super::{command, finish, run};

/// Waits until the first finding begins with `sentence`. Returns the report.
async fn finds(server: &Server, options: &str, sentence: &str) -> Value {
    eventually(sentence, async || {
        let (code, output, errors) = run(server, &format!("status -w json{options}")).await;
        let report: Value = serde_json::from_str(&output).expect(&errors);
        assert_eq!(code, i32::from(report["healthy"] != true), "{report}");
        let first = report["findings"][0]["sentence"].as_str()?;
        first.starts_with(sentence).then_some(report)
    })
    .await
}

async fn loses_members(kind: Kind, product: &str) {
    let Some(mut cluster) = Cluster::start(kind, 3, &[]).await else {
        return;
    };
    let report = finds(
        &cluster.members()[0],
        "",
        "The cluster is healthy: all 3 members",
    )
    .await;
    let members = report["cluster"]["members"].as_array().expect("a list");
    for member in members {
        let release = member["release"].as_str().expect("it has metrics");
        assert!(release.starts_with(product), "{member}");
    }
    let (_, lines, _) = run(&cluster.members()[0], "status").await;
    assert_eq!(lines.matches(product).count(), 3, "{lines}");

    let last = cluster.members()[2].flag("--name").to_owned();
    cluster.member(2).kill();
    let sentence = format!("{last} is down; one more failure");
    let report = finds(&cluster.members()[0], "", &sentence).await;
    assert_eq!(report["cluster"]["members"][2]["state"], "down");

    cluster.member(1).kill();
    finds(&cluster.members()[0], "", "There is no leader, so writes").await;
    // A login needs a leader, even to learn that authentication is off.
    let login = " --user root:secret --command-timeout 2s";
    finds(
        &cluster.members()[0],
        login,
        "There is no leader, so logins",
    )
    .await;
    for line in ["get k --command-timeout 2s", &format!("put k v{login}")] {
        eventually("the advice names the quorum", async || {
            let (_, _, errors) = run(&cluster.members()[0], line).await;
            assert!(!errors.contains("keystead serve"), "{errors}");
            errors.contains("not part of a quorum").then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn status_follows_the_loss_of_a_quorum() {
    let release = format!("Keystead {}", env!("CARGO_PKG_VERSION"));
    loses_members(Kind::Keystead, &release).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn status_follows_the_loss_of_etcds_quorum() {
    loses_members(Kind::Etcd, "etcd 3.").await;
}

#[tokio::test]
async fn status_shows_the_version_and_the_commit_of_the_binary() {
    let server = Server::start(Kind::Keystead, &[], &[]).await;
    let server = server.expect("it is built");
    let (_, version, _) = run(&server, "version").await;
    let field = |name| version.lines().find_map(|line| line.strip_prefix(name));
    let expected = match (field("keystead Version: "), field("Git SHA: ")) {
        (Some(number), Some("none")) => format!(" Keystead {number} "),
        (Some(number), Some(commit)) => format!(" Keystead {number}+{commit} "),
        _ => panic!("{version}"),
    };
    let (_, status, _) = run(&server, "status").await;
    assert!(status.contains(&expected), "{status}");
}

#[tokio::test]
async fn status_tells_a_dead_endpoint_from_a_refused_user() {
    let server = Server::start(Kind::Keystead, &[], &[]).await;
    let server = server.expect("it is built");
    let nobody = format!("--endpoints={}", free_address());
    let mut dead = command(&server, ["status", &nobody]);
    let (code, output, _) = finish(dead.env_remove("ETCDCTL_COMMAND_TIMEOUT")).await;
    assert!(
        output.starts_with("PROBLEM: No member responds"),
        "{output}"
    );
    assert!(code == 1 && output.contains("refused"), "{output}");

    for line in ["user add root:s", "user add app:s", "auth enable"] {
        assert_eq!(run(&server, line).await.0, 0, "{line}");
    }
    let (code, _, errors) = run(&server, "status").await;
    assert!(code == 1 && errors.contains("log in with"), "{errors}");
    finds(&server, " --user app:s", "The cluster is healthy").await;
}

#[tokio::test]
async fn a_member_can_be_named() {
    let cluster = Cluster::start(Kind::Keystead, 2, &[]).await;
    let cluster = cluster.expect("it is built");
    let name = cluster.members()[1].flag("--name");
    let endpoints = format!(
        "{},{}",
        cluster.members()[0].address(),
        cluster.members()[1].address()
    );
    let line = format!("move-leader {name} --endpoints {endpoints}");
    eventually("the named member leads", async || {
        run(&cluster.members()[0], &line).await;
        (cluster.leader().await == 1).then_some(())
    })
    .await;
    let (_, _, errors) = run(&cluster.members()[0], &format!("member promote {name}")).await;
    assert!(errors.contains("can only promote a learner"), "{errors}");
    let (code, _, errors) = run(&cluster.members()[0], "member remove nobody").await;
    assert!(code == 128 && errors.contains(name), "{errors}");
}
