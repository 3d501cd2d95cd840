//! Reads the whole store at intervals, so that damage is found while other members still have the
//! data. The store reports what it finds, as after any read.
//!
//! Members take turns without any message: the wall clock is divided into intervals, and each
//! interval into one turn for each member. A member whose store is suspect, or whose scrub is overdue,
//! does not wait for its turn.

use std::cell::Cell;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use keystead_mvcc::{ReadError, StorageError};
use keystead_raft::Condition;
use keystead_storage::data_dir::{Marker, scrub_time};
use tokio::time::sleep;

use crate::member::local_member::LocalMember;
use crate::threads::low_priority::spawn_low_priority;

/// How often in an interval the member checks whether it is its turn. The first check comes that
/// long after the start, when the member has caught up.
const CHECKS: u32 = 100;
/// A scrub pauses after each megabyte, so it reads at most 50 MB per second.
const PAUSE: Duration = Duration::from_millis(20);
const PAUSE_AFTER_BYTES: usize = 1 << 20;
/// The pause before a step that has failed is repeated.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// A read error is damage once it has lasted for an interval, but at least for the first of these
/// times and at most for the second. The failover of a storage network can take minutes.
const LASTING_ERROR: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(600));
/// A scrub is overdue after two intervals and this time, which a pass of a large store may take.
const OVERDUE_SLACK: Duration = Duration::from_secs(60 * 60);

/// Scrubs the store whenever that is due, for ever.
pub(crate) async fn run(member: Arc<LocalMember>) {
    let scrubbed_at_secs = &member.metrics.scrubbed_at_secs;
    match scrub_time::read(&member.config.data_dir) {
        Ok(secs) => scrubbed_at_secs.set(secs),
        Err(error) => tracing::warn!(%error, "could not read the time of the last scrub"),
    }
    if member.consensus.is_suspect() && !member.consensus.has_proven_damage() {
        tracing::warn!("a read of the store has crashed the last process; verifying the store");
        scrub_in_background(&member).await;
    }
    let Some(interval) = member.config.scrub_interval else {
        return;
    };

    let (started, mut last) = (now(), Duration::from_secs(scrubbed_at_secs.get()));
    let is_overdue = || {
        let since = match scrubbed_at_secs.get() {
            0 => started,
            secs => Duration::from_secs(secs),
        };
        let is_overdue = is_overdue(now(), since, interval);
        member.metrics.is_scrub_overdue.set(is_overdue.into());
        is_overdue
    };
    let mut is_due = is_overdue();
    loop {
        // Another read would add nothing, and could crash the process again.
        if is_due && member.consensus.condition() != Condition::Damaged {
            scrub_in_background(&member).await;
            last = now();
        }
        sleep(interval / CHECKS).await;
        is_due = is_overdue()
            || member.consensus.is_suspect()
            || turns(&member, interval).is_due(now(), last);
    }
}

fn is_overdue(now: Duration, since: Duration, interval: Duration) -> bool {
    now.saturating_sub(since) > interval.saturating_mul(2).saturating_add(OVERDUE_SLACK)
}

fn turns(member: &LocalMember, interval: Duration) -> Turns {
    let (members, own) = (member.reader.members(), member.headers.member_id());
    Turns {
        interval,
        members: members.len().max(1) as u128,
        rank: members.iter().filter(|it| it.id < own).count() as u128,
    }
}

async fn scrub_in_background(member: &Arc<LocalMember>) {
    let member = member.clone();
    let task = spawn_low_priority(move || {
        let began = Instant::now();
        match scrub(&member) {
            Ok(true) => record_success(&member, began.elapsed()),
            Ok(false) => {}
            Err(error) => tracing::error!(%error, "the scrub has failed"),
        }
    });
    // The runtime drops the task only when the member stops.
    task.await.ok();
}

