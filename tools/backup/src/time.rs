//! The two kinds of timestamp in a backup. [`Time`] comes from the wall clock of the backup agent's host, and is used
//! to resolve `--time`. [`RunTime`] comes from monotonic clocks, and determines the age of objects.

use std::fmt;
use std::time::Duration;

use chrono::{DateTime, NaiveDateTime, SecondsFormat, TimeZone, Utc};

/// ISO 8601 without the colons, which some file systems refuse.
const IN_NAMES: &str = "%Y%m%dT%H%M%S%.3fZ";

/// A point in time. It prints in the form of RFC 3339, without losing precision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub(crate) i64);

impl Time {
    /// Rounded up, so that whatever has happened is not later.
    pub(crate) fn now() -> Time {
        Time(Utc::now().timestamp_millis() + 1)
    }

    /// The time since `earlier`, or zero.
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0).max(0).unsigned_abs())
    }

    pub(crate) fn in_name(self) -> impl fmt::Display {
        self.date().format(IN_NAMES)
    }

    pub(crate) fn from_name(text: &str) -> Option<Time> {
        let date = NaiveDateTime::parse_from_str(text, IN_NAMES).ok()?;
        Some(date.and_utc().into())
    }

    fn date(self) -> DateTime<Utc> {
        DateTime::from_timestamp_millis(self.0).unwrap_or_default()
    }
}

impl<Zone: TimeZone> From<DateTime<Zone>> for Time {
    fn from(date: DateTime<Zone>) -> Time {
        Time(date.timestamp_millis())
    }
}

impl fmt::Display for Time {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.date().to_rfc3339_opts(SecondsFormat::Millis, true))
    }
}

/// For how many milliseconds backup agents have run on a backup. Each continues from the highest count that is stored,
/// so no change of a wall clock makes anything old. Objects of format 1 have the count 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunTime(pub(crate) u64);

impl RunTime {
    pub(crate) fn after(self, duration: Duration) -> RunTime {
        let millis = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        RunTime(self.0.saturating_add(millis))
    }

    /// The time since `earlier`, or zero.
    pub(crate) fn since(self, earlier: RunTime) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}
