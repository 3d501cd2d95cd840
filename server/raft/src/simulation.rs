//! Runs members in a simulation, for tests/checkers/simulation: on one thread, in simulated time,
//! with turmoil's network and a log on simulated files. Built only with the feature `simulation`,
//! and active only on threads that called [`enter`].
//!
//! Loops that normally have their own thread run as local tasks of the simulated host, and blocking
//! work runs immediately. The store is the real one. It commits within one step of its loop, so a
//! host that is stopped between two steps keeps what was committed.

use std::sync::{Arc, OnceLock};

use keystead_state::Reader;
use keystead_storage::wal::{self, EntryId, Files, Wal};
use openraft::async_runtime::WatchReceiver as _;

use crate::callbacks::Observer;
use crate::config::Config;
use crate::consensus::Consensus;
use crate::log_storage::LogReader;
use crate::member_state::MemberState;
use crate::serving::PeerListener;
use crate::starting::open::StartError;

pub use crate::peers::faulty_connection::{Endpoints, NetworkFaults, WriteOutcome, inject_faults};
pub use keystead_storage::blocking::enter;
pub use keystead_storage::halt::take_halts;

/// The simulated surroundings of a member.
pub struct Environment {
    /// The files of its log.
    pub files: Arc<dyn Files>,
    /// The options of its log.
    pub log: wal::Options,
    /// The ports on which it listens for other members.
    pub ports: Vec<u16>,
    /// Gives the test access to the member's internal state once its data directory is open.
    pub inspector: Inspector,
}

/// Read access to a member's internal state, to check invariants. Clones refer to the same member.
/// The member's log stays open while a clone exists.
#[derive(Clone, Default)]
pub struct Inspector(Arc<OnceLock<OpenMember>>);

struct OpenMember {
    log: LogReader,
    member_state: Arc<MemberState>,
    found: Durable,
}

/// What a member has on disk, as far as it knows.
#[derive(Clone, Debug, Default)]
pub struct Durable {
    /// The vote: its term and the candidate.
    pub vote: Option<(u64, u64)>,
    /// The last purged entry.
    pub purged: Option<EntryId>,
    /// The entries in the log, oldest first.
    pub entries: Vec<EntryId>,
}

impl Durable {
    /// Whether the log contains the entry, or contained it before it was purged.
    pub fn has(&self, term: u64, index: u64) -> bool {
        if self.purged.is_some_and(|purged| index <= purged.index) {
            return true;
        }
        let first = self.entries.first().map_or(0, |first| first.index);
        let at = index.checked_sub(first).map(|at| at as usize);
        at.and_then(|at| self.entries.get(at))
            .is_some_and(|entry| entry.term == term)
    }

    /// The last entry, or the last purged one if the log is empty.
    pub fn last(&self) -> Option<EntryId> {
        self.entries.last().copied().or(self.purged)
    }
}

impl Inspector {
    pub(crate) fn fill(&self, log: LogReader, member_state: Arc<MemberState>) {
        let found = durable(&log);
        let member = OpenMember {
            log,
            member_state,
            found,
        };
        // A second start with the same value is a mistake of the caller; the value then keeps
        // referring to the first start.
        self.0.set(member).ok();
    }

    /// What was on disk when the member started.
    pub fn found(&self) -> Option<Durable> {
        self.0.get().map(|member| member.found.clone())
    }

    /// What is on disk now.
    pub fn durable(&self) -> Option<Durable> {
        self.0.get().map(|member| durable(&member.log))
    }

    /// The vote that is on disk: its term and the candidate.
    pub fn vote(&self) -> Option<(u64, u64)> {
        let vote = self.0.get()?.log.saved_vote()?;
        Some((vote.leader_id.term, vote.leader_id.voted_for))
    }

    /// Whether the entry is on disk, or was before it was purged.
    pub fn has(&self, term: u64, index: u64) -> bool {
        let Some(member) = self.0.get() else {
            return false;
        };
        let wal = member.log.wal();
        let purged = wal.purged().is_some_and(|purged| index <= purged.index);
        let synced = wal.synced_index().is_some_and(|synced| index <= synced);
        purged || (synced && wal.id(index).is_some_and(|id| id.term == term))
    }

    /// The last entry of the log, whether synced or not.
    pub fn last(&self) -> Option<EntryId> {
        self.0.get()?.log.wal().last()
    }

    /// The size of the log on disk.
    pub fn log_bytes(&self) -> u64 {
        self.0.get().map_or(0, |it| it.log.wal().stored_bytes())
    }

    /// The index of the last purged entry.
    pub fn purged_upto(&self) -> Option<u64> {
        Some(self.0.get()?.log.wal().purged()?.index)
    }

    /// The id of the entry at `index`, whether synced or not.
    pub fn id(&self, index: u64) -> Option<EntryId> {
        self.0.get()?.log.wal().id(index)
    }

    /// The term and index of the last applied entry; zeros if there is none.
    pub fn applied(&self) -> (u64, u64) {
        let Some(member) = self.0.get() else {
            return (0, 0);
        };
        let member_state = &member.member_state;
        (
            member_state.applied_term(),
            member_state.applied().saturating_sub(1),
        )
    }
}

fn durable(log: &LogReader) -> Durable {
    let wal: &Wal = log.wal();
    let purged = wal.purged();
    let first = purged.map_or(0, |purged| purged.index + 1);
    let end = wal.synced_index().map_or(0, |synced| synced + 1);
    let vote = log.saved_vote();
    Durable {
        vote: vote.map(|vote| (vote.leader_id.term, vote.leader_id.voted_for)),
        purged,
        entries: (first..end).filter_map(|index| wal.id(index)).collect(),
    }
}

impl Consensus {
    /// Starts the member in the simulated host in which the caller runs. Otherwise like
    /// [`Consensus::start`].
    ///
    /// # Errors
    /// See [`StartError`]. Tasks that are already running end with the host.
    pub async fn simulate(
        config: Config,
        environment: Environment,
        observer: Arc<dyn Observer>,
    ) -> Result<(Self, Reader), StartError> {
        let Environment {
            files,
            log,
            ports,
            inspector,
        } = environment;
        let listeners = ports.into_iter().map(PeerListener::Simulated).collect();
        Self::begin(
            config,
            Some((files, log)),
            listeners,
            observer,
            |log, member_state| inspector.fill(log, member_state),
        )
        .await
    }

    /// Whether the member's core has stopped, for example after a disk failure.
    pub fn has_ended(&self) -> bool {
        let metrics = self.0.raft.metrics();
        metrics.borrow_watched().running_state.is_err() || self.0.wal.failure().is_some()
    }
}
