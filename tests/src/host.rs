//! A network namespace that stands for a host of its own. Servers in it may use any address and
//! port, and nothing in it reaches the outside.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use keystead_harness::skip;
use keystead_testbed::{Kind, eventually};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// How long a short program may take.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A host with a temporary directory, in which its programs run. They are killed when it is
/// dropped.
pub struct Host {
    /// The servers, each with its log.
    servers: Vec<(Child, PathBuf)>,
    /// Keeps the namespace alive until its standard input closes.
    holder: Child,
    directory: TempDir,
}

impl Host {
    /// Creates a host with the addresses 192.0.2.1 and 192.0.2.2 beside those of the loopback, and
    /// runs the shell command `setup` on it. Returns `None` if the system cannot; the test is then
    /// reported as skipped.
    pub async fn new(setup: &str) -> Option<Host> {
        let script = format!(
            "set -e; hash curl nsenter; ip link set lo up; ip address add 192.0.2.1 dev lo; ip address add 192.0.2.2 dev lo
             test -e /proc/net/if_inet6; {setup}
             echo ready; exec cat"
        );
        let mut holder = Command::new("unshare")
            .args(["--user", "--map-root-user", "--net", "sh", "-c", &script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .expect("unshare is part of every system");
        let mut lines = BufReader::new(holder.stdout.take().expect("a pipe")).lines();
        let line = timeout(TIMEOUT, lines.next_line()).await;
        if line.expect("a response in time").expect("text").is_none() {
            skip("a host of its own needs network namespaces, IPv6, ip, nsenter and curl");
            return None;
        }
        Some(Host {
            servers: Vec::new(),
            holder,
            directory: tempfile::tempdir().expect("a directory"),
        })
    }

    /// The working directory of its programs.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Starts a server with nothing but these `settings`, which are separated by spaces: variables
    /// if they begin with `ETCD_`, or else arguments. Returns `None` if `kind` is etcd and etcd is
    /// not installed.
    pub async fn serve(&mut self, kind: Kind, settings: &str) -> Option<()> {
        kind.build().await;
        let mut command = self.command(kind.program()?);
        command.args((kind == Kind::Keystead).then_some("serve"));
        for word in settings.split_whitespace() {
            match word.split_once('=') {
                Some((name, value)) if name.starts_with("ETCD_") => command.env(name, value),
                _ => command.arg(word),
            };
        }
        let path = self.directory().join(format!("{}.log", self.servers.len()));
        let log = File::create(&path).expect("the log can be written");
        command.stdout(log.try_clone().expect("a descriptor"));
        let server = command.stderr(log).spawn().expect("nsenter runs");
        self.servers.push((server, path));
        Some(())
    }

    /// Runs a program with `words`, which are separated by spaces. Returns its output if it
    /// succeeds.
    pub async fn run(&self, program: impl AsRef<OsStr>, words: &str) -> Option<String> {
        let mut command = self.command(program);
        let output = timeout(TIMEOUT, command.args(words.split_whitespace()).output()).await;
        let output = output.expect("the program ends").expect("nsenter runs");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        output.status.success().then_some(text)
    }

    /// Runs a program like [`Host::run`] until it succeeds.
    ///
    /// # Panics
    /// If it never does, or a server exits.
    pub async fn insist(&mut self, program: impl AsRef<OsStr>, words: &str) -> String {
        eventually(words, async || {
            for (server, _) in &mut self.servers {
                assert_eq!(server.try_wait().expect("its state is readable"), None);
            }
            self.run(&program, words).await
        })
        .await
    }

    /// The logs of all servers so far.
    pub fn logs(&self) -> String {
        let logs = self
            .servers
            .iter()
            .map(|(_, path)| fs::read_to_string(path));
        logs.map(Result::unwrap_or_default).collect()
    }

    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let holder = self.holder.id().expect("it runs").to_string();
        let mut command = Command::new("nsenter");
        command
            .args([
                "--target",
                &holder,
                "--user",
                "--net",
                "--preserve-credentials",
            ])
            // With setpriv, the kernel kills the program if the test process dies.
            .args(["setpriv", "--pdeathsig", "KILL"])
            .arg(program)
            .current_dir(self.directory())
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- the logs of the host's servers ---\n{}", self.logs());
        }
    }
}
