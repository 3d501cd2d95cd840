//! The state of a run as an observer outside all members sees it: which members run, what they had
//! on disk when they ended, and which rules were violated. Members and clients report events here,
//! and `rules.rs` checks each of them.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::PathBuf;
use std::sync::Arc;

use keystead_raft::simulation::{Durable, Inspector};
use keystead_raft::{Consensus, MemberChange};
use keystead_state::Reader;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::coverage::Coverage;
use crate::disk::Disk;
use crate::leases::{Leases, SimulatedClock};
use crate::plan::{PORTS, Plan};
use crate::rules::History;

/// Shared by the hosts and the loop that steps them. All run on one thread, so never hold the lock
/// while calling code that may take it.
pub type World = Arc<Mutex<Facts>>;

pub struct Facts {
    pub plan: Plan,
    pub now_ms: u64,
    pub hosts: Vec<Host>,
    pub coverage: Coverage,
    /// Clients must stop: the faults are over and the cluster recovers.
    pub load_stopped: bool,
    /// In the order of detection.
    pub violations: Vec<String>,
    /// The highest revision that was acknowledged to any client.
    pub acked_revision: i64,
    /// The number of writes so far. Each write has its number as value, which makes values unique.
    pub numbers: u64,
    pub history: History,
    pub leases: Leases,
    trace: DefaultHasher,
    verbose: bool,
}

/// A host and its member.
pub struct Host {
    pub disk: Disk,
    pub dir: PathBuf,
    pub running: Option<Running>,
    /// The vote and entries that the member reported as durable before its last end.
    pub durable: Durable,
    /// The number of starts so far.
    pub starts: u64,
    /// When the member starts again, if it does.
    pub restart_at: Option<u64>,
    /// The host runs without its member, and so refuses connections.
    pub is_idle: bool,
    /// The member was removed from the cluster and does not return.
    pub removed: bool,
    /// The member was started on an older copy of its data, and has yet to stop because of that.
    pub has_older_copy: bool,
    pub commands: Arc<CommandQueue>,
    /// Each member must write once after the faults have ended.
    pub final_write_sent: bool,
    pub final_write_done: bool,
    /// The commands `Read` that have succeeded.
    pub reads_done: u64,
    /// When a clean stop began.
    pub stopping: Option<u64>,
    pub stopped: bool,
    /// The last log index that the member applied since its start.
    pub applied: Option<u64>,
    pub term: u64,
    pub committed: u64,
    pub clock: SimulatedClock,
    /// The cluster has just changed the member's address to this port.
    pub new_port: Option<u16>,
    /// The only port at which the member listens, and until when. Otherwise it listens at all
    /// ports.
    pub only_port: Option<(u16, u64)>,
    /// The leader has reached the member at `only_port`.
    pub reached_at_only_port: bool,
}

/// A running process.
pub struct Running {
    pub inspector: Inspector,
    /// `None` until the start is complete.
    pub member: Option<(Consensus, Reader)>,
}

/// A request to the member on a host.
#[derive(Clone, Debug)]
pub enum Command {
    MoveLeader(u64),
    ChangeMembers(MemberChange),
    /// Repeat a write and a linearizable read until both get a response.
    Write,
    /// Write a value of this size once, whether it gets a response or not.
    Put(usize),
    /// Write a small value once, and stop waiting for the response after so many milliseconds.
    PutAndLeave(u64),
    /// Grant the lease with this id, and renew it once. Completes like `Write` if both succeed.
    RenewLease(i64),
    /// Append this many bytes to the log without growing the store. Completes like `Write`.
    FillLog(u64),
    /// Grant the lease with this id, and renew it as often as possible until it has ended.
    HoldLease(i64),
    /// Grant the lease with this id, and never renew it.
    AbandonLease(i64),
    /// Make one linearizable read.
    Read,
    /// Stop cleanly, as after SIGTERM.
    Stop,
    Defragment,
}

/// Pending commands, and the signal that wakes the task which runs them.
#[derive(Default)]
pub struct CommandQueue {
    pub pending: Mutex<VecDeque<Command>>,
    pub added: Notify,
}

impl Host {
    /// A host on which nothing has run yet.
    pub fn new(disk: Disk, dir: PathBuf, clock: SimulatedClock) -> Self {
        Self {
            disk,
            dir,
            running: None,
            durable: Durable::default(),
            starts: 0,
            restart_at: None,
            is_idle: false,
            removed: false,
            has_older_copy: false,
            commands: Arc::default(),
            final_write_sent: false,
            final_write_done: false,
            reads_done: 0,
            stopping: None,
            stopped: false,
            applied: None,
            term: 0,
            committed: 0,
            clock,
            new_port: None,
            only_port: None,
            reached_at_only_port: false,
        }
    }
}

impl Facts {
    /// The state at the start of a run.
    pub fn new(plan: Plan, hosts: Vec<Host>, verbose: bool) -> World {
        Arc::new(Mutex::new(Self {
            plan,
            now_ms: 0,
            hosts,
            coverage: Coverage::default(),
            load_stopped: false,
            violations: Vec::new(),
            acked_revision: 0,
            numbers: 0,
            history: History::default(),
            leases: Leases::default(),
            trace: DefaultHasher::new(),
            verbose,
        }))
    }

    /// Records an event in the trace, by which two runs can be compared.
    pub fn note(&mut self, what: impl FnOnce() -> String) {
        let what = what();
        (self.now_ms, &what).hash(&mut self.trace);
        if self.verbose {
            eprintln!("{:>7} ms  {what}", self.now_ms);
        }
    }

