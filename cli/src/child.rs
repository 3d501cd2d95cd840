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
        })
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
    /// Starts the program.
    ///
    /// # Errors
    /// It could not be started.
    pub fn start(command: &mut Command) -> Result<RunningProgram> {
        // Listen before the program starts, so that its end is not missed.
        let children = signal(SignalKind::child())?;
        let child = command.spawn().map_err(|error| {
            let message = format!("exec: {:?}: {error}", command.get_program());
            CommandError::new(Exit::Error, message)
        })?;
        Ok(RunningProgram { child, children })
    }

    /// The process, for its pipes.
    pub fn child(&mut self) -> &mut Child {
        &mut self.child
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

/// The exit code as a shell reports it: 128 and the signal's number for a program that a signal ended.
pub fn shell_code(status: ExitStatus) -> u8 {
    let code = status.code();
    let code = code.or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(255)
}
