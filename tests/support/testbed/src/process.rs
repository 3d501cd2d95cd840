//! A child process whose output goes to a log file. It is killed when it is dropped, or when this
//! process dies.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{LazyLock, mpsc};
use std::time::{Duration, Instant};
use std::{env, io, thread};

use keystead_harness::eventually;
use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tempfile::{NamedTempFile, TempPath};
use tokio::net::TcpStream;

/// How long a process may take to exit after a signal.
const EXIT_LIMIT: Duration = Duration::from_secs(60);

/// A running program.
pub struct Process {
    child: Child,
    log: PathBuf,
    /// Set if the log belongs to this process alone.
    temporary_log: Option<TempPath>,
}

impl Process {
    /// Starts a program with a temporary log, which is printed if the test fails.
    pub fn start(program: impl AsRef<OsStr>, arguments: &[&str]) -> Process {
        let log = NamedTempFile::new().expect("a temporary file");
        let mut command = Process::launcher();
        command.arg(program).args(arguments);
        let mut process = Process::spawn(command, log.path());
        process.temporary_log = Some(log.into_temp_path());
        process
    }

    /// The command for [`Process::spawn`], to which the caller adds the program and its arguments.
    pub(crate) fn launcher() -> Command {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]);
        // The developer's own settings may be meant for another cluster.
        for (name, _) in env::vars_os() {
            if name.as_encoded_bytes().starts_with(b"ETCD") || name == "KEYSTEAD_PROFILE" {
                command.env_remove(name);
            }
        }
        command
    }

    /// Starts a command, and appends its output to `log`.
    pub(crate) fn spawn(mut launcher: Command, log: &Path) -> Process {
        let output = File::options().create(true).append(true).open(log);
        let output = output.expect("the log can be written");
        launcher
            .stdin(Stdio::null())
            .stdout(output.try_clone().expect("a descriptor"))
            .stderr(output);
        Process {
            child: spawn_from_permanent_thread(launcher).expect("setpriv starts"),
            log: log.to_owned(),
            temporary_log: None,
        }
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The output so far.
    pub fn log(&self) -> String {
        read_log(&self.log)
    }

    /// Waits until the log contains `text`.
    pub async fn logs(&self, text: &str) {
        eventually(text, async || self.log().contains(text).then_some(())).await;
    }

    /// Waits until the program accepts connections.
    pub async fn listens(&mut self, address: SocketAddr) {
        eventually("the program to listen", async || {
            assert_eq!(self.status(), None);
            TcpStream::connect(address).await.ok()
        })
        .await;
    }

    /// The exit status if it has exited.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("its state is readable")
    }

    /// Waits until it exits.
    pub async fn ended(&mut self) -> ExitStatus {
        eventually("the program to exit", async || self.status()).await
    }

    /// Sends a signal to the running program.
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the program runs");
    }

    /// Sends SIGSTOP, and waits until the program has stopped.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
        let pid = WaitId::Pid(Pid::from_child(&self.child));
        // Without NOWAIT, pausing a paused program would block.
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOWAIT;
        let stopped = retry_on_intr(|| waitid(pid.clone(), options));
        stopped.expect("it is a child, and runs");
    }

    /// Sends a signal unless the program has exited, and blocks until it has.
    pub fn stop(&mut self, signal: Signal) -> ExitStatus {
        if self.status().is_none() {
            self.signal(signal);
        }
        let begin = Instant::now();
        loop {
            if let Some(status) = self.status() {
                return status;
            }
            assert!(
                begin.elapsed() < EXIT_LIMIT,
                "{signal:?} did not stop the program; its log:\n{}",
                self.log()
            );
            thread::sleep(Duration::from_millis(2));
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if self.temporary_log.is_some() && thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

/// Empty if the file does not exist yet.
pub(crate) fn read_log(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// The kernel sends the parent-death signal when the spawning thread exits, not when its process
/// does.
fn spawn_from_permanent_thread(command: Command) -> io::Result<Child> {
    type Job = (Command, mpsc::Sender<io::Result<Child>>);
    static JOBS: LazyLock<mpsc::Sender<Job>> = LazyLock::new(|| {
        let (sender, jobs) = mpsc::channel::<Job>();
        thread::spawn(move || {
            for (mut command, reply) in jobs {
                reply.send(command.spawn()).expect("the caller waits");
            }
        });
        sender
    });
    let (reply, spawned) = mpsc::channel();
    JOBS.send((command, reply)).expect("the thread never exits");
    spawned.recv().expect("the thread never exits")
}
