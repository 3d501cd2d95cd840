//! Parses a point in time as people type it.

use chrono::{DateTime, Local, NaiveDateTime, TimeDelta, TimeZone, Utc};

use crate::duration;

const FORMS: &str =
    "give a time such as 2026-01-02T15:04:05Z, the local '2026-01-02 15:04' or 15:04, or '10m ago'";

/// A point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The time.
    pub time: DateTime<Utc>,
    /// Whether the same text means another time when it is parsed again.
    pub is_relative: bool,
}

/// Parses a time with or without a date and a zone, or a duration before now. The defaults are today and the local zone.
///
/// # Errors
/// The text has none of these forms, or daylight saving time makes it ambiguous.
pub fn parse(text: &str) -> Result<Moment, String> {
    parse_at(text.trim(), &Local::now())
}

fn parse_at<Zone: TimeZone>(text: &str, now: &DateTime<Zone>) -> Result<Moment, String> {
    let (time, is_relative) = match text.strip_suffix("ago") {
        Some(age) => (before(now, age).ok_or(FORMS)?, true),
        None => (absolute(text, now)?, false),
    };
    Ok(Moment { time, is_relative })
}

fn before<Zone: TimeZone>(now: &DateTime<Zone>, age: &str) -> Option<DateTime<Utc>> {
    let mut age = age.replace(' ', "");
    for unit in ["second", "sec", "minute", "min", "hour", "day"] {
        age = age
            .replace(&format!("{unit}s"), unit)
            .replace(unit, &unit[..1]);
    }
    let age = TimeDelta::from_std(duration::parse_with_days(&age).ok()?).ok()?;
    now.to_utc().checked_sub_signed(age)
}

fn absolute<Zone: TimeZone>(text: &str, now: &DateTime<Zone>) -> Result<DateTime<Utc>, String> {
    let text = text.replace("UTC", "Z").replacen('T', " ", 1);
    let text = match (text.find('-'), text.find(':')) {
        (_, None) => format!("{text} 00:00"),
        (Some(dash), Some(colon)) if dash < colon => text,
        _ => format!("{} {text}", now.date_naive()),
    };
    for form in ["%F %T%.f", "%F %R"] {
        if let Ok(time) = DateTime::parse_from_str(&text, &format!("{form} %#z")) {
            return Ok(time.to_utc());
        }
        if let Ok(time) = NaiveDateTime::parse_from_str(&text, form) {
            let time = now.timezone().from_local_datetime(&time).single();
            let unclear =
                "the local clock skips or repeats this time: add the offset, such as +01:00";
            return Ok(time.ok_or(unclear)?.to_utc());
        }
    }
    Err(FORMS.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_type_them() {
        let now = DateTime::parse_from_rfc3339("2026-01-02T15:04:05+02:00").expect("a time");
        for (text, meant) in [
            ("2026-01-01T10:00:00.25Z", "2026-01-01 10:00:00.250 UTC"),
            ("2026-01-01T10:00:00-05:00", "2026-01-01 15:00:00 UTC"),
            ("2026-01-01 10:00:00 +0100", "2026-01-01 09:00:00 UTC"),
            ("2026-01-01 10:00 UTC", "2026-01-01 10:00:00 UTC"),
            ("2026-01-01 10:00:30", "2026-01-01 08:00:30 UTC"),
            ("2026-01-01T10:00", "2026-01-01 08:00:00 UTC"),
            ("2026-01-01", "2025-12-31 22:00:00 UTC"),
            ("14:30", "2026-01-02 12:30:00 UTC"),
            ("10m ago", "2026-01-02 12:54:05 UTC"),
            ("1 day 2 hours ago", "2026-01-01 11:04:05 UTC"),
            ("5 seconds ago", "2026-01-02 13:04:00 UTC"),
        ] {
            let moment = parse_at(text, &now).expect(text);
            assert_eq!(moment.time.to_string(), meant, "{text}");
            assert_eq!(moment.is_relative, text.ends_with("ago"));
        }
        for text in ["", "10m", "ago", "yesterday", "2026-13-01", "25:00", "17"] {
            assert_eq!(parse_at(text, &now), Err(FORMS.to_owned()), "{text}");
        }
    }
}
