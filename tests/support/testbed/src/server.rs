//! A server process on free ports of 127.0.0.1, with its data in a temporary directory. It is
//! killed when it is dropped.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{self, Path, PathBuf};
use std::process::ExitStatus;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use keystead_harness::{build_oracle, is_test, oracle};
use keystead_proto::etcdserverpb::RangeRequest;
use keystead_proto::etcdserverpb::kv_client::KvClient;
use rustix::process::Signal;
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

use crate::cgroup::MemoryCgroup;
use crate::ports::free_address;
use crate::process::{Process, read_log};

/// How long a server may take to start.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The program that a [`Server`] runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Real etcd, built by tests/oracle/build.
    Etcd,
    /// The tested binary: `KEYSTEAD_BIN`, or the one in the target directory of the running tests.
    Keystead,
}

impl Kind {
    /// Builds the program if it is missing. A test may meanwhile wait for other servers on the same
    /// thread.
    pub async fn build(self) {
        if self == Kind::Etcd {
            let built = tokio::task::spawn_blocking(build_oracle).await;
            built.expect("the program is built");
        }
    }

    /// The program's path. `None` for etcd if it is not installed; the test is then reported as
    /// skipped.
    pub fn program(self) -> Option<PathBuf> {
        match self {
            Kind::Etcd => oracle("etcd"),
            Kind::Keystead => Some(keystead()),
        }
    }
}

/// A member process. It may be stopped and started again on the same data.
pub struct Server {
    kind: Kind,
    program: PathBuf,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    /// The limit of open files for the process.
    open_files: Option<u32>,
    /// The file that the process sees as `/etc/resolv.conf`.
    resolv_conf: Option<PathBuf>,
    /// The words that put the process into a cgroup.
    in_cgroup: Vec<String>,
    directory: TempDir,
    client: SocketAddr,
    process: Option<Process>,
    /// The process id, 0 while the server is not running.
    pid: Arc<AtomicU32>,
}

impl Server {
    /// Starts a new server with additional arguments. Returns `None` if `kind` is etcd and etcd is
    /// not installed.
    pub async fn start(
        kind: Kind,
        arguments: &[&str],
        environment: &[(&str, &str)],
    ) -> Option<Server> {
        kind.build().await;
        let mut server = Server::prepare(kind, arguments, environment)?;
        server.restart().await;
        Some(server)
    }

    /// Prepares a new server without starting it.
    pub fn prepare(kind: Kind, arguments: &[&str], environment: &[(&str, &str)]) -> Option<Server> {
        let peer = free_address();
        let peer_url = format!("http://{peer}");
        let cluster = format!("default={peer_url}");
        let mut all = vec!["--initial-cluster".to_owned(), cluster];
        all.extend(arguments.iter().map(|&argument| argument.to_owned()));
        let mut server = Server::member(kind, "default", peer, &peer_url, &all)?;
        server.environment = environment
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        Some(server)
    }

    /// Prepares a Keystead server with the data directory `data`.
    pub fn keystead_at(data: &Path, arguments: &[&str]) -> Server {
        let server = Server::prepare(Kind::Keystead, arguments, &[]);
        let mut server = server.expect("only etcd may be missing");
        server.set_flag("--data-dir", &data.display().to_string());
        server
    }

    /// Prepares a member of a cluster. It listens for peers at `peer` and advertises `peer_url`;
    /// `arguments` must describe the cluster. Returns `None` if `kind` is etcd and etcd is not
    /// installed.
    pub fn member(
        kind: Kind,
        name: &str,
        peer: SocketAddr,
        peer_url: &str,
        arguments: &[String],
    ) -> Option<Server> {
        let program = kind.program()?;
        let directory = TempDir::with_prefix("keystead-test-").expect("a temporary directory");
        let client = free_address();
        let data = directory.path().join("data");
        let mut all = flags(name, &data, client, peer, peer_url);
        all.extend_from_slice(arguments);
        Some(Server {
            kind,
            program,
            arguments: all,
            environment: Vec::new(),
            open_files: None,
            resolv_conf: None,
            in_cgroup: Vec::new(),
            directory,
            client,
            process: None,
            pid: Arc::default(),
        })
    }

    /// Starts a new etcd server with default settings. Returns `None` if etcd is not installed.
    pub async fn etcd() -> Option<Server> {
        Server::start(Kind::Etcd, &[], &[]).await
    }

    /// Starts a new Keystead server with default settings.
    pub async fn keystead() -> Server {
        Server::start(Kind::Keystead, &[], &[])
            .await
            .expect("only etcd may be missing")
    }