    /// The hash of all events. Identical runs have the same.
    pub fn trace(&self) -> u64 {
        self.trace.finish()
    }

    /// Records a violated rule, which ends the run.
    pub fn violated(&mut self, what: String) {
        self.note(|| format!("VIOLATION: {what}"));
        self.violations.push(what);
    }

    /// The hosts whose members have started.
    pub fn up(&self) -> Vec<usize> {
        let hosts = 0..self.hosts.len();
        hosts.filter(|at| self.member(*at).is_some()).collect()
    }

    /// The member on a host, if it has started.
    pub fn member(&self, at: usize) -> Option<&(Consensus, Reader)> {
        self.hosts[at].running.as_ref()?.member.as_ref()
    }

    /// The host of the member that believes it leads, in the highest term. Only code on the host
    /// could confirm this with a quorum, because there is no simulated time outside hosts.
    pub fn leader(&self) -> Option<usize> {
        let leading = self.up().into_iter().filter_map(|at| {
            let status = self.member(at)?.0.status();
            status.is_leader.then_some((status.term, at))
        });
        leading.max().map(|(_, at)| at)
    }

    /// The hosts of the members in the leader's applied membership. Empty without a leader.
    pub fn members(&self) -> Vec<usize> {
        let leader = self.leader().and_then(|at| self.member(at));
        let members = leader.map_or(Vec::new(), |(_, reader)| reader.members());
        let hosts = members.iter().map(|member| Plan::at(member.id));
        hosts.filter(|at| *at < self.hosts.len()).collect()
    }

    /// The hosts of the voters among these members.
    pub fn voters(&self) -> Vec<usize> {
        let leader = self.leader().and_then(|at| self.member(at));
        let members = leader.map_or(Vec::new(), |(_, reader)| reader.members());
        let voters = members.iter().filter(|member| !member.is_learner);
        voters.map(|member| Plan::at(member.id)).collect()
    }

    /// Queues a command for the member on a host.
    pub fn send(&mut self, at: usize, command: Command) {
        self.note(|| format!("m{at} receives the command {command:?}"));
        let commands = &self.hosts[at].commands;
        commands.pending.lock().push_back(command);
        commands.added.notify_one();
    }

    /// Records a completed membership change.
    pub fn members_changed(&mut self, change: &MemberChange) {
        let coverage = &mut self.coverage;
        coverage.members_changed += 1;
        match change {
            MemberChange::Add(member) => coverage.learners_added += u64::from(member.is_learner),
            MemberChange::Promote(_) => coverage.learners_promoted += 1,
            MemberChange::Remove(_) => coverage.members_removed += 1,
            MemberChange::Update { id, peer_urls } => {
                coverage.members_updated += 1;
                let at = Plan::at(*id);
                let mut ports = PORTS.into_iter();
                self.hosts[at].new_port =
                    ports.find(|port| peer_urls.contains(&Plan::url(at, *port)));
            }
        }
    }

    /// Records that a member's process begins.
    pub fn starting(&mut self, at: usize, inspector: Inspector) {
        let host = &mut self.hosts[at];
        host.starts += 1;
        (host.final_write_sent, host.final_write_done) = (false, false);
        (host.applied, host.term, host.committed) = (None, 0, 0);
        host.reached_at_only_port = false;
        host.commands.pending.lock().clear();
        host.running = Some(Running {
            inspector,
            member: None,
        });
        let starts = host.starts;
        self.note(|| format!("m{at} starts, start number {starts}"));
    }

    /// Records a completed start. The member must have recovered everything that was durable
    /// before.
    pub fn started(&mut self, at: usize, consensus: Consensus, reader: Reader) {
        let host = &mut self.hosts[at];
        let Some(running) = &mut host.running else {
            return;
        };
        let found = running.inspector.found().unwrap_or_default();
        running.member = Some((consensus, reader));
        let durable = std::mem::take(&mut host.durable);
        self.note(|| format!("m{at} has started with {:?}", found.last()));
        // Within a term a vote changes only to the elected leader, and the crash may have come
        // between that write and its response.
        let is_kept = match (found.vote, durable.vote) {
            (Some((term, chosen)), Some((saved_term, saved))) if term == saved_term => {
                chosen == saved || self.history.leaders.get(&term) == Some(&chosen)
            }
            (found, saved) => found >= saved,
        };
        if !is_kept {
            let (found, saved) = (found.vote, durable.vote);
            self.violated(format!(
                "m{at} saved the vote {saved:?}, but restarted with {found:?}"
            ));
        }
        let lost = durable
            .entries
            .iter()
            .find(|entry| !found.has(entry.term, entry.index));
        if let Some(lost) = lost {
            let last = found.last();
            self.violated(format!(
                "m{at} had {lost:?} on its disk, but restarted with a log up to {last:?}"
            ));
        }
    }

    /// Records the end of a member's process and what it had on disk.
    pub fn ended(&mut self, at: usize) {
        let host = &mut self.hosts[at];
        (host.stopping, host.stopped) = (None, false);
        // An incomplete start reports nothing as durable, so the earlier value stays.
        if let Some(running) = host.running.take()
            && let Some((consensus, _)) = &running.member
        {
            host.durable = running.inspector.durable().unwrap_or_default();
            self.coverage.add_counters(&consensus.counters());
        }
    }
}
