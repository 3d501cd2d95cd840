//! Runs a program in a process group of its own, and stands in for it towards the terminal, systemd
//! and container runtimes. The program has ended only when its whole group has, and for a job also
//! the further [`Groups`] that it has created.

use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process, wait};
use tokio::signal::unix::Signal as Signals;
use tokio::time::{Instant, sleep, timeout};

use super::error::Error;
use super::groups::Groups;
use super::job_control::{self, Terminal};
use super::signals::{ProgramSignals, StopSignals, child_signals};
use super::watchdog::{GROUP_POLL_INTERVAL, Sentinel, Watchdog};
use super::{ctrl_c, health_command, inherited};

/// How long the rest of the group may take to end by itself, such as a `tee` of the output, or to
/// leave the group as a daemon. It is also how long a process may outlast a signal before it is
/// reported.
const LINGER: Duration = Duration::from_secs(1);

/// How long the rest of the group has between SIGTERM and SIGKILL.
const LEFTOVER_GRACE: Duration = Duration::from_secs(5);

/// How often to look whether this process is in the foreground again. A shell sends no signal to a
/// job that runs.
const FOREGROUND_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The most processes that one message lists.
const MAX_LISTED: usize = 5;

/// What a program is, which decides who gets a signal.
#[derive(Clone, Copy)]
pub enum Role {
    /// A script or a batch job, whose commands must stop together.
    Job {
        /// The time that they have to do so if this process is killed.
        grace: Duration,
    },
    /// A server, which directs its workers itself.
    Server,
}

impl Role {
    fn is_for_group(self, signal: Signal) -> bool {
        match self {
            Role::Job { .. } => [
                Signal::INT,
                Signal::TERM,
                Signal::HUP,
                Signal::QUIT,
                Signal::WINCH,
            ]
            .contains(&signal),
            Role::Server => signal == Signal::INT,
        }
    }

    fn grace(self) -> Duration {
        match self {
            Role::Job { grace } => grace,
            Role::Server => LEFTOVER_GRACE,
        }
    }
}

/// A running program. Every method is safe to cancel.
pub struct Supervisor {
    /// The program's process, and its group.
    pid: Pid,
    groups: Groups,
    role: Role,
    notify: fn(&str),
    /// `None` until the program has been reaped.
    status: Option<ExitStatus>,
    /// Notified when any child process ends or is suspended.
    children: Signals,
    signals: ProgramSignals,
    terminal: Option<Terminal>,
    watchdog: Option<Watchdog>,
    /// Set while the program has the terminal from its start.
    sentinel: Option<Sentinel>,
    was_asked_to_stop: bool,
    /// The program got a SIGINT from the terminal or through this process.
    got_sigint: bool,
    group_has_sigterm: bool,
    /// When to look for processes that a signal to stop could not reach.
    next_reach_check: Option<Instant>,
    has_reported_unstopped: bool,
    /// SIGTSTP was passed on, and this process follows when the program is suspended.
    is_suspending: bool,
    waits_for_terminal: bool,
}

