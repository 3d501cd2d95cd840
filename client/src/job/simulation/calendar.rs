//! The scheduled times of some cron expressions in Berlin in 2027, computed without the cron and
//! time zone libraries.

use std::ops::Range;

pub(super) const ZONE: &str = "Europe/Berlin";

/// 1 January 2027 in UTC, a Friday.
pub(super) const NEW_YEAR: i64 = 1_798_761_600;

pub(super) const DAY: i64 = 86_400;
const HOUR: i64 = 3600;

/// From 28 March to 31 October, each at 01:00 UTC.
pub(super) const SUMMER: Range<i64> = NEW_YEAR + 86 * DAY + HOUR..NEW_YEAR + 303 * DAY + HOUR;

/// The days on which months begin, counted from the new year.
const MONTHS: [i64; 14] = [
    0, 31, 59, 90, 120, 151, 181, 212, 243, 273, 304, 334, 365, 396,
];

pub(super) const NIGHTLY: &str = "30 2 * * *";
pub(super) const HOURLY: &str = "30 * * * *";
pub(super) const MONTHLY: &str = "0 0 1 * *";
pub(super) const WEEKDAYS: &str = "0 9,17 * * 1-5";
pub(super) const FOUR_A_DAY: &str = "0 */6 * * *";

/// The scheduled times from `from` on.
pub(super) fn times(expression: &str, from: i64) -> impl Iterator<Item = i64> {
    let half_hours = (from / 1800 + 1..).map(|count| count * 1800);
    half_hours.filter(move |time| is_scheduled(expression, *time))
}

fn is_scheduled(expression: &str, time: i64) -> bool {
    let local = time - NEW_YEAR
        + if SUMMER.contains(&time) {
            2 * HOUR
        } else {
            HOUR
        };
    let (day, hour, minute) = (local / DAY, local % DAY / HOUR, local % HOUR / 60);
    match expression {
        // In spring there is no 02:30, and in autumn there are two.
        NIGHTLY => time == SUMMER.start || (hour, minute) == (2, 30) && time != SUMMER.end + 1800,
        HOURLY => minute == 30,
        MONTHLY => (hour, minute) == (0, 0) && MONTHS.contains(&day),
        WEEKDAYS => matches!((hour, minute), (9 | 17, 0)) && !matches!(day % 7, 1 | 2),
        FOUR_A_DAY => hour % 6 == 0 && minute == 0,
        _ => unreachable!("the calendar lacks {expression}"),
    }
}
