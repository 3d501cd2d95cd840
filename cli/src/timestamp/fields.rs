//! Reads a date, a time of day and a zone from words in any order. Each word must be understood,
//! and each field may be given once, so nothing is guessed.

use std::str::FromStr;

use jiff::civil::{Date, Time};
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{Timestamp, ToSpan, ZonedDateTime};

use super::FORMS;
use super::zones::{self, Abbreviation};

#[rustfmt::skip]
const MONTHS: &[&str] = &[
    "january", "february", "march", "april", "may", "june",
    "july", "august", "september", "october", "november", "december",
];
#[rustfmt::skip]
const WEEKDAYS: &[&str] = &[
    "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday",
];

/// The parts of a time that a text specifies.
#[derive(Default)]
pub(super) struct Fields {
    year: Option<i16>,
    month: Option<i8>,
    day: Option<i8>,
    /// Monday is 1.
    weekday: Option<i8>,
    /// For `today` and `yesterday`.
    days_ago: Option<i8>,
    clock: Option<Time>,
    is_afternoon: Option<bool>,
    offset: Option<Offset>,
    zone: Option<Abbreviation>,
    /// A zone such as Europe/Berlin.
    region: Option<TimeZone>,
    /// Set by a date such as 01/02/2026.
    may_be_swapped: bool,
}

