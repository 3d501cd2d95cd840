//! Runs the instrumented `keystead` in a temporary directory. A process writes its PGO profile only
//! if it exits normally, so any other exit is an error.

use std::fs::{self, File};
use std::path::{self, Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result, bail, ensure};
use futures::future::select_all;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::process::{Child, ChildStdin, Command};

/// The binary, and the working directory of its processes.
pub struct Sandbox {
    binary: PathBuf,
    directory: TempDir,
}

/// A process, which is killed when it is dropped.
pub struct Process {
    child: Child,
    /// Kept apart, because waiting for the child would close it.
    stdin: Option<ChildStdin>,
}

impl Sandbox {
    pub fn new(binary: &Path) -> Result<Sandbox> {
        Ok(Sandbox {
            binary: path::absolute(binary)?,
            directory: tempfile::tempdir()?,
        })
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// The output of all processes.
    pub fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap_or_default()
    }

    pub fn start(&self, arguments: &str) -> Result<Process> {
        let mut options = File::options();
        let log = options.create(true).append(true).open(self.path("log"))?;
        let child = Command::new(&self.binary)
            .args(arguments.split(' '))
            .current_dir(&self.directory)
            // The user's own settings may be meant for another cluster.
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| name == "LLVM_PROFILE_FILE"))
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true)
            .spawn();
        let mut child = child.with_context(|| format!("cannot run {}", self.binary.display()))?;
        let stdin = child.stdin.take();
        Ok(Process { child, stdin })
    }

    /// Runs a command until it exits.
    pub async fn run(&self, arguments: &str) -> Result<()> {
        let ended = self.start(arguments)?.close_stdin().await;
        ended.with_context(|| format!("`keystead {arguments}` failed"))
    }
}

/// Runs `work`, and then stops the members. Fails as soon as one of them exits, because `work`
/// would wait for it.
pub async fn with_members(
    mut members: Vec<Process>,
    work: impl Future<Output = Result<()>>,
) -> Result<()> {
    let exits = members.iter_mut().map(|it| Box::pin(it.child.wait()));
    tokio::select! {
        done = work => done?,
        (status, ..) = select_all(exits) => bail!("a member exited with {}", status?),
    }
    for member in members {
        member.close_stdin().await?;
    }
    Ok(())
}

impl Process {
    /// Waits for the exit. This is how to stop a member, which after SIGTERM would exit by that
    /// signal.
    async fn close_stdin(mut self) -> Result<()> {
        drop(self.stdin);
        let status = self.child.wait().await?;
        ensure!(status.success(), "a process exited with {status}");
        Ok(())
    }

    /// Sends SIGTERM, and waits for the exit.
    pub async fn terminate(self) -> Result<()> {
        let pid = self
            .child
            .id()
            .and_then(|id| Pid::from_raw(id.cast_signed()));
        kill_process(pid.context("the process has exited")?, Signal::TERM)?;
        self.close_stdin().await
    }
}