impl Supervisor {
    /// Starts the program. `notify` gets the messages for the user, and must not block.
    ///
    /// # Errors
    /// It could not be started.
    pub fn start(mut command: Command, role: Role, notify: fn(&str)) -> Result<Supervisor, Error> {
        let terminal = Terminal::open();
        // Listen before the program starts, so that its end is not missed.
        let children = child_signals()?;
        let signals = ProgramSignals::listen()?;
        // Adopt the program's orphans. If a container's first process reaps none, their group would
        // never end.
        #[cfg(target_os = "linux")]
        let _ = rustix::process::set_child_subreaper(Some(rustix::process::getpid()));
        let watchdog = Watchdog::start(&mut command, role.grace()).map_err(Error::Watchdog)?;
        // A server must not get Ctrl-C before it is drained.
        let is_job = matches!(role, Role::Job { .. });
        let foreground = terminal.as_ref().filter(|it| is_job && it.is_interactive());
        let sentinel = foreground.and_then(|_| Sentinel::start(&mut command).ok());
        if let Some(terminal) = foreground {
            terminal.give_at_start(&mut command);
        }
        inherited::pass_on(&mut command);
        let program = command.get_program().into();
        let spawned = command.process_group(0).spawn();
        drop(command);
        let child = match spawned {
            Ok(child) => child,
            Err(error) => {
                watchdog.dismiss();
                if let Some(sentinel) = sentinel {
                    sentinel.dismiss();
                }
                if let Some(terminal) = foreground {
                    terminal.take_after_failure();
                }
                return Err(Error::Spawn(program, error));
            }
        };
        job_control::allow_background_output();
        let pid = Pid::from_child(&child);
        Ok(Supervisor {
            pid,
            groups: match is_job {
                true => Groups::with_descendants(pid, Some(watchdog.pid())),
                false => Groups::only(pid),
            },
            sentinel,
            role,
            notify,
            status: None,
            children,
            signals,
            terminal,
            watchdog: Some(watchdog),
            was_asked_to_stop: false,
            got_sigint: false,
            group_has_sigterm: false,
            next_reach_check: None,
            has_reported_unstopped: false,
            is_suspending: false,
            waits_for_terminal: false,
        })
    }

    /// Waits until the program's own process has ended. Passes on all signals except the
    /// [`StopSignals`].
    ///
    /// # Errors
    /// The system cannot tell how it ended.
    pub async fn ended(&mut self) -> io::Result<ExitStatus> {
        loop {
            let reaped = self.reap();
            if let Some(status) = self.status {
                self.dismiss_sentinel();
                self.follow_ctrl_c_without_sentinel(status);
                return Ok(status);
            }
            reaped?;
            self.check_reach();
            tokio::select! {
                _ = self.children.recv() => {}
                signal = self.signals.next() => self.pass_on(signal),
                () = sleep(FOREGROUND_POLL_INTERVAL), if self.waits_for_terminal => self.give_terminal(),
                () = sleep(LINGER), if self.next_reach_check.is_some() => {}
            }
        }
    }

    /// Waits until the program has ended, and passes all signals on. Then it stops the rest of the
    /// group.
    ///
    /// # Errors
    /// The system cannot tell how it ended.
    pub async fn finish(&mut self, signals: &mut StopSignals) -> io::Result<ExitStatus> {
        let status = loop {
            tokio::select! {
                biased;
                status = self.ended() => break status?,
                signal = signals.next_signal() => self.ask_to_stop(signal),
            }
        };
        self.stop_leftovers(signals).await;
        self.end_supervision();
        Ok(status)
    }

    /// Sends a signal that asks the program to stop.
    pub fn ask_to_stop(&mut self, signal: Signal) {
        self.was_asked_to_stop = true;
        self.got_sigint |= signal == Signal::INT;
        self.dismiss_sentinel();
        self.send(signal);
        self.next_reach_check.get_or_insert(Instant::now() + LINGER);
        // A suspended program would not react.
        self.send_to_group(Signal::CONT);
    }

    /// Whether the program got such a signal.
    pub fn was_asked_to_stop(&self) -> bool {
        self.was_asked_to_stop
    }

    /// Whether the program has died of a SIGINT that was also meant for this process.
    pub(super) fn was_interrupted(&self) -> bool {
        self.got_sigint && self.status.and_then(|it| it.signal()) == Some(libc::SIGINT)
    }

    /// Asks the program to stop within a time that does not begin again if this process is killed.
    pub(super) fn begin_grace(&mut self) {
        self.ask_to_stop(Signal::TERM);
        if let Some(watchdog) = &mut self.watchdog {
            watchdog.cancel_grace();
        }
    }

    /// Kills the group, and waits for those of its processes that SIGKILL does not stop.
    pub(super) async fn kill(&mut self) {
        while timeout(LINGER, self.kill_until_ended()).await.is_err() {
            let survivors = self.groups.survivors();
            if survivors.is_empty() {
                break;
            }
            self.report_unstopped(&survivors, "SIGKILL has had no effect");
        }
        self.end_supervision();
    }

