//! Parses and formats points in time. The parser takes what people type, or paste from `date`, a
//! log or an alert. A text with two meanings is refused.

mod fields;
mod local_zone;
mod rfc3339;
mod zones;

use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp, ZonedDateTime};

use fields::Fields;
pub use local_zone::local_zone;
pub use rfc3339::{format, format_in_zone, format_unix_secs};

const FORMS: &str =
    "give a time such as 2026-01-02T15:04:05Z, the local '2026-01-02 15:04' or 15:04, or '10m ago'";

/// A point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParsedTime {
    /// The time.
    pub time: Timestamp,
    /// Whether the same text means this time on every host and every day.
    pub is_universal: bool,
}

/// Parses a time with or without a date and a zone, a Unix time, or a duration before now. The
/// defaults are today and the local zone.
///
/// # Errors
/// The text has none of these forms, or its date, its zone or daylight saving time makes it
/// ambiguous. It depends on the local zone, and that is unknown.
pub fn parse(text: &str) -> Result<ParsedTime, String> {
    let now = Timestamp::now();
    let in_zone = |zone| parse_at(text, &ZonedDateTime::new(now, zone));
    let time = match local_zone() {
        Ok(zone) => in_zone(zone)?,
        Err(unknown) => {
            let time = in_zone(TimeZone::UTC)?;
            if in_zone(Offset::constant(1).to_time_zone()) != Ok(time) {
                return Err(unknown);
            }
            time
        }
    };
    let is_universal = parse_universal(text).is_some();
    Ok(ParsedTime { time, is_universal })
}

/// Like [`parse`], but only for a text that means the same time on every host and every day.
pub fn parse_universal(text: &str) -> Option<Timestamp> {
    // Whatever the text leaves out differs between these two.
    let here = ZonedDateTime::new(Timestamp::UNIX_EPOCH, TimeZone::UTC);
    let later = Timestamp::UNIX_EPOCH + SignedDuration::from_hours(800 * 24);
    let there = ZonedDateTime::new(later, Offset::from_seconds(60).ok()?.to_time_zone());
    let time = parse_at(text, &here).ok()?;
    (parse_at(text, &there).ok()? == time).then_some(time)
}

fn parse_at(text: &str, now: &ZonedDateTime) -> Result<Timestamp, String> {
    let is_wrapping = |letter: char| letter.is_whitespace() || "\"'[]".contains(letter);
    let text = text.trim_matches(is_wrapping).to_lowercase();
    match (text.strip_suffix("ago"), unix_time(&text)) {
        _ if text == "now" => Ok(now.timestamp()),
        (Some(age), _) => Ok(before(now, age).ok_or(FORMS)?),
        (None, Some(time)) => Ok(time),
        (None, None) => Fields::read(&text)?.time(now),
    }
}

fn before(now: &ZonedDateTime, age: &str) -> Option<Timestamp> {
    // Without its space, `1 2m` would be twelve minutes.
    let is_numeric = |letter: char| letter.is_ascii_digit() || letter == '.';
    let words = Vec::from_iter(age.split_whitespace());
    if words
        .windows(2)
        .any(|it| it[0].ends_with(is_numeric) && it[1].starts_with(is_numeric))
    {
        return None;
    }
    let mut age = words.concat();
    for unit in [
        "second", "sec", "minute", "min", "hour", "hr", "day", "week", "wk",
    ] {
        age = age
            .replace(&format!("{unit}s"), unit)
            .replace(unit, &unit[..1]);
    }
    if let Some((weeks, rest)) = age.split_once('w') {
        let weeks: f64 = weeks
            .parse()
            .ok()
            .filter(|_| weeks.chars().all(is_numeric))?;
        age = format!("{}d{rest}", weeks * 7.0);
    }
    let age = keystead_duration::parse_with_days(&age).ok()?;
    now.timestamp().checked_sub(age).ok()
}

