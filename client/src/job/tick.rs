//! The ticks of a scheduler: how a caller names one, and which of them a job has run. This file sends nothing.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::error::{Error, Result};
use crate::process::MAX_UNIX_SECS;

/// How many ticks a record remembers. They take about 700 bytes.
const MAX_TICKS: usize = 64;

/// The most that a host may be early for the next period.
const MAX_EARLY: Duration = Duration::from_secs(5 * 60);

/// The tick of a scheduler that a run belongs to, for [`Job::start_tick`](super::Job::start_tick). Ticks are times in
/// whole seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tick(Source);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    Scheduled(SystemTime),
    Fired {
        /// `None` for the time of the start.
        time: Option<SystemTime>,
        offset: Duration,
    },
}

impl Tick {
    /// The tick that is due by this host's clock when the job starts. Ticks are the multiples of the job's period since
    /// 1970 in UTC, plus `offset`. A host that is early by a tenth of the period, and five minutes at most, gets the
    /// coming tick.
    pub fn clock(offset: Duration) -> Tick {
        Tick(Source::Fired { time: None, offset })
    }

    /// The tick that [`Tick::clock`] would have given at `time`, for work that has waited in a queue since then.
    pub fn fired(time: SystemTime, offset: Duration) -> Tick {
        let time = Some(time);
        Tick(Source::Fired { time, offset })
    }

    /// The tick at exactly `time`, for a scheduler that tells when a run was due. It suits any schedule.
    pub fn scheduled(time: SystemTime) -> Tick {
        Tick(Source::Scheduled(time))
    }

    /// The tick in seconds since 1970, for a job whose period is `every`.
    ///
    /// # Errors
    /// `InvalidArgument`: the time is before 1970 or after 9999.
    pub(super) fn unix_secs(self, every: Duration) -> Result<i64> {
        match self.0 {
            Source::Scheduled(time) => Ok(since_epoch(time)?.as_secs().cast_signed()),
            Source::Fired { time, offset } => {
                let time = since_epoch(time.unwrap_or_else(SystemTime::now))?;
                let latest = (time + early(every)).as_secs().cast_signed();
                let period = every.as_secs().max(1);
                let offset = (offset.as_secs() % period).cast_signed();
                Ok(latest - (latest - offset).rem_euclid(period.cast_signed()))
            }
        }
    }
}

/// How long before the end of a period a caller counts for the next one. Without it, a host that starts the job a
/// little earlier than the host of the last run would skip a period.
pub(super) fn early(every: Duration) -> Duration {
    MAX_EARLY.min(every / 10)
}

fn since_epoch(time: SystemTime) -> Result<Duration> {
    let since = time.duration_since(UNIX_EPOCH).ok();
    let since = since.filter(|since| since.as_secs() <= MAX_UNIX_SECS);
    since
        .ok_or_else(|| Error::invalid("the time of a tick must be between the years 1970 and 9999"))
}

/// The latest ticks that a job has run, in seconds since 1970.
///
/// The highest tick alone would not do: a tick may arrive after a later one, and one host whose clock is ahead would
/// stop the job on all others.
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
}

impl Ticks {
    /// The ticks of a job whose only run is that of `last`.
    pub(super) fn first(last: i64) -> Ticks {
        Ticks {
            last,
            earlier: BTreeSet::new(),
            failed: BTreeSet::new(),
            forgotten: None,
        }
    }

    /// Whether an earlier run than the last has used up `tick`.
    ///
    /// # Errors
    /// `InvalidArgument`: the tick is older than all that are remembered.
    pub(super) fn used_earlier(&self, tick: i64, retry: bool) -> Result<bool> {
        if self.earlier.contains(&tick) {
            return Ok(!(retry && self.failed.contains(&tick)));
        }
        if tick != self.last && self.forgotten.is_some_and(|forgotten| tick <= forgotten) {
            return Err(Error::invalid(format!(
                "the tick is older than the job's latest {MAX_TICKS} ticks, so it may have run already; \
                 if a wrong clock caused those, delete the job's key"
            )));
        }
        Ok(false)
    }

    /// The ticks once a run of `tick` has followed the last run.
    pub(super) fn followed_by(mut self, tick: i64, last_failed: bool) -> Ticks {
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

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn a_host_gets_the_tick_that_is_due_or_that_comes_soon() {
        // All in minutes.
        for (every, offset, fired, tick) in [
            (60, 0, 600, 600),
            (60, 0, 595, 600),
            (60, 0, 594, 540),
            (60, 0, 654, 600),
            (10, 0, 599, 600),
            (10, 0, 598, 590),
            (60, 50, 610, 590),
            (60, 110, 610, 590),
            (60, 50, 0, -10),
        ] {
            let fired = Tick::fired(UNIX_EPOCH + MINUTE * fired, MINUTE * offset);
            assert_eq!(fired.unix_secs(MINUTE * every).ok(), Some(tick * 60));
        }
    }

    #[test]
    fn a_scheduled_tick_is_its_own_time_in_whole_seconds() {
        let at = |time| Tick::scheduled(time).unix_secs(MINUTE).ok();
        assert_eq!(at(UNIX_EPOCH + Duration::from_millis(61_900)), Some(61));
        assert_eq!(at(UNIX_EPOCH - MINUTE), None);
        let too_late = Duration::from_secs(MAX_UNIX_SECS + 1);
        assert_eq!(at(UNIX_EPOCH + too_late), None);
    }

    #[test]
    fn the_latest_ticks_are_remembered_and_older_ones_are_refused() {
        let run = |ticks: Ticks, tick: i64| ticks.followed_by(tick * 10, true);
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
        let ticks = Ticks::first(1).followed_by(2, true);
        assert_eq!(ticks.used_earlier(1, false).ok(), Some(true));
        assert_eq!(ticks.used_earlier(1, true).ok(), Some(false));
        let ticks = ticks.followed_by(1, false).followed_by(3, false);
        let stored = serde_json::to_string(&ticks).expect("numbers are JSON");
        assert_eq!(stored, r#"{"last":3,"earlier":[1,2]}"#);
    }
}
