//! The process groups of a command: its own, and those that its descendants create without leaving
//! the session, as coreutils' `timeout` and shells with job control do. A daemon, which starts a
//! session of its own, does not count. Further groups are found through `/proc`, so only on Linux.

use std::fs;

use rustix::process::{Pid, Signal, getpgrp, getpid, kill_process_group, test_kill_process_group};

/// The groups that were found so far.
pub(super) struct Groups {
    own: Pid,
    further: Vec<Pid>,
    /// The command's first process, when it started. `None` if further groups are not tracked.
    first: Option<Process>,
    /// A child of this process that does not belong to the command.
    helper: Option<Pid>,
}

/// A line of `/proc/PID/stat`.
#[derive(Clone, Copy)]
struct Process {
    id: i32,
    parent: i32,
    group: i32,
    session: i32,
    started_ticks: u64,
}

impl Groups {
    /// Only the group of `leader`.
    pub(super) fn only(leader: Pid) -> Groups {
        Groups {
            own: leader,
            further: Vec::new(),
            first: None,
            helper: None,
        }
    }

    /// The group of `leader` and those of its descendants, including the orphans that this process
    /// adopts. `helper` is another child of this process.
    pub(super) fn with_descendants(leader: Pid, helper: Option<Pid>) -> Groups {
        Groups {
            first: Process::read(&leader.as_raw_pid().to_string()),
            helper,
            ..Groups::only(leader)
        }
    }

    /// Sends `signal` to all groups. A group keeps its id while it has a member.
    pub(super) fn signal(&mut self, signal: Signal) {
        self.signal_further(signal);
        // This fails if the group is empty.
        let _ = kill_process_group(self.own, signal);
    }

    /// Sends `signal` to all groups but the command's own.
    pub(super) fn signal_further(&mut self, signal: Signal) {
        self.find();
        for group in &self.further {
            let _ = kill_process_group(*group, signal);
        }
    }

    /// Whether no group has a process that this one may signal.
    pub(super) fn have_ended(&mut self) -> bool {
        let is_empty = |group| test_kill_process_group(group).is_err();
        self.all().all(is_empty) && {
            self.find();
            self.all().all(is_empty)
        }
    }

    fn all(&self) -> impl Iterator<Item = Pid> {
        [self.own].into_iter().chain(self.further.iter().copied())
    }

    fn find(&mut self) {
        let (Some(first), Ok(entries)) = (self.first, fs::read_dir("/proc")) else {
            return;
        };
        let mut others: Vec<Process> = entries
            .filter_map(|entry| Process::read(entry.ok()?.file_name().to_str()?))
            .filter(|it| it.session == first.session && it.started_ticks >= first.started_ticks)
            .filter(|it| it.group != getpgrp().as_raw_pid() && Pid::from_raw(it.id) != self.helper)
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

impl Process {
    /// `None` if `name` is not the id of a process.
    fn read(name: &str) -> Option<Process> {
        let id = name.parse().ok()?;
        Process::parse(
            id,
            &String::from_utf8_lossy(&fs::read(format!("/proc/{id}/stat")).ok()?),
        )
    }

    fn parse(id: i32, stat: &str) -> Option<Process> {
        // The name of the executable comes first, in parentheses, and may contain any character.
        let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
        Some(Process {
            id,
            parent: fields.get(1)?.parse().ok()?,
            // The group 1 would mean all processes.
            group: fields.get(2)?.parse().ok().filter(|group| *group > 1)?,
            session: fields.get(3)?.parse().ok()?,
            started_ticks: fields.get(19)?.parse().ok()?,
        })
    }
}
