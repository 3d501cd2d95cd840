//! Lease deadlines and checkpoint times.
//!
//! [`Deadlines`] is a plain value without a clock: callers pass the time. A renewal only changes
//! the lease's deadline. The queue keeps the older, earlier deadline, and looks up the new one when
//! that time comes. Renewing therefore costs one lookup, however many leases there are.
//!
//! A checkpoint records, for a future leader, how much time a lease has left. After a renewal that would be
//! too little, so a renewal waits until the lease's checkpoint is cleared.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashMap};
use std::time::Duration;

use keystead_proto::etcdserverpb::LeaseCheckpoint;
use keystead_state::LeaseInfo;
use tokio::sync::oneshot;

/// The deadlines of all leases.
///
/// Invariants: `queue` has exactly one entry with the number of each lease that is not being
/// revoked, at or before its deadline. Entries with other numbers belong to leases that no longer
/// exist. `due` contains each existing lease at most once, at the time of its field `due`.
/// `to_clear` contains only existing leases.
pub(super) struct Deadlines {
    leases: HashMap<i64, Lease>,
    queue: BinaryHeap<Reverse<Entry>>,
    last_number: u64,
    /// The time between two checkpoints of a lease. Leases with less time left get none. None turns
    /// checkpoints off.
    checkpoint_interval: Option<Duration>,
    /// When each lease needs its next checkpoint.
    due: BTreeSet<(Duration, i64)>,
    /// Leases whose checkpoint must be cleared because a renewal waits for that.
    to_clear: BTreeSet<i64>,
}

/// A time to check a lease, the lease's number and its id.
type Entry = (Duration, u64, i64);

/// When this many more entries belong to old leases than to existing ones, the queue drops them.
/// Otherwise a revoked lease with a TTL of years would keep its entry for years.
const STALE_ENTRIES: usize = 1024;

