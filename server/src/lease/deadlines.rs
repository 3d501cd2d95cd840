//! Lease deadlines and checkpoint times.
//!
//! [`Deadlines`] is a plain value without a clock: callers pass the time. A renewal only changes
//! the lease's deadline. The queue keeps the older, earlier deadline, and looks up the new one when
//! that time comes. Renewing therefore costs one lookup, however many leases there are.
//!
//! A checkpoint records, for a future leader, how much time a lease has left. After a renewal that
//! would be too little, so a renewal waits until the lease's checkpoint is cleared.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashMap};
use std::time::Duration;

use keystead_proto::etcdserverpb::LeaseCheckpoint;
use keystead_state::LeaseInfo;
use tokio::sync::oneshot;

use super::leader_time::LeaderTime;

/// The deadlines of all leases.
///
/// Invariants: `queue` has exactly one entry with the number of each lease that is not being
/// revoked, at or before its deadline. Entries with other numbers belong to leases that no longer
/// exist. `checkpoint_schedule` contains each existing lease at most once, at the time of its field
/// `next_checkpoint_at`. `to_clear` contains only existing leases.
pub(super) struct Deadlines {
    leases: HashMap<i64, Lease>,
    queue: BinaryHeap<Reverse<Entry>>,
    last_number: u64,
    /// The time between two periodic checkpoints of a lease. Leases with less time left get none.
    /// None turns periodic checkpoints off.
    checkpoint_interval: Option<Duration>,
    leader_time: LeaderTime,
    /// When this member was last elected.
    elected: Duration,
    /// When each lease needs its next checkpoint.
    checkpoint_schedule: BTreeSet<(Duration, i64)>,
    /// Leases whose checkpoint must be cleared because a renewal waits for that.
    to_clear: BTreeSet<i64>,
}

/// A time to check a lease, the lease's number and its id.
type Entry = (Duration, u64, i64);

/// When this many more entries belong to old leases than to existing ones, the queue drops them.
/// Otherwise a revoked lease with a TTL of years would keep its entry for years.
const STALE_ENTRIES: usize = 1024;

/// The shortest time between two checkpoints of a lease that may be abandoned. Checkpoints have
/// whole seconds.
const SHORTEST_INTERVAL: Duration = Duration::from_secs(1);

/// A checkpoint that is in the log and has not been cleared.
#[derive(Clone, Copy)]
struct Checkpoint {
    /// The remaining time that it has stored.
    remaining: Duration,
    /// The [`LeaderTime`] at which the lease expires.
    expiry: Duration,
}

struct Lease {
    /// Distinguishes leases that were granted with the same id one after the other.
    number: u64,
    ttl: Duration,
    deadline: Duration,
    /// The reaper has taken this lease to revoke it, and the outcome is not known yet.
    is_revoking: bool,
    checkpoint: Option<Checkpoint>,
    /// The lease may be abandoned: an election has extended it before, and this leader has seen no
    /// renewal.
    may_be_abandoned: bool,
    /// A checkpoint was proposed and its outcome is not known.
    is_checkpoint_pending: bool,
    /// The lease's time in [`Deadlines::checkpoint_schedule`].
    next_checkpoint_at: Option<Duration>,
    /// Renewals that wait for the end of the lease or for its checkpoint to be cleared.
    waiting: Vec<oneshot::Sender<()>>,
}

/// The outcome of a renewal.
#[derive(Debug)]
pub(super) enum Renewed {
    /// The lease was renewed for this TTL.
    Alive(Duration),
    /// The deadline has passed. The receiver completes when the lease is revoked or the member
    /// stops leading.
    Expired(oneshot::Receiver<()>),
    /// A checkpoint must be cleared first. The receiver completes when it is cleared or the member
    /// stops leading.
    Checkpointed(oneshot::Receiver<()>),
    /// There is no such lease.
    Unknown,
}

impl Deadlines {
    /// Creates an empty value. `checkpoint_interval` is the time between two checkpoints of a
    /// lease.
    pub(super) fn new(checkpoint_interval: Option<Duration>) -> Self {
        Self {
            leases: HashMap::new(),
            queue: BinaryHeap::new(),
            last_number: 0,
            checkpoint_interval,
            leader_time: LeaderTime::default(),
            elected: Duration::ZERO,
            checkpoint_schedule: BTreeSet::new(),
            to_clear: BTreeSet::new(),
        }
    }

