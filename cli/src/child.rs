//! A program that a command runs, and the signals that ask this program to stop.

use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus};

use rustix::process::{Pid, Signal, kill_process};
use tokio::signal::unix::{Signal as Signals, SignalKind, signal};

use crate::command_error::{CommandError, Exit, Result};

/// The signals that ask this program to stop: SIGINT and SIGTERM.
pub struct StopSignals {
    interrupt: Signals,
    terminate: Signals,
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
            came_during_program: false,
        })
    }

    /// Whether [`RunningProgram::run`] has received a signal.
    pub fn came_during_program(&self) -> bool {
        self.came_during_program
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// A running program.
pub struct RunningProgram {
    child: Child,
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
        #[cfg(target_os = "linux")]
        stop_with_this_thread(&mut command);
        let child = command.spawn().map_err(|error| {
            let message = format!("exec: {:?}: {error}", command.get_program());
            CommandError::new(Exit::Error, message)
        })?;
        Ok(RunningProgram { child, children })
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
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            self.children.recv().await;
        }
    }

    /// Sends a signal to the program. It has not been reaped yet, so its process id cannot belong to another one.
    pub fn send(&self, signal: Signal) {
        if let Some(pid) = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw) {
            // This fails if the program has already ended.
            let _ = kill_process(pid, signal);
        }
    }
}

/// Makes the kernel send SIGTERM to the program when the calling thread ends. Commands run on the main thread.
#[cfg(target_os = "linux")]
fn stop_with_this_thread(command: &mut Command) {
    use std::os::unix::process::CommandExt;

    use rustix::io::Errno;
    use rustix::process::{getpid, getppid, set_parent_process_death_signal};

    let parent = getpid();
    let in_child = move || {
        set_parent_process_death_signal(Some(Signal::TERM))?;
        // No signal comes for a parent that has ended already.
        match getppid() == Some(parent) {
            true => Ok(()),
            false => Err(Errno::SRCH.into()),
        }
    };
    // SAFETY: between fork and exec, `in_child` makes two system calls. It allocates nothing and takes no lock.
    unsafe { command.pre_exec(in_child) };
}

/// The exit code as a shell reports it: 128 and the signal's number for a program that a signal ended.
pub fn shell_code(status: ExitStatus) -> u8 {
    let code = status.code();
    let code = code.or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(255)
}
