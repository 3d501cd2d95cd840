//! Shares the terminal with a program in another process group, and suspends this process with it.
//!
//! A job that was started interactively gets the foreground from its start, because a password
//! prompt that catches SIGTTOU fails in the background. Any other command gets it only when the
//! terminal suspends it for using the terminal, so that pagers and scripts that run alongside keep
//! it.

use std::fs::File;
use std::io::{self, IsTerminal};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::os::unix::process::CommandExt;
use std::process::Command;

use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, kill_current_process_group, kill_process};

use super::disposition::{is_ignored, set_action, set_blocked, with_action};

/// The signals with which a terminal stops its foreground group.
pub(super) const TERMINAL_SIGNALS: [Signal; 3] = [Signal::INT, Signal::QUIT, Signal::HUP];

/// The controlling terminal of this process.
pub(super) struct Terminal(File);

impl Terminal {
    /// Call it before the program starts. `None` if this process has no terminal.
    pub(super) fn open() -> Option<Terminal> {
        let mut options = File::options();
        let options = options.read(true).custom_flags(libc::O_NONBLOCK);
        let terminal = options.open("/dev/tty").ok()?;
        // Shells ignore these in a command substitution. A program that inherited that would fail
        // to read.
        for signal in [Signal::TTIN, Signal::TTOU] {
            set_action(signal, libc::SIG_DFL);
            set_blocked(signal, false);
        }
        Some(Terminal(terminal))
    }

    /// Whether this process runs in the foreground with the terminal to itself: it is not part of a
    /// pipeline, and no script has started it with `&`, which ignores SIGINT. It must also be able
    /// to take the terminal back.
    pub(super) fn is_interactive(&self) -> bool {
        let is_piped = |output: &dyn AsFd| {
            let output = output.as_fd().try_clone_to_owned().map(File::from);
            let kind = output.and_then(|it| it.metadata()).map(|it| it.file_type());
            kind.is_ok_and(|kind| kind.is_fifo() || kind.is_socket())
        };
        own_group().is_some_and(|group| self.is_foreground(group))
            && io::stdin().is_terminal()
            && !is_piped(&io::stdout())
            && !is_piped(&io::stderr())
            && !is_ignored(Signal::INT)
    }

    /// Makes `command`, which gets a process group of its own, take the foreground before it runs.
    pub(super) fn give_at_start(&self, command: &mut Command) {
        let terminal = self.0.as_raw_fd();
        let take_foreground = move || {
            set_action(Signal::TTOU, libc::SIG_IGN);
            // SAFETY: the call takes no pointer, and the descriptor stays open until the command
            // has started.
            unsafe { libc::tcsetpgrp(terminal, getpid().as_raw_pid()) };
            set_action(Signal::TTOU, libc::SIG_DFL);
            Ok(())
        };
        // SAFETY: between fork and exec, `take_foreground` only makes system calls that are
        // async-signal-safe.
        unsafe { command.pre_exec(take_foreground) };
    }

    /// Takes the foreground back from a command that could not be started.
    pub(super) fn take_after_failure(&self) {
        allow_background_output();
        self.take();
    }

    /// Whether `group` is the foreground group.
    pub(super) fn is_foreground(&self, group: Pid) -> bool {
        self.foreground() == Some(group.as_raw_pid())
    }

    /// Whether this process is in the foreground.
    pub(super) fn is_own_foreground(&self) -> bool {
        if let Some(group) = own_group() {
            return self.is_foreground(group);
        }
        // All groups of an outer namespace have the id 0, but only in the background does an empty
        // read fail.
        let read = || rustix::io::read(&self.0, &mut [0; 0]);
        self.foreground() == Some(0)
            && with_action(Signal::TTIN, libc::SIG_IGN, read) != Err(Errno::IO)
    }

    /// Gives the foreground to `group`. Returns false while this process is itself in the
    /// background.
    pub(super) fn give_to(&self, group: Pid) -> bool {
        if self.is_own_foreground() {
            self.set_foreground(group);
        }
        // After a hangup the program must continue, to get the error.
        self.is_foreground(group) || self.foreground().is_none()
    }

