//! `keystead backup`: a restore to any point gives what the source had, or names what is missing.

mod alerts;
pub(crate) mod bucket;
mod clock;
mod clouds;
mod copies;
mod credentials;
mod damage;
mod encryption;
mod first_layout;
mod histories;
mod links;
mod losses;
mod mistakes;
mod programs;
mod recorders;
mod s3;
mod targets;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::{fs, slice};

use keystead_tests::{
    Kind, Process, Server, Session, Unary, eventually, free_address, keeping_history, keystead,
    metric, output_of,
};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::conformance::requests::{everything, put};

/// The destination of a backup, and the only variables that its commands get.
struct Destination {
    url: String,
    environment: Vec<String>,
    dir: TempDir,
}

/// A running `keystead backup run`.
struct Recorder {
    process: Process,
    http: SocketAddr,
}

impl Destination {
    /// A directory that does not exist yet.
    fn new() -> Destination {
        let dir = tempfile::tempdir().expect("a directory");
        Destination {
            url: dir.path().join("backup").display().to_string(),
            // Killed commands leave their temporary files.
            environment: vec![format!("TMPDIR={}", dir.path().display())],
            dir,
        }
    }

    /// A prefix in a bucket of a local server.
    fn in_s3(bucket: &str, endpoint: &str, secret: &str) -> Destination {
        let mut destination = Destination::new();
        destination.url = format!("s3://{bucket}/some/prefix");
        destination.environment.extend([
            format!("AWS_ENDPOINT_URL={endpoint}"),
            format!("AWS_METADATA_ENDPOINT=http://{}", free_address()),
            "AWS_ACCESS_KEY_ID=key".to_owned(),
            format!("AWS_SECRET_ACCESS_KEY={secret}"),
        ]);
        destination
    }

    /// The arguments of `env` for a command.
    fn words(&self, command: &str, more: &[&str]) -> Vec<String> {
        let program = keystead().display().to_string();
        let words = [
            &program,
            "backup",
            command,
            &self.url,
            "--command-timeout=60s",
        ];
        let words = words.iter().chain(more).map(|word| (*word).to_owned());
        let clean = ["-i".to_owned()]
            .into_iter()
            .chain(self.environment.clone());
        clean.chain(words).collect()
    }

    fn run(&self, command: &str, more: &[&str]) -> Output {
        output_of(Command::new("env").args(self.words(command, more)))
    }

    /// Starts a recorder, and waits until it serves its metrics.
    async fn record(&self, sources: &[Server], more: &[&str]) -> Recorder {
        let endpoints = Vec::from_iter(sources.iter().map(|it| it.address().to_string()));
        self.record_at(&endpoints.join(","), more).await
    }

    async fn record_at(&self, endpoints: &str, more: &[&str]) -> Recorder {
        let endpoints = format!("--endpoints={endpoints}");
        self.record_with(&[&[endpoints.as_str()], more].concat())
            .await
    }

    async fn record_with(&self, more: &[&str]) -> Recorder {
        let http = free_address();
        let flags = [&format!("--http={http}"), "--write-interval=50ms"];
        let words = self.words("run", &[&flags, more].concat());
        let mut process = Process::start("env", &Vec::from_iter(words.iter().map(String::as_str)));
        process.listens(http).await;
        Recorder { process, http }
    }

    /// Starts a recorder, and waits until its chain can be restored.
    async fn recording(&self, source: &Server, more: &[&str]) -> Recorder {
        let recorder = self.record(slice::from_ref(source), more).await;
        let has_snapshot = async || {
            let taken = recorder.metric("snapshot_timestamp_seconds").await;
            (taken > 0.0).then_some(())
        };
        eventually("a snapshot", has_snapshot).await;
        recorder
    }

    fn list(&self) -> Value {
        let listed = self.run("list", &["-w", "json"]);
        assert!(listed.status.success(), "{listed:?}");
        serde_json::from_slice(&listed.stdout).expect("the list is JSON")
    }

