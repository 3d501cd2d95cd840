//! The commands that run before and after a file is replaced: the check and the reload. Neither
//! gets a value from the cluster in its arguments.

use std::ffi::{OsStr, OsString};
use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;
use tokio::time::timeout;

/// A command to run.
#[derive(Clone, Debug)]
pub struct Hook {
    /// The executable, which is looked up in `PATH`.
    pub program: OsString,
    /// Its arguments.
    pub arguments: Vec<OsString>,
    /// After this time, its process group is killed.
    pub timeout: Duration,
}

/// Why a [`Hook`] did not succeed. Its text continues a sentence about the command.
#[derive(Debug, thiserror::Error)]
pub enum HookFailure {
    /// It could not be run.
    #[error("cannot be run: {0}")]
    Start(#[from] io::Error),
    /// It reported a failure.
    #[error("failed ({0})")]
    Status(ExitStatus),
    /// It took too long.
    #[error("did not exit within {0:?}, and was killed")]
    Timeout(Duration),
}

impl Hook {
    /// Runs the command once, with one more argument if that is given. What it leaves behind goes
    /// on, because a reload may have started the program that reads the file. If the future is
    /// dropped, the command itself goes on too.
    pub(crate) async fn run(&self, last_argument: Option<&OsStr>) -> Result<(), HookFailure> {
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).args(last_argument);
        let mut child = command.stdin(Stdio::null()).process_group(0).spawn()?;
        let Ok(status) = timeout(self.timeout, child.wait()).await else {
            let group = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
            // This fails if the command has become another user. tokio reaps it whenever it ends.
            let _ = group.map(|group| kill_process_group(group, Signal::KILL));
            return Err(HookFailure::Timeout(self.timeout));
        };
        match status? {
            status if status.success() => Ok(()),
            status => Err(HookFailure::Status(status)),
        }
    }
}
