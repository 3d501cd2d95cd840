//! The member's lessor: knows which leases exist and, while this member leads, renews and expires
//! them.
//!
//! The applier reports changes to it, the services ask it, the reaper takes expired leases from it
//! and the checkpointer takes checkpoints. Any thread may call it. Its one lock is held only for
//! short lookups.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use keystead_proto::etcdserverpb::LeaseCheckpoint;
use keystead_state::{LeaseChange, LeaseInfo};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::clock::Clock;
use super::deadlines::{Deadlines, Renewed};
use super::metrics::LeaseMetrics;

/// The deadlines of all leases. Only the leader enforces them.
pub struct Lessor {
    clock: Arc<dyn Clock>,
    /// The time that a new leader adds to each lease, because clients could not renew while there
    /// was no leader, and because the old leader may respond to renewals for that long after the
    /// election.
    grace: Duration,
    /// The term in which this member leads; 0 while it does not, or while the lessor is paused.
    active_term: AtomicU64,
    /// The term in which this member leads, also during a pause. Both change under the lock of
    /// `deadlines`.
    elected_term: AtomicU64,
    paused: AtomicBool,
    deadlines: Mutex<Deadlines>,
    /// Wakes the checkpointer when a renewal waits for a checkpoint to be cleared.
    clear_requests: Notify,
    metrics: LeaseMetrics,
}

/// The outcome of a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewal {
    /// The lease was renewed for its whole TTL.
    Alive {
        /// The lease's TTL.
        ttl_secs: i64,
    },
    /// The lease does not exist or has ended.
    Gone,
    /// This member is not the leader, and only the leader renews.
    NotLeading,
}

/// The remaining time of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remaining {
    /// The whole seconds that are left.
    pub remaining_secs: i64,
    /// The TTL that was granted.
    pub granted_secs: i64,
}

impl Lessor {
    /// Creates a lessor without leases that does not lead. `checkpoint_interval` is the time
    /// between two periodic checkpoints of a lease. Leases with less time left get none.
    pub fn new(
        clock: Arc<dyn Clock>,
        grace: Duration,
        checkpoint_interval: Option<Duration>,
    ) -> Self {
        Lessor {
            clock,
            grace: match failpoint!(SkipLeaseGrace) {
                true => Duration::ZERO,
                false => grace,
            },
            active_term: AtomicU64::new(0),
            elected_term: AtomicU64::new(0),
            paused: AtomicBool::new(false),
            deadlines: Mutex::new(Deadlines::new(checkpoint_interval)),
            clear_requests: Notify::new(),
            metrics: LeaseMetrics::default(),
        }
    }

    /// Adds the leases that were stored before this member started. Their TTL starts now. `read`
    /// runs while [`Lessor::applied`] is locked out, so no change is lost between the two.
    pub fn adopt(&self, read: impl FnOnce() -> Vec<(i64, LeaseInfo)>) {
        let now = self.clock.now().saturating_add(self.grace);
        let mut deadlines = self.deadlines.lock();
        for (id, info) in read() {
            if !deadlines.contains(id) {
                deadlines.insert(id, info, now);
            }
        }
    }

    /// Replaces all leases, after the state was replaced by a snapshot.
    pub fn replace(&self, leases: Vec<(i64, LeaseInfo)>) {
        let now = self.clock.now().saturating_add(self.grace);
        let mut deadlines = self.deadlines.lock();
        deadlines.clear();
        for (id, info) in leases {
            deadlines.insert(id, info, now);
        }
    }

    /// Notes the lease changes of an applied entry. Must be called before the proposers get their
    /// responses, so that a client that asks about a lease it has just granted or revoked gets the
    /// correct result.
    pub fn applied(&self, changes: &[LeaseChange]) {
        if changes.is_empty() {
            return;
        }

        let now = self.clock.now();
        let mut deadlines = self.deadlines.lock();
        for change in changes {
            match *change {
                LeaseChange::Granted { id, ttl_secs } => {
                    self.metrics.granted.add(1);
                    self.metrics.ttls_secs.observe(ttl_secs.unsigned_abs());
                    deadlines.insert(id, LeaseInfo::granted(ttl_secs), now);
                }
                LeaseChange::Checkpointed { id, remaining_secs } => {
                    deadlines.checkpointed(id, remaining_secs, now);
                }
                LeaseChange::Revoked { id } => {
                    self.metrics.revoked.add(1);
                    deadlines.remove(id);
                }
            }
        }
    }

    /// Notes that this member leads in a new term, or that it no longer leads. A new leader does
    /// not know the earlier renewals, so each lease gets its whole TTL again, unless it has a
    /// checkpoint.
    pub fn leader_changed(&self, term: Option<u64>) {
        let mut deadlines = self.deadlines.lock();
        self.elected_term
            .store(term.unwrap_or(0), Ordering::Relaxed);
        self.update_leading(&mut deadlines);
    }

    /// Notes the term of the cluster's working leader, if it has one. Only then does the time of
    /// checkpoints run down.
    pub(super) fn observe_leader(&self, term: Option<u64>) {
        let term = term.filter(|_| !self.paused.load(Ordering::Relaxed));
        self.deadlines.lock().observe_leader(term, self.clock.now());
    }