    /// Removes all leases, and wakes their waiting renewals.
    pub(super) fn clear(&mut self) {
        *self = Self {
            leader_time: self.leader_time,
            ..Self::new(self.checkpoint_interval)
        };
    }

    /// Notes the term of the active leader at `now`, if there is one.
    pub(super) fn observe_leader(&mut self, term: Option<u64>, now: Duration) {
        self.leader_time.observe(term, now);
    }

    /// Adds a lease that was granted at `now` or earlier. Its whole TTL counts from `now`.
    pub(super) fn insert(&mut self, id: i64, info: LeaseInfo, now: Duration) {
        self.remove(id);
        self.last_number += 1;
        let number = self.last_number;
        let ttl = duration(info.ttl_secs);
        let deadline = now.saturating_add(ttl);
        let checkpoint = info.remaining_secs.map(|it| self.checkpoint_of(it, now));
        self.leases.insert(
            id,
            Lease {
                number,
                ttl,
                deadline,
                is_revoking: false,
                checkpoint,
                may_be_abandoned: false,
                is_checkpoint_pending: false,
                next_checkpoint_at: None,
                waiting: Vec::new(),
            },
        );

        self.queue.push(Reverse((deadline, number, id)));
        self.schedule(id, ttl, now);

        // Removed leases leave their entries in the heap, so it is swept when most are stale.
        if self.queue.len() > 2 * self.leases.len() + STALE_ENTRIES {
            let leases = &self.leases;
            self.queue.retain(|Reverse((_, number, id))| {
                leases.get(id).is_some_and(|lease| lease.number == *number)
            });
        }
    }

    pub(super) fn contains(&self, id: i64) -> bool {
        self.leases.contains_key(&id)
    }

    /// Removes a lease and responds to the renewals that wait for its end.
    pub(super) fn remove(&mut self, id: i64) {
        if let Some(mut lease) = self.leases.remove(&id) {
            lease.notify_waiting();
            if let Some(at) = lease.next_checkpoint_at {
                self.checkpoint_schedule.remove(&(at, id));
            }
            self.to_clear.remove(&id);
        }
    }

    /// Removes a lease that the reaper has taken. A newer lease with the same id stays.
    pub(super) fn remove_revoked(&mut self, id: i64) {
        if self.leases.get(&id).is_some_and(|lease| lease.is_revoking) {
            self.remove(id);
        }
    }

    /// Renews a lease for its whole TTL unless its deadline has passed.
    pub(super) fn renew(&mut self, id: i64, now: Duration) -> Renewed {
        let Some(lease) = self.leases.get_mut(&id) else {
            return Renewed::Unknown;
        };
        if lease.is_revoking || lease.deadline <= now {
            let (gone, wait) = oneshot::channel();
            lease.waiting.push(gone);
            return Renewed::Expired(wait);
        }
        // The deadline may be later already, to cover renewals that the previous leader can still
        // acknowledge.
        lease.deadline = lease.deadline.max(now.saturating_add(lease.ttl));
        let (ttl, mut renewed) = (lease.ttl, Renewed::Alive(lease.ttl));
        let has_checkpoint = lease.checkpoint.is_some() || lease.is_checkpoint_pending;
        if has_checkpoint {
            let (cleared, wait) = oneshot::channel();
            lease.waiting.push(cleared);
            self.to_clear.insert(id);
            renewed = Renewed::Checkpointed(wait);
        }
        if std::mem::take(&mut lease.may_be_abandoned) {
            if let Some(at) = lease.next_checkpoint_at.take() {
                self.checkpoint_schedule.remove(&(at, id));
            }
            self.schedule(id, ttl, now);
        }
        renewed
    }