/// Seconds since 1970 after `@`. Without it, ten digits are seconds, and 13, 16 or 19 have their
/// fraction too.
fn unix_time(text: &str) -> Option<Timestamp> {
    let number = text.strip_prefix('@').unwrap_or(text);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let (secs, fraction) = match whole.len() {
        13 | 16 | 19 if fraction.is_empty() => whole.split_at_checked(10)?,
        10 => (whole, fraction),
        _ => text.starts_with('@').then_some((whole, fraction))?,
    };
    Timestamp::new(
        fields::number::<u32>(secs)?.into(),
        fields::nanos(fraction)?,
    )
    .ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::{Index, select};

    use super::*;

    /// Forms with a date and a time of day to the second. `ZONE` stands for one of [`ZONE_FORMS`].
    const TIME_FORMS: &[&str] = &[
        "%F %T ZONE",
        "%FT%T%.3f ZONE",
        "%a %b %e %T ZONE %Y",
        "%a, %d %b %Y %T ZONE",
        "%B %d, %Y, %I:%M:%S %p ZONE",
        "[%d/%b/%Y:%T ZONE]",
        "%d.%m.%Y %T ZONE",
    ];
    const ZONE_FORMS: &[&str] = &[
        "%z",
        "%:z",
        "GMT%z",
        "UTC%:z",
        "UTC %:z",
        "(UTC%:z)",
        "(GMT %:z)",
        "(%z)",
        "%z %z",
    ];

    fn zoned(text: &str) -> ZonedDateTime {
        text.parse().expect("a time with a zone")
    }

    fn instant() -> impl Strategy<Value = ZonedDateTime> {
        (0..4_000_000_000_i64, -48..=56).prop_map(|(secs, quarter_hours)| {
            let offset = Offset::from_seconds(quarter_hours * 900).expect("a real offset");
            let time = Timestamp::from_second(secs).expect("in range");
            time.to_zoned_datetime(offset.to_time_zone())
        })
    }

    fn spelled() -> impl Strategy<Value = (ZonedDateTime, String)> {
        (instant(), select(TIME_FORMS), select(ZONE_FORMS)).prop_map(|(time, form, zone)| {
            let text = time.strftime(&form.replace("ZONE", zone)).to_string();
            (time, text)
        })
    }

    proptest! {
        #[test]
        fn a_time_with_a_zone_means_the_same_everywhere((time, text) in spelled(), now in instant()) {
            prop_assert_eq!(parse_at(&text, &now), Ok(time.timestamp()));
        }

        #[test]
        fn no_word_is_ignored(
            (time, text) in spelled(),
            word in select(&["soon", "(soon)", "(Europe/Nowhere)", "m=soon", "(+15:00)", "(10:00)", "7", "(yesterday)"][..]),
            place in any::<Index>(),
        ) {
            let mut words = Vec::from_iter(text.split_whitespace());
            // Only what follows JavaScript's offset in parentheses is taken for the name of the
            // zone.
            let places = words.len() + usize::from(!text.contains(" GMT"));
            words.insert(place.index(places), word);
            let text = words.join(" ");
            prop_assert!(parse_at(&text, &time).is_err(), "{}", text);
        }
    }

    #[test]
    fn times_are_read_as_people_type_them() {
        let now = zoned("2026-01-02T15:04:05[+02:00]");
        for (text, meant) in [
            ("2026-01-01T10:00:00.25Z", "2026-01-01T10:00:00.25Z"),
            ("2026-01-01T10:00:00-05:00", "2026-01-01T15:00:00Z"),
            ("2026-01-01 10:00:00 +0100", "2026-01-01T09:00:00Z"),
            ("2026-01-01 10:00 UTC", "2026-01-01T10:00:00Z"),
            ("2026-01-01 10:00:30", "2026-01-01T08:00:30Z"),
            ("2026-01-01T10:00", "2026-01-01T08:00:00Z"),
            ("2026-01-01", "2025-12-31T22:00:00Z"),
            ("14:30", "2026-01-02T12:30:00Z"),
            ("2026-01-01 10:00:00 (UTC)", "2026-01-01T10:00:00Z"),
            ("2026-01-01 10:00:00(CET)", "2026-01-01T09:00:00Z"),
            ("01:00 NZDT", "2026-01-02T12:00:00Z"),
            ("10m ago", "2026-01-02T12:54:05Z"),
            ("1 day 2 hours ago", "2026-01-01T11:04:05Z"),
            ("1 week ago", "2025-12-26T13:04:05Z"),
            ("2 weeks 2 hrs ago", "2025-12-19T11:04:05Z"),
            ("2026-07-01 10:00 Europe/Berlin", "2026-07-01T08:00:00Z"),
            ("yesterday 9am (America/New_York)", "2026-01-01T14:00:00Z"),
            (
                "2026-10-25T02:30+01:00[Europe/Berlin]",
                "2026-10-25T01:30:00Z",
            ),
            ("5 seconds ago", "2026-01-02T13:04:00Z"),
        ] {
            let time = parse_at(text, &now).expect(text);
            assert_eq!(time.to_string(), meant, "{text}");
        }
    }

    #[test]
    fn times_are_read_as_programs_print_them() {
        let now = zoned("2027-01-02T15:04:05[+05:30]");
        for text in [
            "Sat Dec 26 19:33:05 UTC 2026",
            "Sat Dec 26 08:33:05 PM CET 2026",
            "Sat 26 Dec 2026 11:33:05 AM PST",
            "Sun Dec 27 01:03:05 IST 2026",
            "Sat Dec 26 16:33:05 -03 2026",
            "Sat, 26 Dec 2026 19:33:05 GMT",
            "Sat, 26 Dec 2026 14:33:05 -0500 (Eastern Standard Time)",
            "Sat Dec 26 2026 20:33:05 GMT+0100 (Central European Standard Time)",
            "Saturday, December 26th, 2026 at 7:33:05\u{202f}PM UTC",
            "2026-12-26 20:33:05 +0100 CET m=+0.000123",
            "2026-12-26t19:33:05z",
            "2026-12-26 19:33:05,000 UTC",
            "\"2026-12-26T21:33:05.000000000+02\"",
            "20261226T193305Z",
            "20261226T203305.000+0100",
            "[26/Dec/2026:19:33:05 +0000]",
            "2026/12/27 01:03:05",
            "27.12.2026 01:03:05",
            "12/27/2026, 1:03:05 AM",
            "27/12/2026 01:03:05",
            "Dec 27 01:03:05",
            "I1227 01:03:05.000000",
            "@1798313585",
            "1798313585.0",
            "1798313585000",
        ] {
            let time = parse_at(text, &now).expect(text);
            assert_eq!(time.to_string(), "2026-12-26T19:33:05Z", "{text}");
        }
        let yesterday = parse_at("yesterday 12am", &now).expect("a time");
        assert_eq!(yesterday.to_string(), "2026-12-31T18:30:00Z");
    }

    #[test]
    fn a_local_time_that_is_skipped_or_repeated_needs_its_offset() {
        let now = zoned("2026-12-01T12:00[Europe/Berlin]");
        for text in ["2026-03-29 02:30", "2026-10-25 02:30"] {
            let error = parse_at(text, &now).expect_err(text);
            assert!(error.contains("skips or repeats"), "{text}: {error}");
        }
        for (text, meant) in [
            ("2026-07-01 02:30", "2026-07-01T00:30:00Z"),
            ("2026-10-25 02:30 CET", "2026-10-25T01:30:00Z"),
        ] {
            assert_eq!(parse_at(text, &now).expect(text).to_string(), meant);
        }
    }

    #[test]
    fn the_last_day_of_the_calendar_is_accepted() {
        assert_eq!(
            parse_universal("9999-12-31T23:59:59Z"),
            Some(Timestamp::MAX)
        );
    }

    #[test]
    fn a_universal_time_has_its_whole_date_and_its_zone() {
        for text in [
            "2026-10-25T02:30:00+02:00",
            "Sun Oct 25 02:30:00 CEST 2026",
            "@1792888200",
        ] {
            let time = parse_universal(text).expect(text);
            assert_eq!(time.to_string(), "2026-10-25T00:30:00Z", "{text}");
        }
        for text in [
            "2026-10-25 02:30",
            "2026-10-25",
            "02:30Z",
            "Oct 25 02:30 UTC",
            "now",
            "1h ago",
        ] {
            assert_eq!(parse_universal(text), None, "{text}");
        }
    }

    #[test]
    fn a_text_without_exactly_one_meaning_is_refused() {
        let now = zoned("2026-01-02T15:04:05[+02:00]");
        for (text, expected) in [
            ("01/02/2026 10:00", "day or the month"),
            ("2026-01-01 10:00 CST", "offset"),
            ("Mon Dec 26 19:33:05 UTC 2026", "is a Sat"),
            (
                "2026-01-01 10:00 +0100 PST",
                "contradicts the offset +01:00",
            ),
            ("2026-01-01 10:00 GMT+0100 (UTC)", "contradicts"),
            ("2026-01-01T10:00:00Z +01:00", "contradicts"),
            ("2026-01-01 10:00 (Central European Time)", FORMS),
            ("2026-01-01 10:00 +100", FORMS),
            ("10:00:00.123456789.5", FORMS),
            ("2016-12-31T23:59:60Z", FORMS),
            ("yesterday", "add the time of day"),
            ("10:00 Europe/Berln", "not a known time zone"),
            ("2026-07-01 10:00 +01:00 Europe/Berlin", "contradicts"),
            ("2026-10-25 02:30 Europe/Berlin", "skips or repeats"),
            ("1 2m ago", FORMS),
            ("12:00-13:00", FORMS),
            ("10:00 11:00", FORMS),
            ("13:00 pm", FORMS),
            ("10:00 +ü1", FORMS),
        ] {
            let error = parse_at(text, &now).expect_err(text);
            assert!(error.contains(expected), "{text}: {error}");
        }
        for text in ["", "10m", "ago", "2026-13-01", "25:00", "17"] {
            assert_eq!(parse_at(text, &now), Err(FORMS.to_owned()), "{text}");
        }
    }
}
