//! The schedule of a job, and which of its ticks a caller is due for. This file does no I/O.

use std::time::{Duration, SystemTime};

use super::cron::Cron;
use super::tick::{MAX_TICKS, Tick, TickTime, since_epoch};
use crate::types::error::{Error, Result};

/// The most that a host may be early for the next period.
const MAX_EARLY: Duration = Duration::from_secs(5 * 60);

/// The same for a cron schedule. The caller uses the clock of its scheduler, so only a timer's
/// drift makes it early.
const MAX_EARLY_FOR_CRON: Duration = Duration::from_secs(5);

/// When a job is due.
#[derive(Clone, Debug)]
pub(super) enum Schedule {
    /// A period in whole seconds.
    Every(Duration),
    #[cfg_attr(not(feature = "cron"), allow(dead_code))]
    Cron(Box<Cron>),
}

/// The tick that a caller is due for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Due {
    /// In seconds since 1970.
    pub tick: i64,
    /// The time until the next tick.
    pub every: Duration,
    /// How long a caller that is early for a cron schedule must wait.
    pub early_by: Duration,
}

impl Schedule {
    /// # Errors
    /// `InvalidArgument`: the tick's time is out of range, or it has an offset although the
    /// schedule is a cron expression.
    pub(super) fn due(&self, tick: Tick, now: SystemTime) -> Result<Due> {
        let (mut early_by, now) = (Duration::ZERO, since_epoch(now)?);
        let or_now = |time: Option<SystemTime>| time.map_or(Ok(now), since_epoch);
        let tick = match (tick.0, self) {
            (TickTime::Scheduled(time), _) => secs(since_epoch(time)?),
            (TickTime::Fired { time, offset }, Schedule::Every(every)) => {
                let latest = secs(or_now(time)? + early(*every));
                let period = every.as_secs().max(1);
                let offset = (offset.as_secs() % period).cast_signed();
                latest - (latest - offset).rem_euclid(period.cast_signed())
            }
            (TickTime::Fired { time, offset }, Schedule::Cron(cron)) => {
                if !offset.is_zero() {
                    return Err(Error::invalid("the tick of a cron schedule has no offset"));
                }
                let fired = or_now(time)?;
                let last = cron.back_from(secs(fired)).next();
                let last = last.ok_or_else(out_of_range)?;
                let allowed = MAX_EARLY_FOR_CRON.min(self.period_after(last)? / 10);
                let next = cron.after(last).ok_or_else(out_of_range)?;
                if secs(fired + allowed) < next {
                    last
                } else {
                    let until_next = Duration::from_secs(next.unsigned_abs()).saturating_sub(now);
                    early_by = until_next.min(allowed);
                    next
                }
            }
        };
        let every = self.period_after(tick)?;
        Ok(Due {
            tick,
            every,
            early_by,
        })
    }

    /// Describes a firing that is far from every scheduled time. A period allows any time.
    pub(super) fn mismatch(&self, tick: Tick, now: SystemTime) -> Option<String> {
        let TickTime::Fired { time, .. } = tick.0 else {
            return None;
        };
        let fired = secs(since_epoch(time.unwrap_or(now)).ok()?);
        self.cron()?.mismatch(fired, self.due(tick, now).ok()?.tick)
    }

    fn period_after(&self, tick: i64) -> Result<Duration> {
        match self {
            Schedule::Every(every) => Ok(*every),
            Schedule::Cron(cron) => {
                let next = cron.after(tick).ok_or_else(out_of_range)?;
                Ok(Duration::from_secs(next.abs_diff(tick)))
            }
        }
    }

    /// The tick that was due at `time`, for the caller of `tick`, whose ticks have the same offset.
    pub(super) fn due_at(&self, time: SystemTime, tick: i64) -> Result<i64> {
        let offset = match self {
            Schedule::Every(_) => Duration::from_secs(tick.unsigned_abs()),
            Schedule::Cron(_) => Duration::ZERO,
        };
        Ok(self.due(Tick::fired(time, offset), time)?.tick)
    }

