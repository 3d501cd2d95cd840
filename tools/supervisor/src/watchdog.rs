//! Stops a program's process group if its command is killed. The watchdog is a second process of
//! this binary. It reads a pipe that only the command keeps open, so the end of the pipe is the end
//! of the command. The pipe carries the id of the group, and a further byte once the group's time
//! to stop has begun.
//!
//! Without arguments, the same binary is a [`Sentinel`].

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Rlimit, Signal, getpid, kill_process, setpgid, setrlimit};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use super::groups::Groups;
use super::job_control;
use super::process::Process;

/// The name under which this binary is a watchdog. `pkill -f keystead` must not match it.
pub const WATCHDOG_NAME: &str = "program-watchdog";

/// How often to look whether a process group has ended. No signal reports that.
pub(super) const GROUP_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How long a dismissed sentinel may take to exit. It needs only to be scheduled, and the
/// supervisor blocks meanwhile.
const SENTINEL_EXIT_LIMIT: Duration = Duration::from_millis(500);

/// A running watchdog. Dropping it without [`Watchdog::dismiss`] makes it stop the group.
pub(super) struct Watchdog(Child);

impl Watchdog {
    /// Starts a watchdog that gives the group of `program` SIGTERM, and SIGKILL after `grace`. Drop
    /// `program` once it has started, because it keeps the pipe open.
    ///
    /// # Errors
    /// This binary could not be found or started.
    pub(super) fn start(program: &mut Command, grace: Duration) -> io::Result<Watchdog> {
        let child = own_binary()?
            .arg(grace.as_millis().to_string())
            // A SIGKILL for the command's group must not reach it.
            .process_group(0)
            .spawn()?;
        // The program reports its group itself, so that it never runs unwatched.
        report_group(program, &child)?;
        Ok(Watchdog(child))
    }

    pub(super) fn pid(&self) -> Pid {
        Pid::from_child(&self.0)
    }

    /// Tells it that the group's time to stop has begun, so that it grants no more.
    pub(super) fn cancel_grace(&mut self) {
        if let Some(pipe) = &mut self.0.stdin {
            // This fails only if the watchdog was killed.
            let _ = pipe.write_all(b"!");
        }
    }

    /// Ends it without any effect on the group.
    pub(super) fn dismiss(mut self) {
        if self.0.kill().is_ok() {
            let _ = self.0.wait();
        }
    }
}

/// An idle process in a group that has the terminal. Ctrl-C reaches only that group, and kills the
/// sentinel, which is how the supervisor learns of it whatever the command does with the signal. It
/// survives a SIGINT, SIGQUIT or SIGHUP that a process sends to the group, as `timeout` does.
pub(super) struct Sentinel(Child);

impl Sentinel {
    /// Starts a sentinel that joins the group of `program` before that runs, so that it misses no
    /// Ctrl-C. Drop `program` once it has started, because it keeps the pipe open.
    ///
    /// # Errors
    /// This binary could not be found or started.
    pub(super) fn start(program: &mut Command) -> io::Result<Sentinel> {
        let mut command = own_binary()?;
        // Until it joins, no signal for the command's group must suspend it.
        let mut child = command.stdout(Stdio::piped()).process_group(0).spawn()?;
        report_group(program, &child)?;
        let output = child.stdout.take().expect("the output is piped");
        let wait_until_joined = move || {
            rustix::io::retry_on_intr(|| rustix::io::read(&output, &mut [0]))?;
            Ok(())
        };
        // SAFETY: between fork and exec, `wait_until_joined` only reads into the stack.
        unsafe { program.pre_exec(wait_until_joined) };
        Ok(Sentinel(child))
    }

    pub(super) fn pid(&self) -> Pid {
        Pid::from_child(&self.0)
    }

    /// Stops it, and returns the signal that killed it, if any.
    pub(super) fn dismiss(mut self) -> Option<i32> {
        // SIGKILL would overtake a Ctrl-C that the sentinel has not handled yet. The end of its
        // input does not.
        drop(self.0.stdin.take());
        let _ = kill_process(self.pid(), Signal::CONT);
        let began = Instant::now();
        while began.elapsed() < SENTINEL_EXIT_LIMIT {
            if let Some(status) = self.0.try_wait().ok()? {
                return status.signal();
            }
            sleep(Duration::from_millis(1));
        }
        self.0.kill().ok()?;
        self.0.wait().ok()?.signal()
    }
}