    async fn kill_until_ended(&mut self) {
        // Again and again, because a process may create a group while the others are being killed.
        loop {
            self.send_to_group(Signal::KILL);
            let ended = timeout(GROUP_POLL_INTERVAL * 5, self.group_ended());
            if ended.await.is_ok() {
                return;
            }
        }
    }

    /// A script may end without stopping what it has started, and a server may crash and leave its
    /// workers.
    async fn stop_leftovers(&mut self, signals: &mut StopSignals) {
        let linger = match self.was_asked_to_stop {
            true => Duration::ZERO,
            false => LINGER,
        };
        if timeout(linger, self.group_ended()).await.is_ok() {
            return;
        }
        if !self.group_has_sigterm {
            self.send_to_group(Signal::TERM);
            self.send_to_group(Signal::CONT);
            self.next_reach_check.get_or_insert(Instant::now() + LINGER);
        }
        // The sender of a stop signal has a time limit of its own.
        if self.was_asked_to_stop {
            tokio::select! {
                () = self.group_ended() => return,
                signal = signals.next_signal() => self.send_to_group(signal),
            }
        }
        if timeout(LEFTOVER_GRACE, self.group_ended()).await.is_err() {
            self.kill().await;
        }
    }

    /// Waits until no process of the group runs.
    async fn group_ended(&mut self) {
        loop {
            // An orphan stays in its group until it is reaped. An error means that there is no
            // child.
            let _ = self.reap();
            if self.groups.have_ended() {
                return;
            }
            self.check_reach();
            sleep(GROUP_POLL_INTERVAL).await;
        }
    }

    /// Reports the processes that should stop, but that no signal of this one reaches. It allows
    /// some time, because `sudo` relays signals to its command.
    fn check_reach(&mut self) {
        let now = Instant::now();
        if !self.has_reported_unstopped && self.next_reach_check.is_some_and(|due| due <= now) {
            self.next_reach_check = Some(now + LINGER);
            let processes = self.groups.out_of_reach();
            self.report_unstopped(&processes, "no permission to signal another user's process");
        }
    }

    /// Tells the user once what this command waits for.
    fn report_unstopped(&mut self, processes: &[String], cause: &str) {
        if processes.is_empty() || std::mem::replace(&mut self.has_reported_unstopped, true) {
            return;
        }
        let mut list = processes[..processes.len().min(MAX_LISTED)].join(", ");
        if processes.len() > MAX_LISTED {
            list += &format!(" and {} more", processes.len() - MAX_LISTED);
        }
        (self.notify)(&format!(
            "warning: cannot stop {list}: {cause}; waiting until the program's processes have exited"
        ));
    }

    /// Ends the supervision of a group that has ended.
    fn end_supervision(&mut self) {
        if let Some(watchdog) = self.watchdog.take() {
            watchdog.dismiss();
        }
        self.take_terminal();
    }

    /// Handles every child that has ended or was suspended: the first process of a container
    /// inherits all orphans.
    fn reap(&mut self) -> io::Result<()> {
        while let Some((pid, status)) = wait(WaitOptions::NOHANG | WaitOptions::UNTRACED)? {
            match (pid == self.pid, status.stopped()) {
                (true, true) => self.follow_suspension(status),
                (true, false) => self.record_exit(ExitStatus::from_raw(status.as_raw())),
                // Once a process has been reaped, its id may belong to another one.
                (false, false) => {
                    drop(self.watchdog.take_if(|it| it.pid() == pid));
                    if self.sentinel.take_if(|it| it.pid() == pid).is_some() {
                        self.follow_sentinel(status.terminating_signal());
                    }
                    health_command::record(pid, status);
                }
                (false, true) => {}
            }
        }
        Ok(())
    }

    fn record_exit(&mut self, status: ExitStatus) {
        self.status = Some(status);
        if self.got_sigint && !self.was_interrupted() {
            ctrl_c::mark_handled();
        }
    }

