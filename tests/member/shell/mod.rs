//! What `keystead` has beyond etcdctl, on Keystead and on etcd. `tests/oracle/compare-etcdctl`
//! compares the rest.

mod command_tree;
mod container;
mod coordination;
mod downgrade;
mod get;
mod inherited;
mod mistakes;
mod names;
mod queue;
mod registry;
mod rotation;
mod running;
mod services_file;
mod slips;
mod status;
mod strictness;
mod supervisor;
mod token;
mod xds;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use keystead_client::{Client, ConnectOptions};
use keystead_tests::{Server, eventually, keystead, on_each_with};
use tokio::process::Command;

/// Runs a test on a new server of each kind.
async fn on_each(test: impl AsyncFn(&Server)) {
    on_each_with(&[], async |server| test(server).await).await;
}

/// A command for a server. Its signals are the default ones, even if the tests run as a background
/// job, which ignores SIGINT.
fn command<A: AsRef<OsStr>>(server: &Server, arguments: impl IntoIterator<Item = A>) -> Command {
    let mut command = with_signals(server, "--default-signal");
    command.args(arguments);
    command
}

/// A `keystead` command for a server, still without arguments. `env` sets its signal handling from
/// `disposition`, such as `--ignore-signal=HUP`.
fn with_signals(server: &Server, disposition: &str) -> Command {
    let mut command = Command::new("env");
    command
        .arg(disposition)
        .arg(keystead())
        .env("ETCDCTL_ENDPOINTS", format!("http://{}", server.address()))
        .env("ETCDCTL_COMMAND_TIMEOUT", "60s")
        .kill_on_drop(true);
    command
}

/// Runs a command, which is split at spaces. Returns its exit code, its output and its error
/// output.
async fn run(server: &Server, line: &str) -> (i32, String, String) {
    finish(&mut command(server, line.split(' '))).await
}

/// Runs any program, with a time limit that allows for a busy machine. Returns what [`run`]
/// returns.
async fn finish(command: &mut Command) -> (i32, String, String) {
    let output = command.kill_on_drop(true).output();
    let output = tokio::time::timeout(Duration::from_secs(180), output).await;
    told(output.expect("the program ends"))
}

fn told(output: std::io::Result<Output>) -> (i32, String, String) {
    let output = output.expect("the program can be started");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    let code = output.status.code().expect("no signal ended it");
    (code, text(output.stdout), text(output.stderr))
}

fn connect(server: &Server) -> Client {
    let endpoint = format!("http://{}", server.address());
    Client::lazy(ConnectOptions::new([endpoint])).expect("an address is an endpoint")
}

fn line(code: i32, output: &str, errors: &str) -> (i32, String, String) {
    (code, output.to_owned(), errors.to_owned())
}

/// The names of all commands and groups with a man page, such as `lease-grant`. `serve` is left out,
/// because its flags follow the rules of the member's configuration.
async fn command_names() -> BTreeSet<String> {
    let pages = tempfile::tempdir().expect("a directory");
    finish(Command::new(keystead()).arg("manual").arg(pages.path())).await;
    let names = std::fs::read_dir(&pages)
        .expect("it exists")
        .filter_map(|page| {
            let name = page.ok()?.file_name().into_string().ok()?;
            Some(
                name.strip_prefix("keystead-")?
                    .strip_suffix(".1")?
                    .to_owned(),
            )
        });
    let mut names = BTreeSet::from_iter(names);
    assert!(names.remove("serve"));
    names
}

/// Waits until a program has created a file.
async fn created(directory: &Path, name: &str) {
    eventually(name, async || directory.join(name).exists().then_some(())).await;
}
