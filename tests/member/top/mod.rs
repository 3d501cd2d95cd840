//! `keystead top`, and the log lines that name users.

mod clients;
mod log_lines;
mod profile;
mod space;

use std::time::Duration;

use keystead_client::{Client, ConnectOptions, Credentials};
use keystead_tests::{Kind, Server, eventually, keystead};
use serde_json::Value;
use tokio::process::Command;

const FAST_LOGINS: &str = "--bcrypt-cost=4";

async fn start(flags: &[&str]) -> Server {
    let server = Server::start(Kind::Keystead, flags, &[]).await;
    server.expect("only etcd may be missing")
}

/// Runs a command, which is split at spaces. Returns its stdout, or its stderr if it has failed.
async fn run(server: &Server, line: &str) -> Result<String, String> {
    let mut command = Command::new(keystead());
    command
        .env("ETCDCTL_ENDPOINTS", format!("http://{}", server.address()))
        .args(["--command-timeout=60s", "--dial-timeout=30s"])
        .args(line.split(' '));
    let output = command.kill_on_drop(true).output().await;
    let output = output.expect("the program can be started");
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(text(&output.stderr)),
    }
}

async fn sample(server: &Server, line: &str) -> Value {
    let output = run(server, &format!("{line} -w json")).await;
    serde_json::from_str(&output.expect("a sample")).expect("JSON")
}

/// Adds the users `root` and `billing`, who may use `billing/`, and turns authentication on. Their
/// password is `s3cret`.
async fn add_users(server: &Server) {
    for line in [
        "user add root:s3cret",
        "user grant-role root root",
        "role add clerks",
        "role grant-permission clerks --prefix readwrite billing/",
        "user add billing:s3cret",
        "user grant-role billing clerks",
        "auth enable",
    ] {
        run(server, line).await.expect(line);
    }
}

fn connect(server: &Server, program: &str, user: Option<&str>) -> Client {
    let options = ConnectOptions {
        program: program.to_owned(),
        credentials: user.map(|user| Credentials::new(user, "s3cret")),
        ..ConnectOptions::new([format!("http://{}", server.address())])
    };
    let client = Client::lazy(options).expect("an address is an endpoint");
    client.with_deadline(Duration::from_secs(60))
}

/// Waits for a line of the log that has all these parts.
async fn logs(server: &Server, parts: &[&str]) {
    let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
    eventually(&format!("a line with {parts:?}"), async || {
        server.log().lines().any(has_all).then_some(())
    })
    .await;
}
