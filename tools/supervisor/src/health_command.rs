//! Runs the command of a health check, in a process group of its own that never outlives the run.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process_group, waitpgid};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::runtime::Handle;
use tokio::time::sleep;

use super::signals::child_signals;
use super::watchdog::GROUP_POLL_INTERVAL;

/// How much of a command's output is kept. Less of it is logged.
const OUTPUT_LIMIT_BYTES: usize = 4 << 10;

/// The running commands by their process ids, with the status of those that have ended. A
/// supervisor reaps every child of this process, so it may get a status first.
static RUNNING: Mutex<BTreeMap<i32, Option<ExitStatus>>> = Mutex::new(BTreeMap::new());

/// The process group of a command. Dropping it kills the group.
struct Group(Pid);

/// Runs a command until its own process ends. Returns its status and the beginning of its two
/// outputs. Dropping the future kills it.
///
/// # Errors
/// It could not be started.
pub async fn run_health_command(mut command: Command) -> io::Result<(ExitStatus, Vec<u8>)> {
    let (reader, writer) = io::pipe()?;
    let mut pipe = Receiver::from_owned_fd(reader.into())?;
    let mut children = child_signals()?;
    command.stdin(Stdio::null()).process_group(0);
    command.stdout(writer.try_clone()?).stderr(writer);
    // Checks run on the main thread.
    keystead_platform::stop_with_this_thread(&mut command);
    let group = Group(Pid::from_child(&command.spawn()?));
    running().insert(group.0.as_raw_pid(), None);
    let (mut output, mut buffer) = (Vec::new(), [0; OUTPUT_LIMIT_BYTES]);
    let mut keep = |bytes: &[u8]| {
        let room = OUTPUT_LIMIT_BYTES - output.len();
        output.extend_from_slice(&bytes[..bytes.len().min(room)]);
    };
    // `command` holds the pipe open, so a read never finds its end. A daemon of the command could
    // do that too.
    let status = loop {
        if let Some(status) = group.status() {
            break status;
        }
        tokio::select! {
            _ = children.recv() => {}
            read = pipe.read(&mut buffer) => keep(&buffer[..read?]),
        }
    };
    // Tokio may not have noticed the last write yet.
    let last = rustix::io::read(&pipe, &mut buffer[..]).unwrap_or(0);
    keep(&buffer[..last]);
    Ok((status, output))
}

/// Keeps the status of a child that has ended, if it is such a command.
pub(super) fn record(pid: Pid, status: WaitStatus) {
    if let Some(slot) = running().get_mut(&pid.as_raw_pid()) {
        *slot = Some(ExitStatus::from_raw(status.as_raw()));
    }
}

impl Group {
    fn status(&self) -> Option<ExitStatus> {
        reap(self.0);
        running().get(&self.0.as_raw_pid()).copied().flatten()
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let group = self.0;
        running().remove(&group.as_raw_pid());
        if kill_process_group(group, Signal::KILL).is_ok()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                while reap(group) {
                    sleep(GROUP_POLL_INTERVAL).await;
                }
            });
        }
    }
}

/// Reaps the children in a group that have ended. Returns whether others remain.
fn reap(group: Pid) -> bool {
    loop {
        match waitpgid(group, WaitOptions::NOHANG) {
            Ok(Some((pid, status))) => record(pid, status),
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

fn running() -> MutexGuard<'static, BTreeMap<i32, Option<ExitStatus>>> {
    RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
}