    /// The latest scheduled times in `from..tick`. A period has none, because its scheduler need
    /// not fire in each one.
    pub(super) fn times_between(&self, from: i64, tick: i64) -> Vec<i64> {
        match self {
            Schedule::Every(_) => Vec::new(),
            Schedule::Cron(cron) => {
                let times = cron.back_from(tick - 1).take(MAX_TICKS);
                times.take_while(|time| *time >= from).collect()
            }
        }
    }

    pub(super) fn cron(&self) -> Option<&Cron> {
        match self {
            Schedule::Every(_) => None,
            Schedule::Cron(cron) => Some(cron),
        }
    }
}

/// How long before the end of a period a caller counts for the next one. Without it, a host that
/// starts the job a little earlier than the host of the last run would skip a period.
pub(super) fn early(every: Duration) -> Duration {
    MAX_EARLY.min(every / 10)
}

fn secs(since_epoch: Duration) -> i64 {
    since_epoch.as_secs().cast_signed()
}

fn out_of_range() -> Error {
    Error::invalid("the cron schedule has no scheduled time near the time of this tick")
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;
    use crate::process::MAX_UNIX_SECS;

    const MINUTE: Duration = Duration::from_secs(60);

    fn tick_of(every: Duration, tick: Tick) -> Option<i64> {
        Some(Schedule::Every(every).due(tick, UNIX_EPOCH).ok()?.tick)
    }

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
            assert_eq!(tick_of(MINUTE * every, fired), Some(tick * 60));
        }
    }

    #[test]
    fn a_firing_far_from_every_tick_is_described_with_both_times() {
        let cron = Cron::new("0 9 * * 0-4", Some("UTC")).expect("it is valid");
        let schedule = Schedule::Cron(Box::new(cron));
        let at = |time| schedule.mismatch(Tick::clock(Duration::ZERO), time);
        let sunday = UNIX_EPOCH + MINUTE * 60 * (3 * 24 + 9);
        assert_eq!(
            (at(sunday - MINUTE / 20), at(sunday + MINUTE / 2)),
            (None, None)
        );
        assert!(at(sunday + MINUTE).is_some());
        let friday = sunday + MINUTE * 60 * 24 * 5;
        let text = at(friday).expect("Friday has no tick");
        assert!(text.contains("Fri 1970-01-09 09:00:00 UTC"), "{text}");
        assert!(text.contains("Thu 1970-01-08 09:00:00 UTC"), "{text}");
        for queued in [Tick::fired(sunday, Duration::ZERO), Tick::scheduled(sunday)] {
            assert_eq!(schedule.mismatch(queued, friday), None);
        }
    }

    #[test]
    fn scheduled_tick_is_truncated_to_seconds() {
        let at = |time| tick_of(MINUTE, Tick::scheduled(time));
        assert_eq!(at(UNIX_EPOCH + Duration::from_millis(61_900)), Some(61));
        assert_eq!(at(UNIX_EPOCH - MINUTE), None);
        let too_late = Duration::from_secs(MAX_UNIX_SECS + 1);
        assert_eq!(at(UNIX_EPOCH + too_late), None);
    }

    #[test]
    fn a_host_that_is_seconds_early_for_a_cron_schedule_waits_for_the_scheduled_time() {
        let cron = Cron::new("0 1,2 * * *", Some("UTC")).expect("it is valid");
        let schedule = Schedule::Cron(Box::new(cron));
        for (now, tick, every_hours, early_by) in [
            (3600, 3600, 1, 0),
            (7194, 3600, 1, 0),
            (7197, 7200, 23, 3),
            (7200, 7200, 23, 0),
        ] {
            let now = UNIX_EPOCH + Duration::from_secs(now);
            let due = Due {
                tick,
                every: MINUTE * 60 * every_hours,
                early_by: Duration::from_secs(early_by),
            };
            assert_eq!(schedule.due(Tick::clock(Duration::ZERO), now), Ok(due));
            assert!(schedule.due(Tick::clock(MINUTE), now).is_err());
        }
    }
}
