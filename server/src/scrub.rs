//! Reads the whole store at intervals, so that damage is found while other members still have the
//! data. The store reports what it finds, as after any read.
//!
//! Members take turns without any message: the wall clock is divided into intervals, and each
//! interval into one turn for each member.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use keystead_raft::Condition;
use keystead_storage::data_dir::scrub_time;
use tokio::time::sleep;

use crate::member::local_member::LocalMember;
use crate::threads::low_priority::spawn_low_priority;

/// How often in an interval the member checks whether it is its turn. The first check comes that
/// long after the start, when the member has caught up.
const CHECKS: u32 = 100;
/// The pause before each step of up to a megabyte, so a scrub reads at most 50 MB per second.
const PAUSE: Duration = Duration::from_millis(20);

/// Scrubs the store in each of this member's turns, for ever.
pub(crate) async fn run(member: Arc<LocalMember>) {
    let scrubbed_at_secs = &member.metrics.scrubbed_at_secs;
    match scrub_time::read(&member.config.data_dir) {
        Ok(secs) => scrubbed_at_secs.set(secs),
        Err(error) => tracing::warn!(%error, "could not read the time of the last scrub"),
    }
    let Some(interval) = member.config.scrub_interval else {
        return;
    };

    let mut last = Duration::from_secs(scrubbed_at_secs.get());
    loop {
        sleep(interval / CHECKS).await;
        // Another read would add nothing, and could crash the process again.
        let is_damaged = member.consensus.condition() == Condition::Damaged;
        if !is_damaged && turns(&member, interval).is_due(now(), last) {
            let member = member.clone();
            // The runtime drops the task only when the member stops.
            spawn_low_priority(move || scrub(&member)).await.ok();
            last = now();
        }
    }
}

fn turns(member: &LocalMember, interval: Duration) -> Turns {
    let (members, own) = (member.reader.members(), member.headers.member_id());
    Turns {
        interval,
        members: members.len().max(1) as u128,
        rank: members.iter().filter(|it| it.id < own).count() as u128,
    }
}

/// Blocks until the scrub has ended or the member stops.
fn scrub(member: &LocalMember) {
    let began = Instant::now();
    let goes_on = || {
        thread::sleep(PAUSE);
        !*member.stopping.borrow() && member.stopping.has_changed().is_ok()
    };
    match member.reader.store().scrub(goes_on) {
        Ok(true) => {
            tracing::info!(took = ?began.elapsed(), "the scrub has verified the store");
            let time_secs = now().as_secs();
            if let Err(error) = scrub_time::write(&member.config.data_dir, time_secs) {
                tracing::warn!(%error, "could not record the time of the scrub");
            }
            member.metrics.scrubbed_at_secs.set(time_secs);
        }
        Ok(false) => {}
        Err(error) => tracing::error!(%error, "the scrub has failed"),
    }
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