struct Lease {
    /// Distinguishes leases that were granted with the same id one after the other.
    number: u64,
    ttl: Duration,
    deadline: Duration,
    /// The reaper has taken this lease to revoke it, and the outcome is not known yet.
    ending: bool,
    /// The time left at the last checkpoint, unless that was cleared.
    left: Option<Duration>,
    /// A checkpoint was proposed and its outcome is not known.
    checkpoint_under_way: bool,
    /// The lease's time in [`Deadlines::due`].
    due: Option<Duration>,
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
            due: BTreeSet::new(),
            to_clear: BTreeSet::new(),
        }
    }

    /// Adds a lease that was granted at `now` or earlier. Its whole TTL counts from `now`.
    pub(super) fn insert(&mut self, id: i64, facts: LeaseInfo, now: Duration) {
        self.remove(id);
        self.last_number += 1;
        let number = self.last_number;
        let ttl = length(facts.ttl_secs);
        let deadline = now.saturating_add(ttl);
        self.leases.insert(
            id,
            Lease {
                number,
                ttl,
                deadline,
                ending: false,
                left: facts.remaining_secs.map(length),
                checkpoint_under_way: false,
                due: None,
                waiting: Vec::new(),
            },
        );
        self.queue.push(Reverse((deadline, number, id)));
        self.schedule(id, ttl, now);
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

    /// Removes a lease and answers the renewals that wait for its end.
    pub(super) fn remove(&mut self, id: i64) {
        if let Some(mut lease) = self.leases.remove(&id) {
            lease.notify_waiting();
            if let Some(at) = lease.due {
                self.due.remove(&(at, id));
            }
            self.to_clear.remove(&id);
        }
    }

    /// Removes a lease that the reaper has taken. A newer lease with the same id stays.
    pub(super) fn remove_ending(&mut self, id: i64) {
        if self.leases.get(&id).is_some_and(|lease| lease.ending) {
            self.remove(id);
        }
    }

    /// Renews a lease for its whole TTL unless its deadline has passed.
    pub(super) fn renew(&mut self, id: i64, now: Duration) -> Renewed {
        let Some(lease) = self.leases.get_mut(&id) else {
            return Renewed::Unknown;
        };
        if lease.ending || lease.deadline <= now {
            let (gone, wait) = oneshot::channel();
            lease.waiting.push(gone);
            return Renewed::Expired(wait);
        }
        if (lease.left.is_some() || lease.checkpoint_under_way) && !failpoint!(LeaveCheckpoint) {
            let (taken_back, wait) = oneshot::channel();
            lease.waiting.push(taken_back);
            self.to_clear.insert(id);
            return Renewed::Checkpointed(wait);
        }
        lease.deadline = now.saturating_add(lease.ttl);
        Renewed::Alive(lease.ttl)
    }

    /// Takes up to `limit` checkpoints that are due. Each delays renewals of its lease until its
    /// outcome is known.
    pub(super) fn take_due(&mut self, now: Duration, limit: usize) -> Vec<LeaseCheckpoint> {
        let mut checkpoints = Vec::new();
        while checkpoints.len() < limit
            && let Some(&(at, id)) = self.due.first()
            && at <= now
        {
            self.due.pop_first();
            let Some(lease) = self.leases.get_mut(&id) else {
                continue;
            };
            lease.due = None;
            let left = lease.deadline.saturating_sub(now);
            if left.is_zero() {
                continue;
            }
            let remaining_ttl = secs_rounded_up(left);
            // Otherwise a new leader gives the lease as much time without a checkpoint.
            if remaining_ttl < secs_rounded_up(lease.ttl) {
                lease.checkpoint_under_way = true;
                checkpoints.push(LeaseCheckpoint { id, remaining_ttl });
            }
            self.schedule(id, left, now);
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

    /// Notes that a checkpoint of a lease was applied. `remaining_secs` is None if it cleared an earlier
    /// one.
    pub(super) fn checkpointed(&mut self, id: i64, remaining_secs: Option<i64>, now: Duration) {
        let Some(lease) = self.leases.get_mut(&id) else {
            return;
        };
        lease.left = remaining_secs.map(length);
        lease.checkpoint_under_way = false;
        if lease.left.is_none() {
            let ttl = lease.ttl;
            lease.notify_waiting();
            self.to_clear.remove(&id);
            self.schedule(id, ttl, now);
        }
    }

    /// Schedules the next checkpoint of a lease that has `left` to live, unless one is scheduled
    /// already or the lease ends before it.
    fn schedule(&mut self, id: i64, left: Duration, now: Duration) {
        if let Some(interval) = self.checkpoint_interval
            && left > interval
            && let Some(lease) = self.leases.get_mut(&id)
            && lease.due.is_none()
        {
            let at = now.saturating_add(interval);
            lease.due = Some(at);
            self.due.insert((at, id));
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
            if lease.deadline <= now {
                lease.ending = true;
                expired.push(id);
            } else {
                self.queue.push(Reverse((lease.deadline, number, id)));
            }
        }
        expired
    }

    /// Returns a lease that could not be revoked. It expires again at `retry`. Renewals that wait
    /// for its end keep waiting and cannot save it.
    pub(super) fn put_back(&mut self, id: i64, retry: Duration) {
        if let Some(lease) = self.leases.get_mut(&id)
            && lease.ending
        {
            lease.ending = false;
            self.queue.push(Reverse((retry, lease.number, id)));
        }
    }

    /// Restarts all leases at `now`, after an election. Each gets its whole TTL, or the time left
    /// at its last checkpoint, plus `grace`.
    pub(super) fn restart(&mut self, now: Duration, grace: Duration) {
        self.queue.clear();
        self.due.clear();
        self.to_clear.clear();
        let mut lives = Vec::with_capacity(self.leases.len());
        for (id, lease) in &mut self.leases {
            let left = lease.left.unwrap_or(lease.ttl);
            lease.deadline = now.saturating_add(left).saturating_add(grace);
            lease.ending = false;
            lease.checkpoint_under_way = false;
            lease.due = None;
            lease.notify_waiting();
            self.queue
                .push(Reverse((lease.deadline, lease.number, *id)));
            lives.push((*id, left));
        }
        for (id, left) in lives {
            self.schedule(id, left, now);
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

fn length(secs: i64) -> Duration {
    Duration::from_secs(secs.max(0).unsigned_abs())
}

fn secs_rounded_up(length: Duration) -> i64 {
    let secs = length.as_secs() + u64::from(length.subsec_nanos() > 0);
    i64::try_from(secs).unwrap_or(i64::MAX)
}
