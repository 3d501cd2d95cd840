//! A server process on free ports of 127.0.0.1, with its data in a temporary directory. It is killed when it is
//! dropped.

use std::ffi::OsString;
use std::fs::File;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use keystead_harness::{build_oracle, oracle};
use keystead_proto::etcdserverpb::RangeRequest;
use keystead_proto::etcdserverpb::kv_client::KvClient;
use rustix::io::retry_on_intr;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

use crate::cgroup::MemoryCgroup;

/// How long a server may take to start or to stop.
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
    /// Builds the program if it is missing. A test may meanwhile wait for other servers on the same thread.
    pub async fn build(self) {
        if self == Kind::Etcd {
            let built = tokio::task::spawn_blocking(build_oracle).await;
            built.expect("the program is built");
        }
    }

    /// The program's path. `None` for etcd if it is not installed; the test is then reported as skipped.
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
    process: Option<Child>,
    /// The process id, 0 while the server is not running.
    pid: Arc<AtomicU32>,
}

impl Server {
    /// Starts a new server with additional arguments. Returns `None` if `kind` is etcd and etcd is not installed.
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
        let program = kind.program()?;
        let directory = temporary_directory();
        let data = directory.path().join("data");
        Some(Server::of(
            kind,
            program,
            directory,
            &data,
            arguments,
            environment,
        ))
    }

    /// Prepares a Keystead server with the data directory `data`.
    pub fn keystead_at(data: &Path, arguments: &[&str]) -> Server {
        Server::of(
            Kind::Keystead,
            keystead(),
            temporary_directory(),
            data,
            arguments,
            &[],
        )
    }

    fn of(
        kind: Kind,
        program: PathBuf,
        directory: TempDir,
        data: &Path,
        arguments: &[&str],
        environment: &[(&str, &str)],
    ) -> Server {
        let (client, peer) = (free_address(), free_address());
        let peer_url = format!("http://{peer}");
        let mut all = flags("default", data, client, peer, &peer_url);
        all.extend([
            "--initial-cluster".to_owned(),
            format!("default={peer_url}"),
        ]);
        all.extend(arguments.iter().map(|&argument| argument.to_owned()));
        let environment = environment
            .iter()
            .map(|&(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        Server {
            kind,
            program,
            arguments: all,
            environment,
            open_files: None,
            resolv_conf: None,
            in_cgroup: Vec::new(),
            directory,
            client,
            process: None,
            pid: Arc::default(),
        }
    }

    /// Prepares a member of a cluster. It listens for peers at `peer` and advertises `peer_url`; `arguments` must
    /// describe the cluster. Returns `None` if `kind` is etcd and etcd is not installed.
    pub fn member(
        kind: Kind,
        name: &str,
        peer: SocketAddr,
        peer_url: &str,
        arguments: &[String],
    ) -> Option<Server> {
        let program = kind.program()?;
        let directory = temporary_directory();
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

    /// Uses TLS for clients from the next start on; the arguments must name the certificates. Start the server only
    /// with [`Server::launch`] then, because the other methods wait for an answer without TLS.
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
        self.process.as_ref().expect("the server runs").id()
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

    /// Starts the stopped server on its existing data and waits until it answers a linearizable read.
    pub async fn restart(&mut self) {
        if let Err(ended) = self.try_restart().await {
            panic!(
                "{:?} did not start ({ended}); its log:\n{}",
                self.kind,
                self.log()
            );
        }
    }

    /// Like [`Server::restart`], for a server that may fail to start. Returns its exit status in that case; its log has
    /// the reason.
    pub async fn try_restart(&mut self) -> Result<(), ExitStatus> {
        self.launch();
        self.answer_or_end().await
    }

    /// Waits until the started server answers a linearizable read. Returns its exit status if it exits instead.
    pub async fn answer_or_end(&mut self) -> Result<(), ExitStatus> {
        let begin = Instant::now();
        while let Err(status) = self.answers().await {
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

    /// Starts the stopped server without waiting until it answers.
    pub fn launch(&mut self) {
        self.stop_by("KILL");
        let process = self.spawn();
        self.pid.store(process.id(), Relaxed);
        self.process = Some(process);
    }

    /// Whether the server was started and not stopped since. Its process may have exited unexpectedly.
    pub fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// The exit status if the started server has exited unexpectedly.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        let process = self.process.as_mut()?;
        process.try_wait().expect("its state is readable")
    }

    /// Kills the server (SIGKILL), like a crash, and waits until it has exited.
    pub fn kill(&mut self) {
        self.stop_by("KILL");
    }

    /// Stops the server (SIGTERM) and returns its exit status.
    pub fn terminate(&mut self) -> ExitStatus {
        self.stop_by("TERM").expect("the server was running")
    }

    /// Pauses the server (SIGSTOP). Its connections stay open but get no answers.
    pub fn pause(&mut self) {
        self.signal("STOP");
        // `kill` returns before the process has stopped, so wait for it.
        let process = self.process.as_ref().expect("the server was started");
        let pid = WaitId::Pid(Pid::from_child(process));
        let stopped = retry_on_intr(|| waitid(pid.clone(), WaitIdOptions::STOPPED));
        stopped.expect("it is a child, and runs");
    }

    /// Continues a paused server.
    pub fn resume(&mut self) {
        self.signal("CONT");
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
        fs::read_to_string(self.log_path()).unwrap_or_default()
    }

    fn log_path(&self) -> PathBuf {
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

    fn spawn(&self) -> Child {
        let log = File::options()
            .create(true)
            .append(true)
            .open(self.log_path())
            .expect("the log can be written");
        // With setpriv, the kernel kills the server if the test process dies.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]).args(&self.in_cgroup);
        if let Some(limit) = self.open_files {
            command.args(["prlimit", &format!("--nofile={limit}:{limit}")]);
        }
        if let Some(resolv_conf) = &self.resolv_conf {
            command.args(resolving_by(resolv_conf));
        }
        command
            .args(self.command_line())
            .envs(self.environment.iter().cloned());
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a descriptor"))
            .stderr(log);
        command
            .spawn()
            .unwrap_or_else(|error| panic!("cannot start {}: {error}", self.program.display()))
    }

    async fn answers(&self) -> Result<(), tonic::Status> {
        let mut client = KvClient::new(self.channel());
        let read = client.range(RangeRequest {
            key: "ready".into(),
            ..Default::default()
        });
        let answer = tokio::time::timeout(Duration::from_secs(2), read).await;
        match answer.unwrap_or_else(|_| Err(tonic::Status::deadline_exceeded("no answer in 2 s"))) {
            // The server requires authentication. This refusal shows that it has applied its log, so it is ready.
            Err(status) if status.code() == tonic::Code::InvalidArgument => Ok(()),
            answer => answer.map(|_| ()),
        }
    }

    fn stop_by(&mut self, signal: &str) -> Option<ExitStatus> {
        if self.process.is_some() {
            self.signal(signal);
        }
        self.pid.store(0, Relaxed);
        let mut process = self.process.take()?;
        let begin = Instant::now();
        loop {
            if let Some(status) = process.try_wait().expect("its state is readable") {
                return Some(status);
            }
            assert!(
                begin.elapsed() < TIMEOUT,
                "SIG{signal} did not end the server; its log:\n{}",
                self.log()
            );
            thread::sleep(Duration::from_millis(2));
        }
    }

    /// Sends a signal unless the server has exited.
    fn signal(&mut self, signal: &str) {
        let process = self.process.as_mut().expect("the server was started");
        if process.try_wait().expect("its state is readable").is_none() {
            let sent = Command::new("kill")
                .args(["-s", signal, &process.id().to_string()])
                .status();
            sent.expect("kill is part of every system");
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
        if thread::panicking() {
            eprintln!(
                "--- the end of {:?}'s log ---\n{}",
                self.kind,
                tail(&self.log())
            );
        }
    }
}

/// The start of a command line that lets a program see this file as `/etc/resolv.conf`, with a private mount. Go
/// programs also use Go's own resolver then, like etcd's releases.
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

fn temporary_directory() -> TempDir {
    tempfile::Builder::new()
        .prefix("keystead-test-")
        .tempdir()
        .expect("a temporary directory")
}

/// A free port below the range for outgoing connections, so that no other program gets it while the server is stopped.
pub fn free_address() -> SocketAddr {
    const FIRST: u16 = 12_000;
    const PORTS: u16 = 18_000;
    static TRIED: AtomicU16 = AtomicU16::new(0);
    // Test programs that run at the same time start their search at different ports.
    let begin = (std::process::id() % u32::from(PORTS)) as u16;
    loop {
        let offset = begin
            .wrapping_mul(37)
            .wrapping_add(TRIED.fetch_add(1, Relaxed));
        let address = SocketAddr::from(([127, 0, 0, 1], FIRST + offset % PORTS));
        if TcpListener::bind(address).is_ok() {
            return address;
        }
    }
}

/// The tested binary.
pub fn keystead() -> PathBuf {
    if let Some(chosen) = env::var_os("KEYSTEAD_BIN") {
        return chosen.into();
    }
    // Tests run from target/PROFILE/deps. Use the binary of the same profile, or else the release build.
    let here = env::current_exe().expect("the running test has a path");
    let profile = here
        .parent()
        .and_then(Path::parent)
        .expect("tests run from target/PROFILE/deps");
    let candidates = [
        profile.join("keystead"),
        profile.with_file_name("release").join("keystead"),
    ];
    let built = candidates.iter().find(|path| path.exists());
    built.cloned().unwrap_or_else(|| {
        panic!(
            "{} is missing: cargo build -p keystead",
            candidates[0].display()
        )
    })
}

fn tail(log: &str) -> String {
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(30)..].join("\n")
}
