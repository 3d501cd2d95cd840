//! The processes that `/proc` lists. Only Linux has it, and it may hide those of other users.

use std::fmt;
use std::fs;

use rustix::io::Errno;
use rustix::process::{Pid, test_kill_process};

/// A line of `/proc/PID/stat`.
#[derive(Clone)]
pub(super) struct Process {
    pub(super) id: i32,
    name: String,
    /// It has exited, and stays in its group until it is reaped.
    pub(super) is_zombie: bool,
    pub(super) parent: i32,
    pub(super) group: i32,
    pub(super) session: i32,
    pub(super) started_ticks: u64,
}

impl Process {
    /// All processes that are in a group with an id above 1.
    pub(super) fn all() -> impl Iterator<Item = Process> {
        let entries = fs::read_dir("/proc").ok().filter(|_| is_own_namespace());
        let entries = entries.into_iter().flatten();
        entries.filter_map(|entry| Process::read(entry.ok()?.file_name().to_str()?.parse().ok()?))
    }

    pub(super) fn of(pid: Pid) -> Option<Process> {
        is_own_namespace().then(|| Process::read(pid.as_raw_pid()))?
    }

    /// Whether [`Process::all`] includes the processes of other users.
    pub(super) fn are_all_listed() -> bool {
        is_own_namespace() && fs::read("/proc/1/stat").is_ok()
    }

    /// Whether it has changed its user, as under `sudo`, so that this process may not signal it.
    pub(super) fn refuses_signals(&self) -> bool {
        Pid::from_raw(self.id).is_some_and(|pid| test_kill_process(pid) == Err(Errno::PERM))
    }

    fn read(id: i32) -> Option<Process> {
        let stat = fs::read(format!("/proc/{id}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        // The name of the executable is in parentheses, and may contain any character.
        let (name, fields) = stat.split_once('(')?.1.rsplit_once(") ")?;
        let fields: Vec<&str> = fields.split(' ').collect();
        let threads = *fields.get(17)?;
        Some(Process {
            id,
            name: name.to_owned(),
            // The state is that of the first thread, which may exit before the others.
            is_zombie: fields[0] == "Z" && ["0", "1"].contains(&threads),
            parent: fields[1].parse().ok()?,
            // The group 1 would mean all processes.
            group: fields[2].parse().ok().filter(|group| *group > 1)?,
            session: fields[3].parse().ok()?,
            started_ticks: fields.get(19)?.parse().ok()?,
        })
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name.escape_debug(), self.id)
    }
}

/// After `unshare --pid` without `--mount-proc`, the ids in `/proc` are those of another namespace.
fn is_own_namespace() -> bool {
    let own = std::process::id().to_string();
    fs::read_link("/proc/self").is_ok_and(|listed| listed.as_os_str() == own.as_str())
}