    /// The program that the server runs.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.client
    }

    /// Uses TLS for clients from the next start on; the arguments must name the certificates. Start
    /// the server only with [`Server::launch`] then, because the other methods wait for a response
    /// without TLS.
    pub fn listen_encrypted(&mut self) {
        let (plain, encrypted) = (
            format!("http://{}", self.client),
            format!("https://{}", self.client),
        );
        for argument in self.arguments.iter_mut().filter(|it| **it == plain) {
            argument.clone_from(&encrypted);
        }
    }

    /// The process id of the running server.
    pub fn pid(&self) -> u32 {
        self.process.as_ref().expect("the server runs").pid()
    }

    /// The process id, shared with other tasks: 0 while the server is not running.
    pub fn watched_pid(&self) -> Arc<AtomicU32> {
        self.pid.clone()
    }

    /// The value of a flag that the server is started with.
    pub fn flag(&self, flag: &str) -> &str {
        let at = self.arguments.iter().position(|it| it == flag);
        &self.arguments[at.expect("it is started with this flag") + 1]
    }

    /// Changes the value of a flag for the next start.
    pub fn set_flag(&mut self, flag: &str, value: &str) {
        match self.arguments.iter().position(|it| it == flag) {
            Some(at) => self.arguments[at + 1] = value.to_owned(),
            None => self.arguments.extend([flag.to_owned(), value.to_owned()]),
        }
    }

    /// Gives Keystead the defaults that it has under the name `etcd`.
    pub fn run_as_etcd(&mut self) {
        if self.kind == Kind::Keystead {
            self.arguments.insert(0, "etcd".to_owned());
        }
    }

    /// Runs another binary from the next start on.
    pub fn set_program(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Uses another port for clients from the next start on.
    pub fn move_elsewhere(&mut self) {
        self.client = free_address();
        let url = format!("http://{}", self.client);
        self.set_flag("--listen-client-urls", &url);
        self.set_flag("--advertise-client-urls", &url);
    }

    /// The directory that contains the data directory and the log.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Sets the limit of open files from the next start on.
    pub fn limit_open_files(&mut self, limit: u32) {
        self.open_files = Some(limit);
    }

    /// Runs the server in `cgroup` from the next start on.
    pub fn run_in(&mut self, cgroup: &MemoryCgroup) {
        self.in_cgroup = cgroup.launcher();
    }

    /// Makes the server see this file as `/etc/resolv.conf` from the next start on.
    pub fn resolve_by(&mut self, resolv_conf: &Path) {
        self.resolv_conf = Some(resolv_conf.to_owned());
    }

    /// Starts the stopped server on its existing data and waits until it responds to a linearizable
    /// read.
    pub async fn restart(&mut self) {
        if let Err(ended) = self.try_restart().await {
            panic!(
                "{:?} did not start ({ended}); its log:\n{}",
                self.kind,
                self.log()
            );
        }
    }

    /// Like [`Server::restart`], for a server that may fail to start. Returns its exit status in
    /// that case; its log has the reason.
    pub async fn try_restart(&mut self) -> Result<(), ExitStatus> {
        self.launch();
        self.response_or_end().await
    }

    /// Waits until the started server responds to a linearizable read. Returns its exit status if
    /// it exits instead.
    pub async fn response_or_end(&mut self) -> Result<(), ExitStatus> {
        let begin = Instant::now();
        while let Err(status) = self.try_read().await {
            if let Some(ended) = self.ended() {
                return Err(ended);
            }
            assert!(
                begin.elapsed() < TIMEOUT,
                "{:?} neither answers ({status}) nor exits; its log:\n{}",
                self.kind,
                self.log()
            );
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }

    /// Starts the stopped server without waiting until it responds.
    pub fn launch(&mut self) {
        self.launch_with(&[], &BTreeMap::new());
    }

    /// Like [`Server::launch`], with further flags and environment variables for this start only.
    pub fn launch_with(&mut self, flags: &[String], environment: &BTreeMap<String, String>) {
        self.kill();
        let mut command = Process::launcher();
        command.args(&self.in_cgroup);
        if let Some(limit) = self.open_files {
            command.args(["prlimit", &format!("--nofile={limit}:{limit}")]);
        }
        if let Some(resolv_conf) = &self.resolv_conf {
            command.args(resolving_by(resolv_conf));
        }
        command.args(self.command_line()).args(flags);
        command.envs(self.environment.clone()).envs(environment);
        let process = Process::spawn(command, &self.log_path());
        self.pid.store(process.pid(), Relaxed);
        self.process = Some(process);
    }

    /// Whether the server was started and not stopped since. Its process may have exited
    /// unexpectedly.
    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// The exit status if the started server has exited unexpectedly.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.process.as_mut()?.status()
    }

    /// Kills the server (SIGKILL), like a crash, and waits until it has exited.
    pub fn kill(&mut self) {
        self.stop(Signal::KILL);
    }

    /// Stops the server (SIGTERM) and returns its exit status.
    pub fn terminate(&mut self) -> ExitStatus {
        self.stop(Signal::TERM).expect("the server was running")
    }

    /// Pauses the server (SIGSTOP). Its connections stay open but get no responses.
    pub fn pause(&mut self) {
        self.process
            .as_ref()
            .expect("the server was started")
            .pause();
    }

    /// Continues a paused server.
    pub fn resume(&mut self) {
        let process = self.process.as_mut().expect("the server was started");
        if process.status().is_none() {
            process.signal(Signal::CONT);
        }
    }

    /// Deletes all data of the stopped server.
    pub fn wipe(&mut self) {
        assert!(self.process.is_none(), "only a stopped server is wiped");
        fs::remove_dir_all(self.flag("--data-dir")).expect("it has a data directory");
    }

    /// A new connection to the server, opened on first use.
    pub fn channel(&self) -> Channel {
        Endpoint::from_shared(format!("http://{}", self.client))
            .expect("an address is a URL")
            .connect_lazy()
    }

    /// The log so far.
    pub fn log(&self) -> String {
        read_log(&self.log_path())
    }

    /// The file with the output of all starts.
    pub fn log_path(&self) -> PathBuf {
        self.directory.path().join("log")
    }

    /// The program and its arguments.
    pub fn command_line(&self) -> Vec<String> {
        let mut words = vec![self.program.display().to_string()];
        if self.program.file_name().is_some_and(|name| name != "etcd") {
            words.push("serve".to_owned());
        }
        words.extend(self.arguments.iter().cloned());
        words
    }

    /// Tries one linearizable read.
    pub fn try_read(&self) -> impl Future<Output = Result<(), tonic::Status>> + use<> {
        let mut client = KvClient::new(self.channel());
        async move {
            let read = client.range(RangeRequest {
                key: "ready".into(),
                ..Default::default()
            });
            match tokio::time::timeout(Duration::from_secs(2), read).await {
                // The server requires authentication. This refusal shows that it has applied its
                // log, so it is ready.
                Ok(Err(status)) if status.code() == tonic::Code::InvalidArgument => Ok(()),
                Ok(response) => response.map(drop),
                Err(_) => Err(tonic::Status::deadline_exceeded("no answer in 2 s")),
            }
        }
    }

    fn stop(&mut self, signal: Signal) -> Option<ExitStatus> {
        self.pid.store(0, Relaxed);
        Some(self.process.take()?.stop(signal))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.process = None;
        if thread::panicking() {
            eprintln!(
                "--- the end of {:?}'s log ---\n{}",
                self.kind,
                tail(&self.log())
            );
        }
    }
}

