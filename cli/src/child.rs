//! A program that a command runs, and the signals that ask this program to stop.

use std::ffi::OsStr;
use std::future::pending;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::time::Duration;

use rustix::fs::{Access, access};
use rustix::process::{
    Pid, Signal, WaitOptions, kill_process, kill_process_group, test_kill_process_group, wait,
};
use tokio::signal::unix::{Signal as Signals, SignalKind, signal};
use tokio::time::sleep;

use crate::command_error::{CommandError, Exit, Result};

/// The shell's exit code for a program that it cannot start.
pub const CANNOT_START: u8 = 126;

/// The shell's exit code for a program that it does not find.
const NOT_FOUND: u8 = 127;

/// Where the C library looks for a program if PATH is not set.
const DEFAULT_PATH: &str = "/bin:/usr/bin";

/// How often to look whether a process group has ended. No signal reports that.
const GROUP_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The signals that ask this program to stop: SIGINT, SIGTERM, and on request SIGHUP.
pub struct StopSignals {
    interrupt: Signals,
    terminate: Signals,
    hangup: Option<Signals>,
    came_during_program: bool,
}

impl StopSignals {
    /// Starts to listen. From then on the signals no longer end the program by themselves.
    ///
    /// # Errors
    /// The signal handler could not be installed.
    pub fn listen() -> Result<StopSignals> {
        Ok(StopSignals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: None,
            came_during_program: false,
        })
    }

    /// Makes [`StopSignals::next_signal`] return SIGHUP too.
    ///
    /// # Errors
    /// The signal handler could not be installed.
    pub fn include_hangup(&mut self) -> Result<()> {
        self.hangup = Some(signal(SignalKind::hangup())?);
        Ok(())
    }

    /// Whether [`RunningProgram::run`] has received a signal.
    pub fn came_during_program(&self) -> bool {
        self.came_during_program
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        self.next_signal().await;
    }

    /// Waits for the next signal, and returns it.
    pub async fn next_signal(&mut self) -> Signal {
        let hangup = async {
            match &mut self.hangup {
                Some(hangup) => hangup.recv().await,
                None => pending().await,
            }
        };
        tokio::select! {
            _ = hangup => Signal::HUP,
            _ = self.interrupt.recv() => Signal::INT,
            _ = self.terminate.recv() => Signal::TERM,
        }
    }

    /// Waits for the next SIGINT, and ignores SIGTERM meanwhile.
    pub async fn interrupted(&mut self) {
        while self.next_signal().await != Signal::INT {}
    }
}

/// A running program.
pub struct RunningProgram {
    pid: Pid,
    /// `None` until the program has been reaped.
    status: Option<ExitStatus>,
    /// Notified when any child process ends.
    children: Signals,
}

impl RunningProgram {
    /// Starts the program. On Linux it gets SIGTERM if this process is killed, because its lock or lease then expires.
    ///
    /// # Errors
    /// It could not be started.
    pub fn start(mut command: Command) -> Result<RunningProgram> {
        // Listen before the program starts, so that its end is not missed.
        let children = signal(SignalKind::child())?;
        // Commands run on the main thread.
        keystead_platform::stop_with_this_thread(&mut command);
        let child = command.spawn().map_err(|error| {
            let message = format!("exec: {:?}: {error}", command.get_program());
            CommandError::new(Exit::Error, message)
        })?;
        Ok(RunningProgram {
            pid: Pid::from_child(&child),
            status: None,
            children,
        })
    }

    /// Waits until the program has ended, and passes SIGTERM on to it.
    ///
    /// # Errors
    /// The system cannot tell how it ended.
    pub async fn run(&mut self, signals: &mut StopSignals) -> Result<ExitStatus> {
        loop {
            tokio::select! {
                status = self.ended() => return status,
                // The terminal also sends an interrupt to the program, which decides how to react.
                _ = signals.interrupt.recv() => {}
                _ = signals.terminate.recv() => self.send(Signal::TERM),
            }
            signals.came_during_program = true;
        }
    }

    /// Waits until the program has ended. It is safe to cancel.
    ///
    /// # Errors
    /// The system cannot tell how it ended.
    pub async fn ended(&mut self) -> Result<ExitStatus> {
        loop {
            if let Some(status) = self.status {
                return Ok(status);
            }
            // Reap every child: the first process of a container inherits all orphans.
            match wait(WaitOptions::NOHANG).map_err(io::Error::from)? {
                Some((pid, status)) if pid == self.pid => {
                    self.status = Some(ExitStatus::from_raw(status.as_raw()))
                }
                Some(_) => {}
                None => _ = self.children.recv().await,
            }
        }
    }

    /// After [`RunningProgram::ended`], waits until the program's group has no process that this one may signal.
    pub async fn group_ended(&self) {
        loop {
            // An orphan stays in its group until it is reaped.
            while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
            if test_kill_process_group(self.pid).is_err() {
                return;
            }
            sleep(GROUP_POLL_INTERVAL).await;
        }
    }

    /// Sends a signal to the program. Once it has been reaped, its process id may belong to another one.
    pub fn send(&self, signal: Signal) {
        if self.status.is_none() {
            // This fails if the program has changed its user.
            let _ = kill_process(self.pid, signal);
        }
    }

    /// Sends a signal to the process group that the program leads. The group keeps its id while it has a member.
    pub fn send_to_group(&self, signal: Signal) {
        // This fails if the group is empty.
        let _ = kill_process_group(self.pid, signal);
    }
}

/// Checks that the program is an executable file.
///
/// # Errors
/// It is missing or not executable. The exit code is a shell's.
pub fn check_installed(program: &OsStr) -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_else(|| DEFAULT_PATH.into());
    let (mut files, missing) = if program.as_bytes().contains(&b'/') {
        (vec![PathBuf::from(program)], "no such file".to_owned())
    } else {
        let files = std::env::split_paths(&path).map(|directory| directory.join(program));
        (files.collect(), format!("not found in {}", path.display()))
    };
    files.retain(|file| file.is_file());
    if files
        .iter()
        .any(|file| access(file, Access::EXEC_OK).is_ok())
    {
        return Ok(());
    }
    let (code, message) = match files.first() {
        Some(file) => (CANNOT_START, format!("exec: {file:?}: not executable")),
        None => (NOT_FOUND, format!("exec: {program:?}: {missing}")),
    };
    Err(CommandError::new(Exit::Program(code), message))
}

/// The exit code as a shell reports it: 128 and the signal's number for a program that a signal ended.
pub fn shell_code(status: ExitStatus) -> u8 {
    let code = status.code();
    let code = code.or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(255)
}