    /// While the lessor is paused, it neither renews nor expires leases, as if this member did not
    /// lead. A cluster that is not a primary pauses it. The end of a pause counts as an election.
    pub fn set_paused(&self, paused: bool) {
        let mut deadlines = self.deadlines.lock();
        if self.paused.swap(paused, Ordering::Relaxed) != paused {
            self.update_leading(&mut deadlines);
        }
    }

    fn update_leading(&self, deadlines: &mut Deadlines) {
        let term = match self.paused.load(Ordering::Relaxed) {
            true => 0,
            false => self.elected_term.load(Ordering::Relaxed),
        };
        self.active_term.store(term, Ordering::Release);
        if term != 0 && !failpoint!(KeepOldDeadlines) {
            deadlines.restart(term, self.clock.now(), self.grace);
        } else {
            deadlines.release_waiting();
        }
    }

    /// The counters of leases since the member started.
    pub fn metrics(&self) -> &LeaseMetrics {
        &self.metrics
    }

    /// Whether this member leads, and so renews and revokes leases.
    pub fn is_leading(&self) -> bool {
        self.active_term.load(Ordering::Acquire) != 0
    }

    /// Renews a lease for its whole TTL. If the deadline has passed, this waits for the revocation
    /// instead. If the lease has a checkpoint, this waits until the checkpoint is cleared, so that
    /// the renewal also holds under the next leader.
    pub async fn renew(&self, id: i64) -> Renewal {
        loop {
            let waiting = {
                let mut deadlines = self.deadlines.lock();

                // Checked under the lock, so that a change of leader cannot be noted between the
                // check and the renewal.
                if !self.is_leading() {
                    return Renewal::NotLeading;
                }
                match deadlines.renew(id, self.clock.now()) {
                    Renewed::Alive(ttl) => {
                        self.metrics.renewed.add(1);
                        return Renewal::Alive {
                            ttl_secs: secs(ttl),
                        };
                    }
                    Renewed::Unknown => return Renewal::Gone,
                    Renewed::Expired(waiting) => waiting,
                    Renewed::Checkpointed(waiting) => {
                        self.clear_requests.notify_one();
                        waiting
                    }
                }
            };

            // Both a success and a closed channel mean that the state has changed, so try again.
            waiting.await.ok();
        }
    }

    /// Returns the remaining time of a lease, or None if it does not exist.
    pub fn remaining(&self, id: i64) -> Option<Remaining> {
        let (remaining, granted) = self.deadlines.lock().remaining(id, self.clock.now())?;
        Some(Remaining {
            remaining_secs: secs(remaining),
            granted_secs: secs(granted),
        })
    }

    /// Returns the leases in the order of their deadlines.
    pub fn by_expiry(&self) -> Vec<i64> {
        self.deadlines.lock().by_expiry()
    }

    /// The number of leases.
    pub fn len(&self) -> usize {
        self.deadlines.lock().len()
    }

    /// Whether there are no leases.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Takes up to `limit` expired leases. Also returns the term in which they expired, because
    /// they may be revoked only in that term. Returns no leases while this member does not lead.
    pub(super) fn take_expired(&self, limit: usize) -> (u64, Vec<i64>) {
        let mut deadlines = self.deadlines.lock();
        let term = self.active_term.load(Ordering::Acquire);
        if term == 0 {
            return (term, Vec::new());
        }
        (term, deadlines.take_expired(self.clock.now(), limit))
    }

    /// Waits until a renewal needs a checkpoint to be cleared.
    pub(super) async fn clear_requested(&self) {
        self.clear_requests.notified().await;
    }

    /// Returns the checkpoints that clear earlier ones, and the current term. Returns none while
    /// this member does not lead.
    pub(super) fn to_clear(&self) -> (u64, Vec<LeaseCheckpoint>) {
        let deadlines = self.deadlines.lock();
        match self.active_term.load(Ordering::Acquire) {
            0 => (0, Vec::new()),
            term => (term, deadlines.to_clear()),
        }
    }

    /// Takes up to `limit` checkpoints that are due, and returns the term in which they are valid.
    /// Returns none while this member does not lead.
    pub(super) fn take_due_checkpoints(&self, limit: usize) -> (u64, Vec<LeaseCheckpoint>) {
        let mut deadlines = self.deadlines.lock();
        match self.active_term.load(Ordering::Acquire) {
            0 => (0, Vec::new()),
            term => (
                term,
                deadlines.take_due_checkpoints(self.clock.now(), limit),
            ),
        }
    }

    /// Lets renewals continue that wait for checkpoints which the state has refused.
    pub(super) fn checkpoints_refused(&self, checkpoints: &[LeaseCheckpoint]) {
        let mut deadlines = self.deadlines.lock();
        let now = self.clock.now();
        for checkpoint in checkpoints {
            deadlines.checkpoint_refused(checkpoint.id, now);
        }
    }

    /// Removes an expired lease after its revocation.
    pub(super) fn forget(&self, id: i64) {
        self.deadlines.lock().remove_revoked(id);
    }

    /// Makes the next scan revoke a lease whose revocation has failed.
    pub(super) fn retry_revocation(&self, id: i64) {
        self.deadlines.lock().retry_revocation(id, self.clock.now());
    }
}

fn secs(duration: Duration) -> i64 {
    i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)
}