    /// The first and the last revision of each span.
    fn spans(&self) -> Vec<(i64, i64)> {
        let revision = |point: &Value| point["revision"].as_i64().expect("a revision");
        let list = self.list();
        let spans = list["spans"].as_array().expect("spans").iter();
        spans
            .map(|it| (revision(&it["first"]), revision(&it["last"])))
            .collect()
    }

    fn verify(&self) {
        let verified = self.run("verify", &[]);
        assert!(verified.status.success(), "{verified:?}");
    }

    /// Restores the data directory of a stopped server.
    fn restore_to(&self, server: &Server, more: &[&str]) -> Output {
        self.run(
            "restore",
            &[member_flags(server), keeping_history(more)].concat(),
        )
    }

    /// Restores a new member, and starts it.
    async fn restored(&self, more: &[&str]) -> Session {
        let mut server = Server::prepare(Kind::Keystead, &[], &[]).expect("it is built");
        let restored = self.restore_to(&server, more);
        assert!(restored.status.success(), "{restored:?}");
        server.restart().await;
        Session::new(server)
    }

    /// Restores a snapshot file. Returns the error output, as an error if there is no file.
    fn restore_file(&self, more: &[&str]) -> Result<String, String> {
        let file = self.dir.path().join("restored.db");
        let flag = format!("--snapshot-file={}", file.display());
        let output = self.run("restore", &[&[flag.as_str()], more].concat());
        assert_eq!(output.status.success(), fs::remove_file(file).is_ok());
        match output.status.success() {
            true => Ok(errors(&output)),
            false => Err(errors(&output)),
        }
    }

    /// The files of a backup in a directory whose paths contain `part`, in order.
    fn files(&self, part: &str) -> Vec<PathBuf> {
        let mut found = files_below(Path::new(&self.url));
        let is_wanted = |path: &PathBuf| path.to_string_lossy()[self.url.len()..].contains(part);
        found.retain(is_wanted);
        found.sort();
        found
    }
}

impl Recorder {
    /// The value of a series, which is named without the common prefix.
    async fn metric(&self, series: &str) -> f64 {
        metric(self.http, &format!("keystead_backup_{series}")).await
    }

    /// Waits until a metric has a value for which `holds` is true.
    async fn reports(&self, series: &str, holds: impl Fn(f64) -> bool) {
        eventually(series, async || {
            holds(self.metric(series).await).then_some(())
        })
        .await;
    }

    /// Writes a key, and waits until it is stored. Returns its revision.
    async fn stores(&self, source: &Server, key: &str) -> i64 {
        let revision = write(source, key).await;
        self.reports("revision", |it| it >= revision as f64).await;
        revision
    }

    async fn stop(mut self) {
        self.process.signal(Signal::TERM);
        assert!(self.process.ended().await.success());
    }
}

/// The flags that restore the data directory of a server.
fn member_flags(server: &Server) -> Vec<&str> {
    let flags = [
        "--name",
        "--data-dir",
        "--initial-cluster",
        "--initial-advertise-peer-urls",
    ];
    flags.map(|flag| [flag, server.flag(flag)]).concat()
}

/// Writes a key, and returns its revision.
async fn write(server: &Server, key: &str) -> i64 {
    let response = async || put(key, "value").send(server.channel()).await.ok();
    let header = eventually("a put", response).await.header;
    header.expect("a header").revision
}

/// All keys, separated by spaces.
async fn keys(s: &mut Session) -> String {
    let found = s.call(everything()).await.expect("the keys").kvs;
    let keys = found.iter().map(|kv| String::from_utf8_lossy(&kv.key));
    Vec::from_iter(keys).join(" ")
}

fn errors(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn files_below(dir: &Path) -> Vec<PathBuf> {
    // The retention may remove a directory meanwhile.
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    let files = |path: PathBuf| match path.is_dir() {
        true => files_below(&path),
        false => vec![path],
    };
    paths.flat_map(files).collect()
}

#[track_caller]
fn assert_says(text: &str, expected: &str) {
    assert!(text.contains(expected), "{expected:?} is not in: {text}");
}
