//! What the binary does for the container image: its default address, its health check, signals as
//! PID 1, a read-only file system, and snapshots without a shell.

use std::fs::{self, File};
use std::time::Duration;

use keystead_tests::{Kind, Server, eventually, free_address, keystead, skip};
use tokio::process::Command;

use super::{command, finish, run};

#[tokio::test]
async fn an_environment_variable_overrides_the_default_address_of_the_image() {
    for has_variable in [false, true] {
        let directory = tempfile::tempdir().expect("a directory");
        let [default, chosen, peer] = [(); 3].map(|()| format!("http://{}", free_address()));
        let mut member = Command::new(keystead());
        member.args(["serve", "--default-listen-client-urls", &default]);
        member.env("ETCD_LISTEN_PEER_URLS", peer);
        member.env("ETCD_LOG_LEVEL", "error");
        if has_variable {
            member.env("ETCD_LISTEN_CLIENT_URLS", &chosen);
            member.env("ETCD_ADVERTISE_CLIENT_URLS", &chosen);
        }
        let member = member.current_dir(&directory).kill_on_drop(true).spawn();
        let _member = member.expect("the member starts");
        let endpoint = if has_variable { &chosen } else { &default };
        eventually("a write", async || {
            let put = ["--endpoints", endpoint, "put", "k", "v"];
            let (code, ..) = finish(Command::new(keystead()).args(put)).await;
            (code == 0).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn the_health_check_needs_neither_certificates_nor_the_flags_of_the_member() {
    let directory = tempfile::tempdir().expect("a directory");
    let socket = directory.path().join("health.sock");
    let variable = ("KEYSTEAD_HEALTH_SOCKET", socket.to_str().expect("UTF-8"));
    let check = async || {
        let mut check = Command::new(keystead());
        finish(check.arg("container-health").envs([variable])).await
    };
    let server = Server::prepare(Kind::Keystead, &["--auto-tls"], &[variable]);
    let mut server = server.expect("only etcd may be missing");
    server.listen_encrypted();
    // The second start finds the socket of the killed member.
    for _ in 0..2 {
        server.launch();
        eventually("health", async || (check().await.0 == 0).then_some(())).await;
        server.kill();
        let (code, _, errors) = check().await;
        assert!(
            code == 1 && errors.contains("no member responds"),
            "{errors}"
        );
    }
}

#[tokio::test]
async fn a_health_socket_that_cannot_be_created_does_not_stop_the_member() {
    let variable = ("KEYSTEAD_HEALTH_SOCKET", "/dev/null/health.sock");
    let server = Server::start(Kind::Keystead, &[], &[variable]).await;
    let log = server.expect("only etcd may be missing").log();
    assert!(log.contains("cannot listen on KEYSTEAD_HEALTH"), "{log}");
}

#[tokio::test]
#[ignore = "needs a PID namespace"]
async fn a_command_exits_on_sigterm_as_pid_1() {
    const UNSHARE: [&str; 4] = ["--map-root-user", "--pid", "--fork", "--kill-child"];
    let probe = Command::new("unshare")
        .args(UNSHARE)
        .arg("true")
        .output()
        .await;
    if !probe.is_ok_and(|output| output.status.success()) {
        return skip("the tests may not create a PID namespace");
    }
    let server = Server::keystead().await;
    assert_eq!(run(&server, "put k v").await.0, 0);
    let output = tempfile::NamedTempFile::new().expect("a file");
    let mut unshare = Command::new("unshare");
    unshare.args(UNSHARE).arg(keystead());
    unshare.args(["watch", "k", "--rev=1", "--endpoints"]);
    unshare.arg(server.address().to_string());
    unshare.stdout(output.reopen().expect("the file exists"));
    let mut unshare = unshare.kill_on_drop(true).spawn().expect("it ran before");
    eventually("the event", async || {
        let printed = std::fs::read(&output).expect("the file exists");
        (!printed.is_empty()).then_some(())
    })
    .await;
    let parent = unshare.id().expect("it runs").to_string();
    let terminate_child = r#"kill $(grep -lsx "PPid:.$0" /proc/[0-9]*/status | cut -d / -f 3)"#;
    finish(Command::new("sh").args(["-c", terminate_child, &parent])).await;
    let status = tokio::time::timeout(Duration::from_secs(60), unshare.wait()).await;
    let status = status.expect("the command exits").expect("it is a child");
    assert_eq!(status.code(), Some(128 + 15));
}

#[tokio::test]
async fn snapshot_status_blames_an_unusable_tmpdir_and_not_the_file() {
    let server = Server::keystead().await;
    let file = server.directory().join("backup.db");
    let file = file.to_str().expect("UTF-8");
    let (code, _, errors) = finish(&mut command(&server, ["snapshot", "save", file])).await;
    assert_eq!(code, 0, "{errors}");
    let mut status = command(&server, ["snapshot", "status", file]);
    let (code, _, errors) = finish(status.env("TMPDIR", "/dev/null")).await;
    assert!(code != 0 && errors.contains("set TMPDIR"), "{errors}");
}

#[tokio::test]
async fn a_snapshot_leaves_through_stdout_and_returns_through_stdin() {
    let mut server = Server::keystead().await;
    assert_eq!(run(&server, "put k saved").await.0, 0);
    let mut save = command(&server, ["snapshot", "save", "-"]);
    let saved = save
        .env("TMPDIR", "/missing")
        .output()
        .await
        .expect("it starts");
    assert!(saved.status.success(), "{:?}", saved.status);
    server.kill();
    server.wipe();

    let (file, data) = (server.directory().join("input"), saved.stdout);
    let piped = async |mut command: Command, input: &[u8]| {
        fs::write(&file, input).expect("written");
        finish(command.stdin(File::open(&file).expect("it exists"))).await
    };
    assert_eq!(
        piped(command(&server, ["snapshot", "status", "-"]), &data)
            .await
            .0,
        0
    );
    for (size, expected) in [(0, 1), (data.len() - 1, 1), (data.len(), 0)] {
        let (code, _, errors) = piped(restore(&server, "-"), &data[..size]).await;
        assert_eq!(code, expected, "{size} bytes: {errors}");
    }
    server.restart().await;
    assert_eq!(run(&server, "get k").await.1, "k\nsaved\n");
}

/// The command that restores the data directory of a stopped server.
fn restore(server: &Server, file: &str) -> Command {
    let mut restore = command(server, ["snapshot", "restore", file]);
    for flag in ["--name", "--data-dir", "--initial-advertise-peer-urls"] {
        restore.args([flag, server.flag(flag)]);
    }
    restore
}