/// Blocks until the store is verified. Returns false if the member stops first.
///
/// # Errors
/// The store is damaged. After any other error, the step is repeated.
fn scrub(member: &LocalMember) -> Result<bool, ReadError> {
    let is_stopping = || *member.stopping.borrow() || member.stopping.has_changed().is_err();
    let unpaused_bytes = Cell::new(0);
    let pace = |bytes: usize| {
        unpaused_bytes.set(unpaused_bytes.get() + bytes);
        while unpaused_bytes.get() >= PAUSE_AFTER_BYTES && !is_stopping() {
            unpaused_bytes.set(unpaused_bytes.get() - PAUSE_AFTER_BYTES);
            thread::sleep(PAUSE);
        }
    };
    let interval = member.config.scrub_interval.unwrap_or(Duration::MAX);
    let patience = interval.clamp(LASTING_ERROR.0, LASTING_ERROR.1);

    let mut scrub = member.reader.store().begin_scrub();
    let mut failing_since: Option<Instant> = None;
    while !is_stopping() {
        let step = scrub.step(&pace);
        member.metrics.is_scrub_failing.set(step.is_err().into());
        let has_lasted = failing_since.is_some_and(|it| it.elapsed() >= patience);
        match step {
            Ok(true) => failing_since = None,
            Ok(false) => return Ok(true),
            Err(ReadError::Storage(error @ StorageError::Unreadable(_))) if has_lasted => {
                scrub.give_up(&error);
                return Err(error.into());
            }
            Err(ReadError::Storage(error)) if !error.is_damage() => {
                if failing_since.is_none() {
                    tracing::warn!(%error, "the scrub cannot read the store, and keeps trying");
                    failing_since = Some(Instant::now());
                }
                thread::sleep(RETRY_PAUSE);
            }
            Err(damage) => return Err(damage),
        }
    }
    Ok(false)
}

fn record_success(member: &LocalMember, took: Duration) {
    tracing::info!(?took, "the scrub has verified the store");
    let (data_dir, time_secs) = (&member.config.data_dir, now().as_secs());
    let recorded = scrub_time::write(data_dir, time_secs);
    if let Err(error) = recorded.and(Marker::Suspect.clear(data_dir)) {
        tracing::warn!(%error, "could not record the scrub");
    }
    member.metrics.scrubbed_at_secs.set(time_secs);
    member.metrics.is_scrub_overdue.set(0);
    member.consensus.clear_suspicion();
}

fn now() -> Duration {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    now.unwrap_or_default()
}

/// The turns of one member.
struct Turns {
    interval: Duration,
    members: u128,
    /// How many members have a lower id.
    rank: u128,
}

impl Turns {
    /// Whether `now` is in a turn in which no scrub has ended yet. Both times count from 1970.
    fn is_due(&self, now: Duration, last: Duration) -> bool {
        let turn = |time: Duration| time.as_nanos() * self.members / self.interval.as_nanos();
        turn(now) % self.members == self.rank && turn(now) != turn(last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    /// The times at which a member scrubs within ten days.
    fn scrubs(members: u128, rank: u128, mut last: Duration) -> Vec<Duration> {
        let turns = Turns {
            interval: DAY,
            members,
            rank,
        };
        let checks = (0..10 * CHECKS).map(|check| 20_000 * DAY + check * DAY / CHECKS);
        let due = checks.filter(|now| {
            let is_due = turns.is_due(*now, last);
            last = if is_due { *now } else { last };
            is_due
        });
        due.collect()
    }

    #[test]
    fn each_member_scrubs_once_a_day_and_hours_apart_from_the_others() {
        for members in [1, 3, 5, 7] {
            let each = (0..members).map(|rank| scrubs(members, rank, Duration::ZERO));
            let mut all = Vec::from_iter(each.inspect(|it| assert_eq!(it.len(), 10)).flatten());
            all.sort();
            let least = DAY / members as u32 - DAY / CHECKS;
            assert!(all.windows(2).all(|it| it[1] - it[0] >= least), "{all:?}");
        }
    }

    #[test]
    fn a_restart_repeats_no_scrub_and_a_clock_that_was_ahead_prevents_none() {
        assert_eq!(scrubs(3, 0, 20_000 * DAY).len(), 9);
        assert_eq!(scrubs(3, 0, 30_000 * DAY).len(), 10);
    }
}
