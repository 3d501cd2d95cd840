//! A member's status and counters, for the Status call and for metrics.

use keystead_storage::wal;

/// The state of a member in its Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Status {
    /// The id of the leader, or zero if none is known.
    pub leader: u64,
    /// The member's current term.
    pub term: u64,
    /// The index of the last entry in its log.
    pub last_log_index: u64,
    /// The index up to which the log is known to be committed.
    pub committed_index: u64,
    /// The index of the last applied entry.
    pub applied_index: u64,
    /// Whether the member is the leader.
    pub is_leader: bool,
    /// Whether the member is a learner.
    pub is_learner: bool,
}

/// The length and the limit of a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueDepth {
    /// The queue's name.
    pub name: &'static str,
    /// The unit of `depth` and `limit`.
    pub unit: Unit,
    /// The current length.
    pub depth: u64,
    /// Above this length, callers must wait.
    pub limit: u64,
}

/// The unit of a queue's length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// Entries.
    Entries,
    /// Bytes.
    Bytes,
}

/// Counters of a member's log and store since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Syncs, segments and purges of the log.
    pub log: wal::Counters,
    /// Flushes, checkpoints and compactions of the store.
    pub store: keystead_mvcc::Counters,
}