/// Makes `program` write the id of its group to the input of `reader`, before it runs.
fn report_group(program: &mut Command, reader: &Child) -> io::Result<()> {
    let pipe = reader.stdin.as_ref().expect("the input is piped");
    let pipe = pipe.as_fd().try_clone_to_owned()?;
    let report = move || {
        rustix::io::write(&pipe, &getpid().as_raw_pid().to_ne_bytes())?;
        Ok(())
    };
    // SAFETY: between fork and exec, `report` makes two system calls. It allocates nothing and
    // takes no lock.
    unsafe { program.pre_exec(report) };
    Ok(())
}

/// This binary under the watchdog's name, with a pipe as its input.
fn own_binary() -> io::Result<Command> {
    // Linux's link still works if an upgrade has replaced the file while the command waited for its
    // lock.
    let mut command = Command::new(match cfg!(target_os = "linux") {
        true => PathBuf::from("/proc/self/exe"),
        false => std::env::current_exe()?,
    });
    command.arg0(WATCHDOG_NAME).stdin(Stdio::piped());
    command.stdout(Stdio::null()).stderr(Stdio::null());
    job_control::ignore_ctrl_z(&mut command);
    Ok(command)
}

/// Runs the watchdog with the arguments that follow its name.
pub fn run_watchdog(args: &[OsString]) -> ExitCode {
    if args.is_empty() {
        return run_sentinel();
    }
    let Some(grace) = parse_grace(args) else {
        return ExitCode::FAILURE;
    };
    // systemd sends its signal to all processes of a service, and the command may still be killed
    // afterwards.
    for signal in [SIGHUP, SIGINT, SIGTERM] {
        let _ = signal_hook::flag::register(signal, Arc::default());
    }
    let Some(group) = read_group() else {
        return ExitCode::FAILURE;
    };
    let mut groups = Groups::with_descendants(group, None);
    let cancellations = io::stdin().read_to_end(&mut Vec::new());
    if matches!(cancellations, Ok(0)) {
        let began = Instant::now();
        let _readers = [libc::STDOUT_FILENO, libc::STDERR_FILENO].map(|fd| keep_open(group, fd));
        groups.signal(Signal::TERM);
        groups.signal(Signal::CONT);
        while began.elapsed() < grace && !groups.have_ended() {
            sleep(GROUP_POLL_INTERVAL);
        }
    }
    groups.signal(Signal::KILL);
    ExitCode::SUCCESS
}

fn run_sentinel() -> ExitCode {
    // SIGQUIT must leave no core file.
    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    let _ = setrlimit(Resource::Core, none);
    job_control::ignore_signals_from_processes();
    let Some(group) = read_group() else {
        return ExitCode::FAILURE;
    };
    if setpgid(None, Some(group)).is_err() || rustix::io::write(io::stdout(), b"!").is_err() {
        return ExitCode::FAILURE;
    }
    let _ = io::stdin().read_to_end(&mut Vec::new());
    ExitCode::SUCCESS
}

/// Opens the reading end of an output of the program, if that is a pipe and the system has `/proc`.
/// Its reader may have died with the command, and SIGPIPE would then end the program at its first
/// message, before it has cleaned up.
fn keep_open(program: Pid, fd: i32) -> Option<File> {
    let path = PathBuf::from(format!("/proc/{}/fd/{fd}", Process::of(program)?.id));
    path.metadata().ok().filter(|it| it.file_type().is_fifo())?;
    let mut options = File::options();
    options
        .read(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(path)
        .ok()
}

fn parse_grace(args: &[OsString]) -> Option<Duration> {
    let millis = args.first()?.to_str()?.parse().ok()?;
    Some(Duration::from_millis(millis))
}

/// `None` if the command has ended before its program began.
fn read_group() -> Option<Pid> {
    let mut id = [0; 4];
    io::stdin().read_exact(&mut id).ok()?;
    // The group 1 would mean all processes.
    let id = Some(i32::from_ne_bytes(id)).filter(|&id| id > 1)?;
    Pid::from_raw(id)
}
