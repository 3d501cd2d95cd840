//! This member's health, for the server's readiness, streams and reports.

use std::sync::atomic::Ordering;
use std::time::Duration;

use keystead_proto::etcdserverpb::AlarmMember;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::Consensus;
use crate::disks::{Disk, DiskProblem, hung_after};
use crate::health::assessment::{Health, Withdrawal};
use crate::health::condition::Condition;
use crate::types::member_info::is_quorum;

/// How often a caller that waits for a sync looks for its end.
const SYNC_STEP: Duration = Duration::from_millis(5);

impl Consensus {
    /// Follows this member's health.
    pub fn health(&self) -> watch::Receiver<Health> {
        self.0.member_state.health.subscribe()
    }

    /// This member's condition.
    pub fn condition(&self) -> Condition {
        self.0.member_state.health.borrow().condition
    }

    /// Whether a checksum or the structure of the store proves damage. A mismatch with its manifest
    /// does not.
    pub fn has_proven_damage(&self) -> bool {
        self.0.member_state.faults.borrow().has_proven_damage()
    }

    /// Whether a read of the store has crashed the last process, and no scrub has verified the store
    /// since.
    pub fn is_suspect(&self) -> bool {
        self.0.member_state.faults.borrow().is_suspect
    }

    /// Ends the condition [`Condition::Suspect`], after a scrub has verified the store.
    pub fn clear_suspicion(&self) {
        self.0.member_state.report(|it| it.is_suspect = false);
    }

    /// Why this member leaves its clients to a better quorum, if it does. Reads an atomic if not.
    pub fn withdrawn(&self) -> Option<Condition> {
        let is_withdrawn = self.0.member_state.is_withdrawn.load(Ordering::Relaxed);
        is_withdrawn.then(|| self.condition())
    }

    /// How far this member has [withdrawn](Self::withdrawn).
    pub fn withdrawal(&self) -> Option<Withdrawal> {
        self.0.member_state.health.borrow().withdrawal
    }

    /// Why this member's users and roles may be stale, if it knows that it does not follow the log.
    /// Reads an atomic if not.
    pub fn stale(&self) -> Option<Condition> {
        let is_stale = self.0.member_state.is_stale.load(Ordering::Relaxed);
        is_stale.then(|| self.condition())
    }

    /// The alarms that follow from the members' current conditions, and are not stored.
    pub fn derived_alarms(&self) -> Vec<AlarmMember> {
        self.0.member_state.health.borrow().alarms.clone()
    }

    /// Gives this member the condition [`Condition::Stopping`], so that no leader hands over to it.
    pub fn announce_stop(&self) {
        self.0.member_state.report(|it| it.is_stopping = true);
    }

    /// Whether the other members that this one reaches can serve without it.
    pub fn has_other_quorum(&self) -> bool {
        let table = self.0.member_state.table.lock();
        let others = table.able(|id, _| id != self.0.identity.member_id);
        is_quorum(table.voters(), &others)
    }

    /// Checks that this member can sync a write. An idle log is synced for this, at most twice a
    /// second.
    ///
    /// # Errors
    /// A disk is slow or hung. It may take seconds to find that out.
    pub async fn check_disks(&self) -> Result<(), DiskProblem> {
        let began = Instant::now();
        loop {
            if let Some(problem) = Disk::ALL.into_iter().find_map(|it| self.disk_problem(it)) {
                return Err(problem);
            }
            if self.0.disks.sync() {
                return Ok(());
            }
            let (disk, waited) = (Disk::Log, began.elapsed());
            if waited > hung_after(self.0.election_timeout) {
                return Err(DiskProblem { disk, waited });
            }
            sleep(SYNC_STEP).await;
        }
    }

    /// Whether writes through this member commit, or would in an idle cluster. Waits for the
    /// evidence for as long as a sync may take before its disk counts as hung. Adds no log entry.
    pub async fn can_commit(&self) -> bool {
        let (state, limit) = (&self.0.member_state, hung_after(self.0.election_timeout));
        // With a hung store, entries commit only until the limit of unflushed bytes is reached.
        self.condition() != Condition::Hung && state.commit_evidence.is_found_within(limit).await
    }

    /// The trouble of a disk, as far as the member's own work has shown it. Returns at once.
    pub fn disk_problem(&self, disk: Disk) -> Option<DiskProblem> {
        let is_stalled = self.0.member_state.health.borrow().stalled[disk as usize];
        let waited = self.0.disks.speed(disk).longest;
        is_stalled.then_some(DiskProblem { disk, waited })
    }

    /// How long the operation in progress on a disk has taken; zero if there is none.
    pub fn disk_wait(&self, disk: Disk) -> Duration {
        self.0.disks.speed(disk).waiting
    }

    /// How long the oldest uncommitted entry and the oldest unapplied one have waited.
    pub fn backlog_ages(&self) -> (Duration, Duration) {
        let backlog = self.0.member_state.backlog.lock();
        (backlog.uncommitted.age(), backlog.unapplied.age())
    }
}