impl Fields {
    /// Reads a text in lower case.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let mut fields = Self::default();
        for word in separated(without_zone_name(text)).split_whitespace() {
            match word.starts_with(char::is_alphabetic) && word.contains('/') {
                true => set(&mut fields.region, zones::region(word)?).ok_or(FORMS)?,
                false => fields.word(word).ok_or(FORMS)?,
            }
        }
        if fields.days_ago.is_some() && fields.clock.is_none() {
            return Err("add the time of day, as in 'yesterday 15:04'".to_owned());
        }
        if fields.may_be_swapped {
            return Err(
                "either the day or the month may come first: write the date as 2026-01-02"
                    .to_owned(),
            );
        }
        Ok(fields)
    }

    fn word(&mut self, word: &str) -> Option<()> {
        if let Some(offset) = zones::offset(word) {
            // `UTC +01:00` is one offset, and Go prints the offset twice for a zone without an
            // abbreviation.
            self.zone.take_if(|zone| zone.is_base_of_offsets());
            return (*self.offset.get_or_insert(offset) == offset).then_some(());
        }
        if is_monotonic_clock(word) {
            return Some(());
        }
        if word.starts_with(|it: char| it.is_ascii_digit()) {
            return self.numeric(word);
        }
        if let Some(zone) = Abbreviation::find(word) {
            return set(&mut self.zone, zone);
        }
        let word = word.trim_end_matches('.');
        if let Some(month) = position_in(MONTHS, word) {
            return set(&mut self.month, month);
        }
        match word {
            "at" | "on" => Some(()),
            "am" | "pm" => set(&mut self.is_afternoon, word == "pm"),
            "today" | "yesterday" => set(&mut self.days_ago, i8::from(word == "yesterday")),
            _ => match position_in(WEEKDAYS, word) {
                Some(weekday) => set(&mut self.weekday, weekday),
                None => self.kubernetes_date(word),
            },
        }
    }

    /// Kubernetes begins a line with its level, the month and the day: `I0102`.
    fn kubernetes_date(&mut self, word: &str) -> Option<()> {
        let digits = word.strip_prefix(['i', 'w', 'e', 'f']);
        let (month, day) = digits.filter(|it| it.len() == 4)?.split_at_checked(2)?;
        set(&mut self.month, number(month)?)?;
        set(&mut self.day, number(day)?)
    }

    fn numeric(&mut self, word: &str) -> Option<()> {
        let digits = word.bytes().take_while(u8::is_ascii_digit).count();
        let (first, rest) = word.split_at(digits);
        match (digits, rest) {
            (6, _) => self.clock(word),
            (1 | 2, "am" | "pm") => self.clock(&format!("{first}:00{rest}")),
            (1 | 2, _) if rest.starts_with(':') => self.clock(word),
            (1 | 2, "" | "." | "st" | "nd" | "rd" | "th") => set(&mut self.day, number(first)?),
            (4, "") => set(&mut self.year, number(first)?),
            (8, "") => self.date([&word[..4], &word[4..6], &word[6..]], false),
            _ => {
                let parts = Vec::from_iter(word.split(['-', '/', '.']));
                self.date(parts.try_into().ok()?, rest.starts_with('.'))
            }
        }
    }

    /// Dates with dots begin with the day wherever they are used.
    fn date(&mut self, [first, second, third]: [&str; 3], has_dots: bool) -> Option<()> {
        let named = position_in(MONTHS, second).map(i16::from);
        let (a, b, c) = (
            number::<i16>(first)?,
            named.or(number(second))?,
            number(third)?,
        );
        let (year, month, day) = match (first.len(), third.len()) {
            (4, _) => (a, b, c),
            (_, 4) if has_dots || named.is_some() || a > 12 || a == b => (c, b, a),
            (_, 4) => {
                self.may_be_swapped = b <= 12;
                (c, a, b)
            }
            _ => return None,
        };
        set(&mut self.year, year)?;
        set(&mut self.month, month.try_into().ok()?)?;
        set(&mut self.day, day.try_into().ok()?)
    }

    /// Reads `15:04`, `15:04:05.678` or `150405`, and a zone or `pm` that follows without a space.
    fn clock(&mut self, word: &str) -> Option<()> {
        let end = word.find(|it: char| !it.is_ascii_digit() && !":.".contains(it));
        let (clock, suffix) = word.split_at(end.unwrap_or(word.len()));
        let (whole, fraction) = clock.split_once('.').unwrap_or((clock, ""));
        let [hour, minute, second] = match Vec::from_iter(whole.split(':'))[..] {
            [all] if all.len() == 6 => [&all[..2], &all[2..4], &all[4..]],
            [hour, minute] if fraction.is_empty() => [hour, minute, "0"],
            [hour, minute, second] => [hour, minute, second],
            _ => return None,
        };
        let (hour, minute, second) = (number(hour)?, number(minute)?, number(second)?);
        let time = Time::new(hour, minute, second, nanos(fraction)?).ok()?;
        set(&mut self.clock, time)?;
        match suffix {
            "" => Some(()),
            suffix => self.word(suffix),
        }
    }

    /// The point in time. The defaults are the zone of `now`, today in the text's zone, and
    /// midnight.
    pub(super) fn time(&self, now: &ZonedDateTime) -> Result<Timestamp, String> {
        let Some(region) = &self.region else {
            return self.time_at(now);
        };
        let time = self.time_at(&now.timestamp().to_zoned_datetime(region.clone()))?;
        let actual = region.to_offset(time);
        match self.offset(Some(actual))? {
            Some(given) if given != actual => Err(contradiction(given)),
            _ => Ok(time),
        }
    }

    fn time_at(&self, now: &ZonedDateTime) -> Result<Timestamp, String> {
        let here = now.offset();
        let there = self.offset(Some(here)).ok().flatten();
        let today = there.unwrap_or(here).to_datetime(now.timestamp()).date();
        let date = self.whole_date(today).ok_or(FORMS)?;
        let weekday = date.weekday().to_monday_one_offset();
        if self.weekday.is_some_and(|it| it != weekday) {
            return Err(format!("{date} is a {}", date.strftime("%a")));
        }
        let time = date.to_datetime(self.time_of_day().ok_or(FORMS)?);

        let offset = match now.time_zone().to_ambiguous_timestamp(time).offset() {
            AmbiguousOffset::Unambiguous { offset } => self.offset(Some(offset))?.or(Some(offset)),
            AmbiguousOffset::Fold { before, .. } => self.offset(Some(before))?,
            AmbiguousOffset::Gap { .. } => self.offset(None)?,
        };
        let unclear = "the local clock skips or repeats this time: add the offset, such as +01:00";
        let offset = offset.ok_or(unclear)?;

        // Only the last 26 hours of the year 9999 are out of range.
        Ok(offset.to_timestamp(time).unwrap_or(Timestamp::MAX))
    }

    /// The offset that the text gives. `local` decides between the meanings of an abbreviation.
    fn offset(&self, local: Option<Offset>) -> Result<Option<Offset>, String> {
        match (self.offset, self.zone) {
            (Some(offset), Some(zone)) if zone.offset(Some(offset)) != Ok(offset) => {
                Err(contradiction(offset))
            }
            (None, Some(zone)) => zone.offset(local).map(Some),
            (offset, _) => Ok(offset),
        }
    }

    /// A date without a year, as in the system's log, is the last one of that name.
    fn whole_date(&self, today: Date) -> Option<Date> {
        let on = |year| Date::new(year, self.month?, self.day?).ok();
        match (self.year, self.month.or(self.day), self.days_ago) {
            (None, None, days_ago) => {
                let days = days_ago.unwrap_or(0).days();
                self.clock.and(today.checked_sub(days).ok())
            }
            (_, _, Some(_)) => None,
            (Some(year), _, None) => on(year),
            (None, Some(_), None) => {
                // A log's zone may be a day ahead.
                let tomorrow = today.tomorrow().ok()?;
                let this_year = on(tomorrow.year()).filter(|date| *date <= tomorrow);
                this_year.or_else(|| on(tomorrow.year() - 1))
            }
        }
    }

    fn time_of_day(&self) -> Option<Time> {
        let Some(is_afternoon) = self.is_afternoon else {
            return Some(self.clock.unwrap_or_default());
        };
        let clock = self.clock.filter(|it| (1..=12).contains(&it.hour()))?;
        let hour = clock.hour() % 12 + 12 * i8::from(is_afternoon);
        clock.with().hour(hour).build().ok()
    }
}

