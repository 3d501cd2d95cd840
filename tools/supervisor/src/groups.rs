//! The process groups of a command: its own, and those that its descendants create without leaving
//! the session, as coreutils' `timeout` and shells with job control do. A daemon, which starts a
//! session of its own, does not count. Further groups are found through `/proc`, so only on Linux.

use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, kill_process_group, test_kill_process_group};

use super::job_control::own_group;
use super::process::Process;

/// How often to look whether only zombies are left. That reads all of `/proc`.
const ZOMBIE_SCAN_INTERVAL: Duration = Duration::from_millis(250);

/// The groups that were found so far.
pub(super) struct Groups {
    own: Pid,
    further: Vec<Pid>,
    /// The command's first process, when it started. `None` if further groups are not tracked.
    first: Option<Process>,
    /// A child of this process that does not belong to the command.
    helper: Option<Pid>,
    /// When to look for zombies next.
    next_scan: Instant,
    /// The members at the last scan, if all of them were zombies.
    zombies: Vec<i32>,
}

impl Groups {
    /// Only the group of `leader`.
    pub(super) fn only(leader: Pid) -> Groups {
        Groups {
            own: leader,
            further: Vec::new(),
            first: None,
            helper: None,
            next_scan: Instant::now(),
            zombies: Vec::new(),
        }
    }

    /// The group of `leader` and those of its descendants, including the orphans that this process
    /// adopts. `helper` is another child of this process.
    pub(super) fn with_descendants(leader: Pid, helper: Option<Pid>) -> Groups {
        Groups {
            first: Process::of(leader),
            helper,
            ..Groups::only(leader)
        }
    }

    /// Sends `signal` to all groups. A group keeps its id while it has a member.
    pub(super) fn signal(&mut self, signal: Signal) {
        self.signal_further(signal);
        // This fails if the group is empty, or has only processes of other users.
        let _ = kill_process_group(self.own, signal);
    }

    /// Sends `signal` to all groups but the command's own.
    pub(super) fn signal_further(&mut self, signal: Signal) {
        self.find();
        for group in &self.further {
            let _ = kill_process_group(*group, signal);
        }
    }

    /// Whether no process of the groups runs. One that this process may not signal counts too.
    pub(super) fn have_ended(&mut self) -> bool {
        let are_empty = self.all().all(is_empty) && {
            self.find();
            self.all().all(is_empty)
        };
        are_empty || self.have_only_zombies()
    }

    /// A zombie stays in its group until its parent reaps it, which a daemon may never do. Two scans
    /// must agree, because a single one can miss the child of a process that exits meanwhile.
    fn have_only_zombies(&mut self) -> bool {
        let now = Instant::now();
        if now < self.next_scan || !Process::are_all_listed() {
            return false;
        }
        self.next_scan = now + ZOMBIE_SCAN_INTERVAL;

        self.find();
        let is_member = |it: &Process| self.all().any(|group| group.as_raw_pid() == it.group);
        let members = Process::all().filter(is_member);
        let zombies: Option<Vec<_>> = members.map(|it| it.is_zombie.then_some(it.id)).collect();
        let before = std::mem::replace(&mut self.zombies, zombies.unwrap_or_default());
        !before.is_empty() && before == self.zombies
    }

    /// What still runs after SIGKILL, for a message. Zombies that nothing reaps do not count.
    pub(super) fn survivors(&mut self) -> Vec<String> {
        self.describe(|_| true)
    }

    /// What runs and may not be signalled by this process, for a message.
    pub(super) fn out_of_reach(&mut self) -> Vec<String> {
        self.describe(Process::refuses_signals)
    }

    fn describe(&mut self, is_wanted: fn(&Process) -> bool) -> Vec<String> {
        self.find();
        let processes = Vec::from_iter(Process::all());
        let mut names = Vec::new();
        for group in self.all() {
            let id = group.as_raw_pid();
            let members = Vec::from_iter(processes.iter().filter(|it| it.group == id));
            // `/proc` may be missing, or hide the processes of other users.
            if members.is_empty() && test_kill_process_group(group) == Err(Errno::PERM) {
                names.push(format!("the process group {id}"));
            }
            let wanted = members.iter().filter(|it| !it.is_zombie && is_wanted(it));
            names.extend(wanted.map(ToString::to_string));
        }
        names
    }

    fn all(&self) -> impl Iterator<Item = Pid> {
        [self.own].into_iter().chain(self.further.iter().copied())
    }

    fn find(&mut self) {
        let Some(first) = &self.first else {
            return;
        };
        let callers = own_group();
        let mut others: Vec<Process> = Process::all()
            .filter(|it| it.session == first.session && it.started_ticks >= first.started_ticks)
            .filter(|it| Pid::from_raw(it.group) != callers && Pid::from_raw(it.id) != self.helper)
            .collect();
        let mut groups = Vec::from_iter(self.all().map(Pid::as_raw_pid));
        let mut parents = vec![getpid().as_raw_pid()];
        self.further.clear();
        while let Some(at) = others
            .iter()
            .position(|it| groups.contains(&it.group) || parents.contains(&it.parent))
        {
            let Process { id, group, .. } = others.swap_remove(at);
            parents.push(id);
            groups.push(group);
            let group = Pid::from_raw(group).filter(|it| !self.all().any(|known| known == *it));
            self.further.extend(group);
        }
    }
}

fn is_empty(group: Pid) -> bool {
    test_kill_process_group(group) == Err(Errno::SRCH)
}
