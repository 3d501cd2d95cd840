//! `keystead history`, `undo`, `export` and `import`, and the times and authors behind them.

mod atomicity;
mod authors;
mod copies;
mod diffs;
mod lists;
mod prefixes;
mod round_trips;
mod transfer;
mod undo;
mod whole_files;

use std::process::Stdio;
use std::time::Duration;

use keystead_client::{Client, ConnectOptions, KeyRange, Range};
use keystead_tests::{Server, both_kinds, eventually, keystead};
use serde_json::Value;
use tokio::process::{Child, Command};

/// Runs a test on a new server of each kind.
async fn on_each(arguments: &[&str], test: impl AsyncFn(&Server)) {
    for kind in both_kinds() {
        if let Some(server) = Server::start(kind, arguments, &[]).await {
            test(&server).await;
        }
    }
}

fn connect(server: &Server) -> Client {
    let client = Client::lazy(ConnectOptions::new([server.address().to_string()]));
    let client = client.expect("an address is an endpoint");
    client.with_deadline(Duration::from_secs(60))
}

/// The cluster's revision.
async fn revision(client: &Client) -> i64 {
    let read = client.range(Range::new(KeyRange::key("none"))).await;
    read.expect("a read").header.revision
}

/// Saves a file in the directory in which the commands run.
fn save_as(server: &Server, name: &str, contents: impl AsRef<[u8]>) {
    std::fs::write(server.directory().join(name), contents).expect("a file");
}

/// A command for a server. The line is split at spaces.
fn command(server: &Server, line: &str) -> Command {
    let mut command = Command::new(keystead());
    command
        .env("ETCDCTL_ENDPOINTS", server.address().to_string())
        .env("ETCDCTL_COMMAND_TIMEOUT", "60s")
        .current_dir(server.directory())
        .args(line.split(' '))
        .kill_on_drop(true);
    command
}

/// Returns the exit code, the output and the error output.
async fn run(server: &Server, line: &str) -> (i32, String, String) {
    let output = command(server, line).output().await.expect("it runs");
    let text = |bytes| String::from_utf8(bytes).expect("text");
    let code = output.status.code().expect("no signal ended it");
    (code, text(output.stdout), text(output.stderr))
}

/// Runs commands that must succeed, which are separated by `; `. Returns the output of the last
/// one.
pub async fn ok(server: &Server, lines: &str) -> String {
    let mut last = String::new();
    for line in lines.split("; ") {
        let (code, output, errors) = run(server, line).await;
        assert_eq!(code, 0, "{line}: {output}{errors}");
        last = output;
    }
    last
}

/// Runs a command that must fail with this text.
pub async fn fails(server: &Server, line: &str, expected: &str) -> String {
    let (code, output, errors) = run(server, line).await;
    assert!(
        code != 0 && errors.contains(expected),
        "{line}: {output}{errors}"
    );
    output
}

/// The changes that `history` lists with these arguments.
pub async fn history(server: &Server, arguments: &str) -> Vec<Value> {
    let listing = ok(server, &format!("history {arguments} -w json")).await;
    let listing: Value = serde_json::from_str(&listing).expect("JSON");
    listing["changes"].as_array().expect("changes").clone()
}

/// Some fields of each change, with spaces between them.
fn columns(changes: &[Value], fields: &[&str]) -> Vec<String> {
    let line = |change: &Value| {
        let cells = fields.iter().map(|field| change[field].to_string());
        Vec::from_iter(cells).join(" ").replace('"', "")
    };
    changes.iter().map(line).collect()
}

/// The keys and values with a prefix, with spaces between them.
async fn contents(server: &Server, prefix: &str) -> String {
    let keys = ok(server, &format!("get --prefix {prefix}")).await;
    keys.trim_end().replace('\n', " ")
}

/// Starts a backup in the directory `backup` of the server's directory, and waits for its snapshot.
async fn start_backup(server: &Server, revision: i64) -> Child {
    let mut recorder = command(server, "backup run backup --write-interval=50ms");
    let recorder = recorder.stderr(Stdio::null()).spawn().expect("it runs");
    backed_up(server, revision).await;
    recorder
}

async fn backed_up(server: &Server, revision: i64) {
    eventually("the revision in the backup", async || {
        let listing = run(server, "backup list backup -w json").await.1;
        let listing: Value = serde_json::from_str(&listing).ok()?;
        (listing["spans"][0]["last"]["revision"] == revision).then_some(())
    })
    .await;
}