    /// Takes up to `limit` checkpoints that are due. Each delays renewals of its lease until its
    /// outcome is known.
    pub(super) fn take_due_checkpoints(
        &mut self,
        now: Duration,
        limit: usize,
    ) -> Vec<LeaseCheckpoint> {
        let mut checkpoints = Vec::new();
        while checkpoints.len() < limit
            && let Some(&(at, id)) = self.checkpoint_schedule.first()
            && at <= now
        {
            self.checkpoint_schedule.pop_first();
            debug_assert!(
                self.contains(id),
                "a removed lease has a checkpoint scheduled"
            );
            let Some(lease) = self.leases.get_mut(&id) else {
                continue;
            };
            debug_assert_eq!(
                lease.next_checkpoint_at,
                Some(at),
                "a checkpoint is scheduled twice"
            );
            lease.next_checkpoint_at = None;
            let remaining = lease.deadline.saturating_sub(now);
            if remaining.is_zero() {
                continue;
            }

            let remaining_ttl = secs_rounded_up(remaining);
            let is_useful = match lease.checkpoint {
                Some(stored) => duration(remaining_ttl) < stored.remaining,
                None => lease.may_be_abandoned || duration(remaining_ttl) < lease.ttl,
            };
            if is_useful {
                lease.is_checkpoint_pending = true;
                checkpoints.push(LeaseCheckpoint { id, remaining_ttl });
            }
            self.schedule(id, remaining, now);
        }
        checkpoints
    }

    /// Returns the checkpoints that clear earlier ones which delay renewals. They are returned
    /// again until they are applied.
    pub(super) fn to_clear(&self) -> Vec<LeaseCheckpoint> {
        let ids = self.to_clear.iter();
        ids.map(|&id| LeaseCheckpoint {
            id,
            remaining_ttl: 0,
        })
        .collect()
    }

    /// Notes that a checkpoint of a lease was applied. `remaining_secs` is None if it cleared an
    /// earlier one.
    pub(super) fn checkpointed(&mut self, id: i64, remaining_secs: Option<i64>, now: Duration) {
        let mut checkpoint = remaining_secs.map(|it| self.checkpoint_of(it, now));
        let Some(lease) = self.leases.get_mut(&id) else {
            return;
        };
        if let (Some(new), Some(old)) = (&mut checkpoint, lease.checkpoint) {
            // No renewal was acknowledged in between, and each checkpoint is rounded up.
            new.expiry = new.expiry.min(old.expiry);
        }
        lease.checkpoint = checkpoint;
        lease.is_checkpoint_pending = false;
        if checkpoint.is_none() {
            let ttl = lease.ttl;
            lease.notify_waiting();
            self.to_clear.remove(&id);
            self.schedule(id, ttl, now);
        }
    }

    /// Notes that a proposed checkpoint was applied without effect.
    pub(super) fn checkpoint_refused(&mut self, id: i64, now: Duration) {
        if self
            .leases
            .get(&id)
            .is_some_and(|it| it.checkpoint.is_none())
        {
            self.checkpointed(id, None, now);
        }
    }

    fn checkpoint_of(&self, remaining_secs: i64, now: Duration) -> Checkpoint {
        let remaining = duration(remaining_secs);
        let expiry = self.leader_time.at(now).saturating_add(remaining);
        Checkpoint { remaining, expiry }
    }

    /// Schedules the next checkpoint of a lease that expires after `remaining`, unless one is
    /// scheduled already or the lease expires before it.
    fn schedule(&mut self, id: i64, remaining: Duration, now: Duration) {
        let Some(lease) = self
            .leases
            .get_mut(&id)
            .filter(|it| it.next_checkpoint_at.is_none())
        else {
            return;
        };
        // A restarted member knows only the last checkpoint. Doubling the interval keeps that at
        // most half a term old.
        let doubling = now.saturating_sub(self.elected).max(SHORTEST_INTERVAL);
        let intervals = lease.may_be_abandoned.then_some(doubling).into_iter();
        if let Some(interval) = intervals.chain(self.checkpoint_interval).min()
            && remaining > interval
        {
            let at = now.saturating_add(interval);
            lease.next_checkpoint_at = Some(at);
            self.checkpoint_schedule.insert((at, id));
        }
    }

    /// Returns the remaining time of a lease and its TTL.
    pub(super) fn remaining(&self, id: i64, now: Duration) -> Option<(Duration, Duration)> {
        let lease = self.leases.get(&id)?;
        Some((lease.deadline.saturating_sub(now), lease.ttl))
    }