/// The start of a command line that lets a program see this file as `/etc/resolv.conf`, with a
/// private mount. Go programs also use Go's own resolver then, like etcd's releases.
pub fn resolving_by(resolv_conf: &Path) -> Vec<OsString> {
    let script = "mount --bind \"$0\" /etc/resolv.conf && exec env GODEBUG=netdns=go \"$@\"";
    let words = ["unshare", "--mount", "sh", "-c", script].map(OsString::from);
    words.into_iter().chain([resolv_conf.into()]).collect()
}

/// The flags that both etcd and Keystead are started with.
fn flags(
    name: &str,
    data: &Path,
    client: SocketAddr,
    peer: SocketAddr,
    peer_url: &str,
) -> Vec<String> {
    let pairs = [
        ("--name", name.to_owned()),
        ("--data-dir", data.display().to_string()),
        ("--listen-client-urls", format!("http://{client}")),
        ("--advertise-client-urls", format!("http://{client}")),
        ("--listen-peer-urls", format!("http://{peer}")),
        ("--initial-advertise-peer-urls", peer_url.to_owned()),
    ];
    pairs
        .into_iter()
        .flat_map(|(flag, value)| [flag.to_owned(), value])
        .collect()
}

/// The tested binary: `KEYSTEAD_BIN`, or else the one that Cargo has built with the running
/// program.
///
/// # Panics
/// In a test whose commands would inherit the settings for a developer's own cluster.
pub fn keystead() -> PathBuf {
    for (name, _) in env::vars_os().filter(|_| is_test()) {
        let is_setting =
            name.as_encoded_bytes().starts_with(b"ETCDCTL_") || name == "KEYSTEAD_PROFILE";
        assert!(
            !is_setting,
            "unset {}: it may name a cluster that the tests must not touch",
            name.display()
        );
    }

    if let Some(chosen) = ["KEYSTEAD_BIN", "CARGO_BIN_EXE_keystead"]
        .into_iter()
        .find_map(env::var_os)
    {
        // A path must also work in another directory. A bare name is looked up in PATH.
        let absolute = path::absolute(&chosen).ok().filter(|it| it.is_file());
        return absolute.unwrap_or(chosen.into());
    }
    // Older versions of Cargo set that variable only for the compiler.
    let here = env::current_exe().expect("the running program has a path");
    let profile = here.ancestors().skip(1).find(|it| !it.ends_with("deps"));
    let built = profile.expect("it is in a directory").join("keystead");
    assert!(
        built.exists(),
        "{} is missing: cargo build",
        built.display()
    );
    built
}

fn tail(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(30)..].join("\n")
}