    /// Takes the foreground back if `group` has it.
    pub(super) fn take_from(&self, group: Pid) {
        if self.is_foreground(group) {
            self.take();
            // The terminal has suspended the commands of this pipeline that used it meanwhile.
            let _ = kill_current_process_group(Signal::CONT);
        }
    }

    fn take(&self) {
        if let Some(group) = own_group() {
            self.set_foreground(group);
        }
    }

    fn foreground(&self) -> Option<libc::pid_t> {
        // SAFETY: the call takes no pointer, and the descriptor is open.
        let group = unsafe { libc::tcgetpgrp(self.0.as_raw_fd()) };
        (group >= 0).then_some(group)
    }

    fn set_foreground(&self, group: Pid) {
        // SAFETY: as in `foreground`. If it fails, the group or the terminal is gone.
        unsafe { libc::tcsetpgrp(self.0.as_raw_fd(), group.as_raw_pid()) };
    }
}

/// The process group of this process. `None` if it belongs to an outer PID namespace, where it has
/// no id that this process could use.
pub(super) fn own_group() -> Option<Pid> {
    // SAFETY: the call takes no pointer. rustix's function does not allow for the result 0.
    Pid::from_raw(unsafe { libc::getpgrp() })
}

/// Makes `command` ignore SIGTSTP. If that suspended it on its way to another process group, nothing
/// would continue it, and its start would never end.
pub(super) fn ignore_ctrl_z(command: &mut Command) {
    let ignore = || {
        set_action(Signal::TSTP, libc::SIG_IGN);
        Ok(())
    };
    // SAFETY: between fork and exec, `ignore` only makes a call that is async-signal-safe.
    unsafe { command.pre_exec(ignore) };
}

/// Lets this process write to the terminal and take it back from the background. Call it after the
/// program has started, which must not inherit this.
pub(super) fn allow_background_output() {
    set_action(Signal::TTOU, libc::SIG_IGN);
}

/// Suspends this process as Ctrl-Z does, with its process group if `whole_job`. Returns when it is
/// continued, or at once if there is no shell that could continue it.
pub(super) fn suspend(whole_job: bool) {
    let _ = with_action(Signal::TSTP, libc::SIG_DFL, || match whole_job {
        true => kill_current_process_group(Signal::TSTP),
        false => kill_process(getpid(), Signal::TSTP),
    });
}

/// Sends `signal` to the other processes of this group, such as the script that runs this command.
pub(super) fn signal_callers(signal: Signal) {
    let _ = with_action(signal, libc::SIG_IGN, || kill_current_process_group(signal));
}

/// Lets the [`TERMINAL_SIGNALS`] kill this process only if the terminal sent them.
pub(super) fn ignore_signals_from_processes() {
    for signal in TERMINAL_SIGNALS.into_iter().filter(|&it| !is_ignored(it)) {
        // SAFETY: zeros are a valid action, and the handler has the signature that `SA_SIGINFO`
        // requires.
        unsafe {
            let mut action = MaybeUninit::<libc::sigaction>::zeroed().assume_init();
            action.sa_sigaction = die_if_from_terminal as *const () as libc::sighandler_t;
            action.sa_flags = libc::SA_SIGINFO;
            libc::sigaction(signal.as_raw(), &action, std::ptr::null_mut());
        }
    }
}

extern "C" fn die_if_from_terminal(
    signal: libc::c_int,
    info: *mut libc::siginfo_t,
    _context: *mut libc::c_void,
) {
    // SAFETY: the kernel passes a valid `info`, and both calls are async-signal-safe.
    unsafe {
        if is_terminal((*info).si_pid()) {
            libc::signal(signal, libc::SIG_DFL);
            libc::raise(signal);
        }
    }
}

/// Whether a signal's sender stands for the terminal. Linux reports 0. macOS reports the process
/// that wrote the keystroke, such as the terminal emulator or sshd, which is outside the session.
fn is_terminal(sender: libc::pid_t) -> bool {
    // SAFETY: it is a plain system call without a pointer. It returns -1 for a process that has
    // exited.
    let session = |pid| unsafe { libc::getsid(pid) };
    sender == 0 || (cfg!(target_os = "macos") && ![-1, session(0)].contains(&session(sender)))
}