    /// Takes up to `limit` expired leases, to be revoked by the caller.
    pub(super) fn take_expired(&mut self, now: Duration, limit: usize) -> Vec<i64> {
        let mut expired = Vec::new();
        while expired.len() < limit
            && let Some(Reverse((at, number, id))) = self.queue.peek().copied()
            && at <= now
        {
            self.queue.pop();
            let Some(lease) = self
                .leases
                .get_mut(&id)
                .filter(|lease| lease.number == number)
            else {
                continue;
            };
            debug_assert!(
                !lease.is_revoking,
                "a lease is queued while it is being revoked"
            );
            if lease.deadline <= now {
                lease.is_revoking = true;
                expired.push(id);
            } else {
                self.queue.push(Reverse((lease.deadline, number, id)));
            }
        }
        expired
    }

    /// Schedules another revocation at `retry`, after one has failed. Renewals that wait for its
    /// end keep waiting and cannot save it.
    pub(super) fn retry_revocation(&mut self, id: i64, retry: Duration) {
        if let Some(lease) = self.leases.get_mut(&id)
            && lease.is_revoking
        {
            lease.is_revoking = false;
            self.queue.push(Reverse((retry, lease.number, id)));
        }
    }

    /// Sets all deadlines after this member's election. A lease with a checkpoint continues its
    /// countdown, which already covers all acknowledged renewals. Any other gets its whole TTL plus
    /// `grace`.
    pub(super) fn restart(&mut self, term: u64, now: Duration, grace: Duration) {
        self.queue.clear();
        self.checkpoint_schedule.clear();
        self.to_clear.clear();
        self.elected = now;

        let previous_term = self.leader_time.elected(term, now);
        let leader_time = self.leader_time.at(now);
        let mut remaining_by_lease = Vec::with_capacity(self.leases.len());
        for (id, lease) in &mut self.leases {
            let ttl_with_grace = lease.ttl.saturating_add(grace);
            let counted_down = lease
                .checkpoint
                .map(|it| it.expiry.saturating_sub(leader_time));
            let remaining = counted_down.unwrap_or(ttl_with_grace);
            lease.deadline = now.saturating_add(remaining);

            // After a long term, leases that were abandoned before it have expired, so no
            // checkpoints are needed. The factor allows for the time in which members have not yet
            // noticed a leader's failure.
            lease.may_be_abandoned = (counted_down.is_some()
                || previous_term < ttl_with_grace.saturating_mul(2))
                && !failpoint!(RestartEveryLease);

            lease.is_revoking = false;
            lease.is_checkpoint_pending = false;
            lease.next_checkpoint_at = lease.may_be_abandoned.then_some(now);
            self.checkpoint_schedule
                .extend(lease.next_checkpoint_at.map(|at| (at, *id)));
            lease.notify_waiting();
            self.queue
                .push(Reverse((lease.deadline, lease.number, *id)));
            remaining_by_lease.push((*id, remaining));
        }

        for (id, remaining) in remaining_by_lease {
            self.schedule(id, remaining, now);
        }
    }

    /// Wakes all waiting renewals, because this member will not revoke the leases.
    pub(super) fn release_waiting(&mut self) {
        self.leases.values_mut().for_each(Lease::notify_waiting);
    }

    /// Returns all leases in the order of their deadlines.
    pub(super) fn by_expiry(&self) -> Vec<i64> {
        let mut leases: Vec<(Duration, i64)> = self
            .leases
            .iter()
            .map(|(id, lease)| (lease.deadline, *id))
            .collect();
        leases.sort_unstable();
        leases.into_iter().map(|(_, id)| id).collect()
    }

    pub(super) fn len(&self) -> usize {
        self.leases.len()
    }
}

impl Lease {
    fn notify_waiting(&mut self) {
        for waiting in self.waiting.drain(..) {
            // The client may have gone away in the meantime.
            waiting.send(()).ok();
        }
    }
}

fn duration(secs: i64) -> Duration {
    Duration::from_secs(secs.max(0).unsigned_abs())
}

fn secs_rounded_up(duration: Duration) -> i64 {
    let secs = duration.as_secs() + u64::from(duration.subsec_nanos() > 0);
    i64::try_from(secs).unwrap_or(i64::MAX)
}
