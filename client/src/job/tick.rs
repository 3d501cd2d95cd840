//! The ticks of a scheduler: how a caller names one, and which of them a job has run. This file
//! sends nothing.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::process::MAX_UNIX_SECS;
use crate::types::error::{Error, Result};

/// How many ticks a record remembers as run, as skipped and as waiting. Together they take at most
/// 6 KB.
pub(super) const MAX_TICKS: usize = 64;

/// The tick of a scheduler that a run belongs to, for [`Job::start_tick`](super::Job::start_tick).
/// Ticks are times in whole seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tick(pub(super) TickTime);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TickTime {
    Scheduled(SystemTime),
    Fired {
        /// `None` for the time of the start.
        time: Option<SystemTime>,
        offset: Duration,
    },
}

impl Tick {
    /// The tick that is due by this host's clock when the job starts.
    ///
    /// For a cron job that is the latest scheduled time, and `offset` must be zero. Otherwise ticks
    /// are the multiples of the job's period since 1970 in UTC, plus `offset`, and a host that is
    /// early by a tenth of the period, and five minutes at most, gets the coming tick.
    pub fn clock(offset: Duration) -> Tick {
        Tick(TickTime::Fired { time: None, offset })
    }

    /// The tick that [`Tick::clock`] would have given at `time`, for work that has waited in a
    /// queue since then.
    pub fn fired(time: SystemTime, offset: Duration) -> Tick {
        let time = Some(time);
        Tick(TickTime::Fired { time, offset })
    }

    /// The tick at exactly `time`, for a scheduler that reports when a run was due. It suits any
    /// schedule.
    pub fn scheduled(time: SystemTime) -> Tick {
        Tick(TickTime::Scheduled(time))
    }
}

/// # Errors
/// `InvalidArgument`: the time is before 1970 or after 9999.
pub(super) fn since_epoch(time: SystemTime) -> Result<Duration> {
    let since = time.duration_since(UNIX_EPOCH).ok();
    let since = since.filter(|since| since.as_secs() <= MAX_UNIX_SECS);
    since
        .ok_or_else(|| Error::invalid("the time of a tick must be between the years 1970 and 9999"))
}

/// The latest ticks that a job has run, in seconds since 1970.
///
/// The highest tick alone would not do: a tick may arrive after a later one, and one host whose
/// clock is ahead would stop the job on all others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ticks {
    /// The tick of the record's run.
    pub last: i64,
    /// The ticks of the runs before it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    earlier: BTreeSet<i64>,
    /// Those of `earlier` whose run failed or died.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    failed: BTreeSet<i64>,
    /// The highest tick that was dropped from `earlier`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    forgotten: Option<i64>,
    /// The scheduled time after the highest of `earlier`, if that is higher than `last`. Clients up
    /// to 0.7.0 drop it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next: Option<i64>,
}

impl Ticks {
    /// The ticks of a job whose only run is that of `last`.
    pub(super) fn first(last: i64) -> Ticks {
        Ticks {
            last,
            earlier: BTreeSet::new(),
            failed: BTreeSet::new(),
            forgotten: None,
            next: None,
        }
    }

    /// Whether `tick` is remembered as run.
    pub(super) fn contains(&self, tick: i64) -> bool {
        tick == self.last || self.earlier.contains(&tick)
    }

    /// Whether the run of `tick` was earlier than the last, and has failed or died.
    pub(super) fn has_failed(&self, tick: i64) -> bool {
        self.failed.contains(&tick)
    }

    /// The earliest time at which a run can have been due after the latest tick before `tick`.
    /// `every_secs` is the period of the last run.
    pub(super) fn next_due(&self, every_secs: u64, tick: i64) -> i64 {
        let last = Some(self.last).filter(|last| *last < tick);
        match last.max(self.earlier.range(..tick).next_back().copied()) {
            Some(latest) if latest == self.last => latest.saturating_add_unsigned(every_secs),
            Some(latest) => latest + 1,
            None => tick,
        }
    }

    /// The newest tick up to `now` that has run, and the scheduled time after it. It is `last` if
    /// all are in the future. `every_secs` is the period of the last run.
    pub(super) fn newest(&self, every_secs: u64, now: i64) -> (i64, i64) {
        let earlier = self.earlier.range(..=now).next_back().copied();
        let newest = earlier.max(Some(self.last).filter(|last| *last <= now));
        let newest = newest.unwrap_or(self.last);
        let next = self.next.filter(|_| self.earlier.last() == Some(&newest));
        let by_period = newest.saturating_add_unsigned(every_secs);
        (newest, next.unwrap_or(by_period))
    }

    /// Whether an earlier run than the last has used up `tick`.
    ///
    /// # Errors
    /// `InvalidArgument`: the tick is older than all that are remembered.
    pub(super) fn used_earlier(&self, tick: i64, retry: bool) -> Result<bool> {
        if self.earlier.contains(&tick) && !failpoint!(RunTickTwice) {
            return Ok(!(retry && self.has_failed(tick)));
        }
        if tick != self.last && self.forgotten.is_some_and(|forgotten| tick <= forgotten) {
            return Err(Error::invalid(format!(
                "the tick is older than the job's latest {MAX_TICKS} ticks, so it may have run already; \
                 if a wrong clock caused those, delete the job's key"
            )));
        }
        Ok(false)
    }

    /// The ticks once a run of `tick` has followed the last run, whose period is `every_secs`.
    pub(super) fn followed_by(mut self, tick: i64, every_secs: u64, last_failed: bool) -> Ticks {
        let (highest, next) = self.newest(every_secs, i64::MAX);
        self.next = (tick < highest).then_some(next);
        self.earlier.insert(self.last);
        self.failed.extend(last_failed.then_some(self.last));
        self.earlier.remove(&tick);
        while self.earlier.len() >= MAX_TICKS {
            self.forgotten = self.forgotten.max(self.earlier.pop_first());
        }
        self.failed.retain(|tick| self.earlier.contains(tick));
        Ticks { last: tick, ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_ticks_are_remembered_and_older_ones_are_refused() {
        let run = |ticks: Ticks, tick: i64| ticks.followed_by(tick * 10, 10, true);
        let ticks = (1..100).fold(Ticks::first(0), run);
        assert_eq!((ticks.earlier.len(), ticks.failed.len()), (63, 63));
        let used = |tick| ticks.used_earlier(tick, false).ok();
        assert_eq!(
            [350, 355, 360, 980, 1000].map(used),
            [None, Some(false), Some(true), Some(true), Some(false)]
        );
    }

    #[test]
    fn a_tick_that_failed_is_free_for_a_retry_until_it_has_succeeded() {
        let ticks = Ticks::first(1).followed_by(2, 1, true);
        assert_eq!(ticks.used_earlier(1, false).ok(), Some(true));
        assert_eq!(ticks.used_earlier(1, true).ok(), Some(false));
        let ticks = ticks.followed_by(1, 1, false).followed_by(3, 1, false);
        let stored = serde_json::to_string(&ticks).expect("numbers are JSON");
        assert_eq!(stored, r#"{"last":3,"earlier":[1,2]}"#);
    }

    #[test]
    fn the_time_after_the_newest_tick_outlasts_runs_of_older_ones() {
        let ticks = Ticks::first(50).followed_by(40, 30, false);
        let ticks = ticks.followed_by(30, 10, false);
        assert_eq!(ticks.newest(10, 60), (50, 80));
        assert_eq!(ticks.followed_by(80, 10, false).newest(10, 80), (80, 90));
    }
}