fn contradiction(offset: Offset) -> String {
    let zoned = Timestamp::UNIX_EPOCH.to_zoned_datetime(offset.to_time_zone());
    format!(
        "the time zone contradicts the offset {}",
        zoned.strftime("%:z")
    )
}

/// JavaScript spells out the zone after its offset, in the user's language:
/// `GMT+0100 (Central European Time)`. Mail does so in English: `-0500 (Eastern Standard Time)`.
fn without_zone_name(text: &str) -> &str {
    let Some((rest, name)) = text.strip_suffix(')').and_then(|it| it.split_once(" (")) else {
        return text;
    };
    let last_word = rest.rsplit(' ').next().unwrap_or_default();
    let follows_offset = (last_word.starts_with("gmt") || name.ends_with(" time"))
        && zones::offset(last_word).is_some();
    let is_prose =
        !name.contains(|it: char| it.is_ascii_digit()) && Abbreviation::find(name).is_none();
    if follows_offset && is_prose {
        rest
    } else {
        text
    }
}

/// Go appends the age of its process, such as `m=+0.000123`.
fn is_monotonic_clock(word: &str) -> bool {
    word.strip_prefix("m=")
        .is_some_and(|age| age.parse::<f64>().is_ok())
}

/// Puts spaces between the parts that ISO 8601 and web servers join, and a dot before a fraction.
fn separated(text: &str) -> String {
    let letters = Vec::from_iter(text.chars());
    let separate = |(at, letter): (usize, &char)| {
        let (before, after) = (&letters[..at], letters.get(at + 1));
        let is_between_digits = before.last().is_some_and(char::is_ascii_digit)
            && after.is_some_and(char::is_ascii_digit);
        match (*letter, before) {
            ('t' | '_', _) if is_between_digits => ' ',
            (',', [.., ':', _, _]) if is_between_digits => '.',
            (':', [.., '/', _, _, _, '0'..='9'])
                if before[at - 4..].iter().all(char::is_ascii_digit) =>
            {
                ' '
            }
            ('[', _) if after.is_some_and(char::is_ascii_alphabetic) => ' ',
            (',' | '(' | ')', _) => ' ',
            (letter, _) => letter,
        }
    };
    letters.iter().enumerate().map(separate).collect()
}

fn set<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

/// The position, from 1, of the name that `word` spells out or abbreviates to three letters.
fn position_in(names: &[&str], word: &str) -> Option<i8> {
    let mut numbered = (1..).zip(names);
    let (position, _) = numbered.find(|(_, name)| word == **name || word == &name[..3])?;
    Some(position)
}

/// Parses digits, without a sign.
pub(super) fn number<N: FromStr>(digits: &str) -> Option<N> {
    digits
        .parse()
        .ok()
        .filter(|_| !digits.starts_with(['+', '-']))
}

/// Parses the digits after a decimal point, which may be none.
pub(super) fn nanos(fraction: &str) -> Option<i32> {
    let has_only_digits = fraction.bytes().all(|it| it.is_ascii_digit());
    number(format!("{fraction:0<9}").get(..9)?).filter(|_| has_only_digits)
}
