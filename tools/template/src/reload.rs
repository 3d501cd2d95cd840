//! The command that tells a program of its new file. It runs without a shell, and gets nothing from the cluster.

use std::ffi::OsString;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use tokio::time::timeout;

use crate::error::Error;

/// A command to run after the file has changed.
#[derive(Clone, Debug)]
pub struct Reload {
    /// The program, which is looked for in `PATH`.
    pub program: OsString,
    /// Its arguments.
    pub arguments: Vec<OsString>,
    /// After this time, its process group is killed.
    pub timeout: Duration,
}

impl Reload {
    /// Runs the command once. What it leaves behind goes on, because it may have started the program that reads the
    /// file. If the future is dropped, the command itself goes on too.
    pub(crate) async fn run(&self) -> Result<(), Error> {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).stdin(Stdio::null());
        let mut child = command
            .process_group(0)
            .spawn()
            .map_err(Error::ReloadStart)?;
        let Ok(status) = timeout(self.timeout, child.wait()).await else {
            let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
            // This fails if the command has become another user. tokio reaps it whenever it ends.
            let _ = group.map(|group| kill_process_group(group, Signal::KILL));
            return Err(Error::ReloadTimeout(self.timeout));
        };
        match status.map_err(Error::ReloadStart)? {
            status if status.success() => Ok(()),
            status => Err(Error::ReloadStatus(status)),
        }
    }
}
