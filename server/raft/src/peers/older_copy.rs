//! Stops a member that runs on an older copy of its data, as after the restore of a virtual
//! machine.
//!
//! Raft is safe only if no member forgets a vote or an entry that it has acknowledged. The member
//! itself cannot see that it has, so the others are its witnesses:
//!
//! - Each member reports what it has on disk when it responds to a ping or a vote request. The
//!   others remember the highest term and position, and repeat them in every handshake.
//! - A heartbeat identifies the last entry that the follower has acknowledged to this leader, also
//!   in the early builds of 0.1.0 that lack those reports.
//!
//! Both refer only to what was synced and is never truncated, so no crash and no late message can
//! wrongly stop a healthy member.

use std::collections::BTreeMap;
use std::sync::Arc;

use keystead_proto::peer::Durable;
use keystead_storage::halt::halt;
use keystead_storage::{Position, position_after};
use parking_lot::Mutex;

use crate::advice::REPLACE_MEMBER;
use crate::log_storage::{self, LogReader};
use crate::member_state::MemberState;
use crate::types::type_config::LogId;

/// Remembers what the other members have on disk, and checks what they remember of this one.
pub(crate) struct OlderCopyCheck {
    me: u64,
    log: LogReader,
    member_state: Arc<MemberState>,
    seen: Mutex<BTreeMap<u64, Durable>>,
}

impl OlderCopyCheck {
    pub(super) fn new(me: u64, log: LogReader, member_state: Arc<MemberState>) -> Self {
        Self {
            me,
            log,
            member_state,
            seen: Mutex::default(),
        }
    }

    /// What this member has on disk, if its store has the log up to `flushed`.
    pub(crate) fn durable(&self, flushed: Position) -> Durable {
        Durable {
            term: self.saved_term(),
            position: flushed,
        }
    }

    /// Remembers what `member` has reported.
    pub(crate) fn note(&self, member: u64, durable: Durable) {
        let mut seen = self.seen.lock();
        let seen = seen.entry(member).or_default();
        seen.term = seen.term.max(durable.term);
        seen.position = seen.position.max(durable.position);
    }

    /// Forgets all but `members`.
    pub(crate) fn retain(&self, members: &[u64]) {
        self.seen.lock().retain(|id, _| members.contains(id));
    }

    /// The most that `member` has reported.
    pub(crate) fn seen(&self, member: u64) -> Option<Durable> {
        self.seen.lock().get(&member).copied()
    }

    /// Ends the process if this member has less than `witness` has `seen`.
    pub(crate) fn check(&self, witness: u64, seen: Option<Durable>) {
        let Some(seen) = seen else { return };
        // An older store loses nothing as long as the log has the rest.
        let synced = log_storage::synced(self.log.wal());
        let (term, position) = (self.saved_term(), synced.max(self.member_state.applied()));
        if term < seen.term || position < seen.position {
            self.stop(&format!(
                "member {witness:x} has seen it with {} log entries in term {}, and it has {position} in term {term}",
                seen.position, seen.term
            ));
        }
    }

    /// Ends the process, because a heartbeat of `leader` names an entry that this member lacks.
    pub(crate) fn lacks_acknowledged(&self, leader: u64, entry: LogId) {
        let entries = position_after(entry.index);
        self.stop(&format!(
            "it has acknowledged {entries} log entries to member {leader:x}, and no longer has them all"
        ));
    }

    fn saved_term(&self) -> u64 {
        self.log.saved_vote().map_or(0, |vote| vote.leader_id.term)
    }

    fn stop(&self, evidence: &str) {
        if failpoint!(AcceptOlderCopy) {
            return;
        }
        let me = self.me;
        halt(&format!(
            "member {me:x} runs on an older copy of its data: {evidence}. Its volume was restored, cloned or emptied, or has \
             lost synced writes, so it may have forgotten a vote. Start it on its current data, or else {REPLACE_MEMBER}"
        ))
    }
}
