//! Where `keystead` is stricter than etcdctl: each refusal names the right form, that form works,
//! and under the name `etcdctl` the line keeps its documented meaning. `slips.rs` finds the lines
//! that must be refused.

use std::fs;
use std::os::unix::fs::symlink;

use keystead_tests::{Cluster, Kind, Server, free_address, keystead};
use tokio::process::Command;

use super::{command, connect, finish, line, run};

async fn as_etcdctl(server: &Server, line: &str) -> (i32, String, String) {
    let link = server.directory().join("etcdctl");
    if !link.exists() {
        symlink(keystead(), &link).expect("a link");
    }
    let mut etcdctl = Command::new(link);
    etcdctl.arg(format!("--endpoints={}", server.address()));
    finish(etcdctl.arg("--command-timeout=60s").args(line.split(' '))).await
}

async fn with_input(server: &Server, line: &str, input: &str) -> (i32, String, String) {
    let file = server.directory().join("input");
    fs::write(&file, input).expect("a file");
    let mut command = command(server, line.split(' '));
    finish(command.stdin(fs::File::open(file).expect("it exists"))).await
}

#[tokio::test]
async fn a_wide_range_needs_its_switch_unless_the_program_is_etcdctl() {
    let server = &Server::keystead().await;
    let client = connect(server);
    client.add_role("r").await.expect("the name is new");
    let seed = async || {
        for key in ["app/k", "app2/k", "z"] {
            client.put(key, "v").await.expect("written");
        }
    };
    let updated = "Role r updated\n";
    for (refused, switch, output) in [
        ("del app z", "--range", "2\n"),
        ("del app --prefix", "--raw-prefix", "2\n"),
        ("del  --prefix", "--raw-prefix", "3\n"),
        ("role grant-permission r read app z", "--range", updated),
        (
            "role grant-permission r read app --prefix",
            "--raw-prefix",
            updated,
        ),
        (
            "role grant-permission r read  --prefix",
            "--raw-prefix",
            updated,
        ),
    ] {
        seed().await;
        let (code, _, errors) = run(server, refused).await;
        assert!(
            code == 128 && errors.contains(switch),
            "{refused}: {errors}"
        );
        let confirmed = run(server, &format!("{refused} {switch}")).await;
        assert_eq!(confirmed, line(0, output, ""), "{refused}");

        seed().await;
        assert_eq!(as_etcdctl(server, refused).await.1, output, "{refused}");
    }
    assert_eq!(run(server, "get z --order=").await.0, 128);
    assert_eq!(
        as_etcdctl(server, "get none --order=").await,
        line(0, "", "")
    );
}

#[tokio::test]
async fn a_voter_is_added_only_if_the_running_members_form_the_new_quorum() {
    let add = format!("member add new --peer-urls=http://{}", free_address());
    let is_refused = async |server: &Server| {
        let (code, _, errors) = run(server, &add).await;
        assert!(code == 1 && errors.contains("--learner"), "{errors}");
        assert_eq!(run(server, "put k v").await.0, 0);
    };
    let single = Server::keystead().await;
    is_refused(&single).await;
    assert_eq!(as_etcdctl(&single, &add).await.0, 0);

    let mut cluster = Cluster::start_direct(Kind::Keystead, 3, &["--strict-reconfig-check=false"])
        .await
        .expect("it is built");
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    cluster.member(follower).kill();
    is_refused(cluster.member(leader)).await;
    cluster.member(follower).restart().await;
    assert_eq!(run(cluster.member(leader), &add).await.0, 0);
    assert_eq!(run(cluster.member(leader), "put k v").await.0, 0);
}

#[tokio::test]
async fn a_password_on_stdin_is_read_like_a_password_file() {
    let server = Server::start(Kind::Keystead, &["--bcrypt-cost=4"], &[]).await;
    let server = &server.expect("it is built");
    for line in [
        "user add root:r",
        "user grant-role root root",
        "auth enable",
    ] {
        assert_eq!(run(server, line).await.0, 0, "{line}");
    }
    let profile = server.directory().join("profile");
    fs::create_dir(&profile).expect("a directory");
    fs::write(profile.join("endpoints"), server.address().to_string()).expect("a file");

    for (number, text) in [
        "the quick fox\n",
        "\u{feff}marked\r\n",
        " spaced \n",
        "bare",
    ]
    .iter()
    .enumerate()
    {
        let add = format!("--user=root:r user add u{number} --interactive=false");
        assert_eq!(with_input(server, &add, text).await.0, 0, "{text:?}");
        fs::write(profile.join("user"), format!("u{number} \n")).expect("a file");
        fs::write(profile.join("password"), text).expect("a file");
        let login = format!("--profile={} user get u{number}", profile.display());
        assert_eq!(run(server, &login).await.0, 0, "{text:?}");
    }
    assert_eq!(run(server, "--user=u0:the user get u0").await.0, 2);
}

#[tokio::test]
async fn a_program_under_a_lock_reads_stdin_and_must_not_be_missing() {
    let server = &Server::keystead().await;
    assert_eq!(
        with_input(server, "lock x -- cat", "dump\n").await,
        line(0, "dump\n", "")
    );
    for unset in ["lock x --", "register x 127.0.0.1:1 --"] {
        let (code, _, errors) = run(server, unset).await;
        assert!(
            code == 128 && errors.contains("no program follows"),
            "{errors}"
        );
    }
}

#[tokio::test]
async fn an_unknown_time_zone_is_refused_where_it_would_decide_the_time() {
    let server = &Server::keystead().await;
    for (time, is_refused) in [("2020-01-02T15:04", true), ("2020-01-02T15:04Z", false)] {
        let mut history = command(server, ["history", "k", "--since", time]);
        let (_, _, errors) = finish(history.env("TZ", "Europe/Berln")).await;
        assert_eq!(errors.contains("TZ=Europe/Berln"), is_refused, "{errors}");
    }
}
