//! etcd's own Go client and its concurrency package (tests/oracle/concurrency) with both servers.
//! The Go program starts and restarts the server itself.

use std::process::Command;
use std::thread;

use keystead_tests::{Kind, Server, both_kinds, oracle, skip_unless_long};

#[test]
#[ignore = "needs etcd"]
fn go_locks_elections_transactions_and_watches_survive_restarts() {
    // Both run at the same time, because the program waits for leases most of the time.
    thread::scope(|scope| {
        for kind in both_kinds() {
            if let Some(server) = Server::prepare(kind, &[], &[]) {
                scope.spawn(move || check(&server, &format!("http://{}", server.address())));
            }
        }
    });
}

#[test]
#[ignore = "only in the long run"]
fn the_go_client_works_over_a_unix_socket() {
    if skip_unless_long() {
        return;
    }
    let directory = tempfile::tempdir().expect("a directory");
    let url = format!("unix://{}", directory.path().join("etcd:2379").display());
    let arguments = ["--listen-client-urls", &url];
    let server =
        Server::prepare(Kind::Keystead, &arguments, &[]).expect("only etcd may be missing");
    check(&server, &url);
}

/// Runs the Go program, which starts `server` and connects to `endpoint`.
fn check(server: &Server, endpoint: &str) {
    let Some(program) = oracle("concurrency") else {
        return;
    };
    let mut command = Command::new(&program);
    command
        .args(["--endpoint", endpoint, "--"])
        .args(server.command_line());
    let output = command.output().expect("the Go program can be run");
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let log = String::from_utf8_lossy(&output.stderr).into_owned();
    let failures: Vec<&str> = log
        .lines()
        .filter(|line| line.starts_with("FAIL"))
        .collect();
    let kind = server.kind();
    assert!(
        output.status.success(),
        "{kind:?}: {failures:?}\n{stdout}{}",
        &log[log.len().saturating_sub(3000)..]
    );
    println!("{kind:?}\n{stdout}");
}
