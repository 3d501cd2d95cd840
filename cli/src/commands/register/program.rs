//! The program of `register`. It has a process group of its own, because Ctrl-C would otherwise stop it before its
//! address is drained. `register` stands in for it towards the terminal, systemd and container runtimes.

use std::ffi::{OsStr, OsString};
use std::future::poll_fn;
use std::io::{self, IsTerminal};
use std::mem::MaybeUninit;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};
use std::task::Poll;

use rustix::process::Signal;
use tokio::signal::unix::{Signal as Signals, SignalKind, signal};

use crate::child::{CANNOT_START, RunningProgram, StopSignals, check_installed};
use crate::command_error::{Exit, Result};

/// The signals that are passed on at once. Servers take them as orders to reload, to reopen logs or to list threads.
const PASSED_ON: [Signal; 5] = [
    Signal::HUP,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
    Signal::WINCH,
];

/// A program that gets the signals which are sent to this process.
pub(super) struct Program {
    running: RunningProgram,
    passed_on: Vec<(Signal, Signals)>,
}

impl Program {
    /// Starts the program.
    ///
    /// # Errors
    /// It could not be started. The exit code is a shell's.
    pub(super) fn start(name: &OsStr, arguments: &[OsString]) -> Result<Program> {
        check_installed(name)?;
        let mut passed_on = Vec::new();
        for kind in PASSED_ON.into_iter().filter(|&kind| !is_ignored(kind)) {
            passed_on.push((kind, signal(SignalKind::from_raw(kind.as_raw()))?));
        }
        // Adopt the program's orphans. If a container's first process reaps none, their group would never end.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
        let mut command = Command::new(name);
        command.args(arguments).process_group(0);
        // The terminal would suspend a program of another group that reads from it.
        if io::stdin().is_terminal() {
            command.stdin(Stdio::null());
        }
        let running = RunningProgram::start(command);
        let running = running.map_err(|error| error.exit(Exit::Program(CANNOT_START)))?;
        Ok(Program { running, passed_on })
    }

    /// Waits until the program has ended, and passes signals on to it. It is safe to cancel.
    ///
    /// # Errors
    /// The system cannot tell how it ended.
    pub(super) async fn ended(&mut self) -> Result<ExitStatus> {
        loop {
            tokio::select! {
                status = self.running.ended() => return status,
                signal = next(&mut self.passed_on) => self.running.send(signal),
            }
        }
    }

    /// Sends `signal` and every later one of `signals`, until the program has ended. Then it stops the rest of its
    /// group, and waits for that or for another signal. The time limit is that of whatever supervises `register`.
    ///
    /// # Errors
    /// The system cannot tell how it ended.
    pub(super) async fn stop(
        &mut self,
        mut signal: Signal,
        signals: &mut StopSignals,
    ) -> Result<ExitStatus> {
        let status = loop {
            // A terminal would send Ctrl-C to the whole group.
            match signal == Signal::INT {
                true => self.running.send_to_group(signal),
                false => self.running.send(signal),
            }
            // A suspended program would not react.
            self.running.send_to_group(Signal::CONT);
            tokio::select! {
                status = self.ended() => break status,
                next = signals.next_signal() => signal = next,
            }
        };
        // A shell script ends without stopping the server that it has started.
        self.running.send_to_group(Signal::TERM);
        tokio::select! {
            () = self.running.group_ended() => {}
            next = signals.next_signal() => self.running.send_to_group(next),
        }
        status
    }
}

async fn next(signals: &mut [(Signal, Signals)]) -> Signal {
    poll_fn(|context| {
        let mut signals = signals.iter_mut();
        let arrived =
            signals.find_map(|(kind, it)| it.poll_recv(context).is_ready().then_some(*kind));
        arrived.map_or(Poll::Pending, Poll::Ready)
    })
    .await
}

/// Whether this process was started with the signal ignored, as by `nohup`. The program must inherit that.
pub(super) fn is_ignored(signal: Signal) -> bool {
    let mut action = MaybeUninit::<libc::sigaction>::zeroed();
    // SAFETY: without a new action, `sigaction` only writes the current one. If it fails, zeros are a valid action.
    let action = unsafe {
        libc::sigaction(signal.as_raw(), std::ptr::null(), action.as_mut_ptr());
        action.assume_init()
    };
    action.sa_sigaction == libc::SIG_IGN
}
