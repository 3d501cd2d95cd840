//! The two kinds of timestamp in a backup. [`Time`] comes from the wall clock of the backup agent's
//! host, and is used to resolve `--time`. [`RunTime`] comes from monotonic clocks, and determines
//! the age of objects.

use std::fmt;
use std::time::Duration;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::Offset;

/// ISO 8601 without the colons, which some file systems refuse.
const IN_NAMES: &str = "%Y%m%dT%H%M%S%.3fZ";

/// A point in time. It prints in the form of RFC 3339, without losing precision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub(crate) i64);

impl Time {
    /// Rounded up, so that whatever has happened is not later.
    pub(crate) fn now() -> Time {
        Time(Timestamp::now().as_millisecond() + 1)
    }

    /// The time since `earlier`, or zero.
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0).max(0).unsigned_abs())
    }

    pub(crate) fn in_name(self) -> impl fmt::Display {
        self.date().strftime(IN_NAMES)
    }

    pub(crate) fn from_name(text: &str) -> Option<Time> {
        let date = DateTime::strptime(IN_NAMES, text).ok()?;
        let time = Time::from(Offset::UTC.to_timestamp(date).ok()?);
        // The parser accepts any number of decimals.
        (time.in_name().to_string() == text).then_some(time)
    }

    fn date(self) -> Timestamp {
        Timestamp::from_millisecond(self.0).unwrap_or_default()
    }
}

impl From<Timestamp> for Time {
    fn from(date: Timestamp) -> Time {
        Time(date.as_millisecond())
    }
}

impl fmt::Display for Time {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:.3}", self.date())
    }
}

/// For how many milliseconds backup agents have run on a backup. Each continues from the highest
/// count that is stored, so no change of a wall clock makes anything old. Objects of format 1 have
/// the count 0.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_has_exactly_three_decimals() {
        let time = Time(1_798_313_585_000);
        assert_eq!(time.to_string(), "2026-12-26T19:33:05.000Z");
        assert_eq!(Time::from_name("20261226T193305.000Z"), Some(time));
        assert_eq!(Time::from_name("20261226T193305.0Z"), None);
    }
}