    /// Call it before the group gets a signal that would kill the sentinel.
    fn dismiss_sentinel(&mut self) {
        if let Some(sentinel) = self.sentinel.take() {
            self.follow_sentinel(sentinel.dismiss());
        }
    }

    /// The sentinel was killed by `signal`. If that came from the terminal, the caller of this
    /// command must get it too.
    fn follow_sentinel(&mut self, signal: Option<i32>) {
        // Without a sentinel, only this process can notice the next Ctrl-C.
        self.take_terminal();
        if let Some(signal) = job_control::TERMINAL_SIGNALS
            .into_iter()
            .find(|it| Some(it.as_raw()) == signal)
        {
            self.spread_terminal_signal(signal);
        }
    }

    /// A job that took the terminal only to read it has no sentinel, so its death is the only sign
    /// of a Ctrl-C.
    fn follow_ctrl_c_without_sentinel(&mut self, status: ExitStatus) {
        let terminal = self.terminal.as_ref();
        if matches!(self.role, Role::Job { .. })
            && !self.got_sigint
            && status.signal() == Some(libc::SIGINT)
            && terminal.is_some_and(|it| it.is_foreground(self.pid))
        {
            self.spread_terminal_signal(Signal::INT);
        }
    }

    /// The terminal has sent `signal` only to the program's own group.
    fn spread_terminal_signal(&mut self, signal: Signal) {
        self.was_asked_to_stop = true;
        self.got_sigint |= signal == Signal::INT;
        self.groups.signal_further(signal);
        job_control::signal_callers(signal);
    }

    fn pass_on(&mut self, signal: Signal) {
        if signal == Signal::TSTP {
            self.is_suspending = true;
            self.send_to_group(signal);
            // A program that is suspended already reports no further suspension.
            if self.waits_for_terminal {
                self.suspend(false);
            }
        } else if signal == Signal::TTIN {
            // Another command of this pipeline, such as a pager, reads the terminal.
            self.take_terminal();
        } else {
            if signal == Signal::QUIT || signal == Signal::HUP {
                self.dismiss_sentinel();
            }
            self.send(signal);
        }
    }

    fn follow_suspension(&mut self, status: WaitStatus) {
        let terminal = self.terminal.as_ref();
        let has_terminal = terminal.is_some_and(|terminal| terminal.is_foreground(self.pid));
        if let Some(libc::SIGTTIN | libc::SIGTTOU) = status.stopping_signal() {
            self.give_terminal();
        } else if self.is_suspending || has_terminal {
            // Ctrl-Z has reached only the group that had the terminal.
            self.suspend(has_terminal);
        }
    }

    fn suspend(&mut self, whole_job: bool) {
        self.is_suspending = false;
        // Nothing renews the lease meanwhile, so no process of the group may run.
        self.send_to_group(Signal::STOP);
        self.take_terminal();
        job_control::suspend(whole_job);
        if let (Some(terminal), Some(_)) = (&self.terminal, &self.sentinel) {
            terminal.give_to(self.pid);
        }
        self.send_to_group(Signal::CONT);
    }

    fn give_terminal(&mut self) {
        let Some(terminal) = &self.terminal else {
            return;
        };
        let has_terminal = terminal.give_to(self.pid);
        if has_terminal {
            self.send_to_group(Signal::CONT);
        } else if !self.waits_for_terminal {
            (self.notify)(
                "the program waits for the terminal; bring this command to the foreground",
            );
        }
        self.waits_for_terminal = !has_terminal;
    }

    fn take_terminal(&self) {
        if let Some(terminal) = &self.terminal {
            terminal.take_from(self.pid);
        }
    }

    fn send(&mut self, signal: Signal) {
        if self.role.is_for_group(signal) {
            self.send_to_group(signal);
        } else if self.status.is_none() {
            // This fails if the program has changed its user.
            let _ = kill_process(self.pid, signal);
        }
    }

    fn send_to_group(&mut self, signal: Signal) {
        self.group_has_sigterm |= signal == Signal::TERM;
        self.groups.signal(signal);
    }
}
