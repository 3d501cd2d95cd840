//! Offsets from UTC, and the abbreviations of time zones that `date` prints.

use jiff::tz::{Offset, TimeZone};

/// The offsets that each abbreviation may stand for, in minutes.
#[rustfmt::skip]
const ZONES: &[(&str, &[i32])] = &[
    ("z", &[0]), ("ut", &[0]), ("utc", &[0]), ("gmt", &[0]), ("wet", &[0]), ("west", &[60]), ("bst", &[60]),
    ("cet", &[60]), ("cest", &[120]), ("mez", &[60]), ("mesz", &[120]), ("eet", &[120]), ("eest", &[180]), ("msk", &[180]),
    ("wat", &[60]), ("cat", &[120]), ("sast", &[120]), ("eat", &[180]), ("idt", &[180]), ("ist", &[60, 120, 330]),
    ("pkt", &[300]), ("wib", &[420]), ("hkt", &[480]), ("sgt", &[480]), ("jst", &[540]), ("kst", &[540]),
    ("awst", &[480]), ("acst", &[570]), ("acdt", &[630]), ("aest", &[600]), ("aedt", &[660]), ("nzst", &[720]), ("nzdt", &[780]),
    ("nst", &[-210]), ("ndt", &[-150]), ("ast", &[-240, 180]), ("adt", &[-180]), ("est", &[-300]), ("edt", &[-240]),
    ("cst", &[-360, -300, 480]), ("cdt", &[-300, -240]), ("mst", &[-420]), ("mdt", &[-360]),
    ("pst", &[-480, 480]), ("pdt", &[-420]), ("akst", &[-540]), ("akdt", &[-480]), ("hst", &[-600]),
];

/// RFC 2822 gives these the first of their offsets, which holds unless the local zone has another
/// of them.
const USUAL: [&str; 2] = ["pst", "cdt"];

/// The abbreviation of a zone.
#[derive(Clone, Copy)]
pub(super) struct Abbreviation(&'static str, &'static [i32]);

impl Abbreviation {
    pub(super) fn find(word: &str) -> Option<Self> {
        let (name, offsets) = ZONES.iter().find(|(name, _)| *name == word)?;
        Some(Self(name, offsets))
    }

    /// Whether an offset may follow it, as in `UTC +01:00`.
    pub(super) fn is_base_of_offsets(self) -> bool {
        matches!(self.0, "utc" | "gmt")
    }

    /// Its offset. Of several, the local one is meant, because the text most likely comes from this
    /// machine.
    pub(super) fn offset(self, local: Option<Offset>) -> Result<Offset, String> {
        let Self(name, minutes) = self;
        let offsets = minutes
            .iter()
            .filter_map(|it| Offset::from_seconds(it * 60).ok());
        let is_clear = minutes.len() == 1 || USUAL.contains(&name);
        let usual = offsets.clone().next().filter(|_| is_clear);
        let local = offsets.clone().find(|offset| Some(*offset) == local);
        local.or(usual).ok_or_else(|| {
            let name = name.to_uppercase();
            format!("{name} matches several time zones: give the offset instead, such as +01:00")
        })
    }
}

/// Finds a zone such as `europe/berlin`.
pub(super) fn region(name: &str) -> Result<TimeZone, String> {
    let zone = TimeZone::get(name).ok().filter(|it| !it.is_unknown());
    zone.ok_or_else(|| format!("{name} is not a known time zone, such as Europe/Berlin"))
}

/// Parses `+01`, `+0100` and `+01:00`, also after `utc` or `gmt`.
pub(super) fn offset(word: &str) -> Option<Offset> {
    let bare = word.strip_prefix("utc").or(word.strip_prefix("gmt"));
    let (sign, digits) = match bare.unwrap_or(word).split_at_checked(1)? {
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) = match digits.as_bytes() {
        [_] | [_, _] => (digits, "0"),
        [.., b':', _, _] => digits.split_once(':')?,
        [_, _, _, _] => digits.split_at_checked(2)?,
        _ => return None,
    };
    let number = |digits: &str| {
        digits
            .parse::<u8>()
            .ok()
            .filter(|_| !digits.starts_with('+'))
    };
    let (hours, minutes) = (number(hours)?, number(minutes)?);
    let minutes = i32::from(hours) * 60 + i32::from(Some(minutes).filter(|it| *it < 60)?);
    // No zone is outside this range, so `12:00-13:00` is not a time with an offset.
    Offset::from_seconds(sign * minutes * 60)
        .ok()
        .filter(|_| (-12 * 60..=14 * 60).contains(&(sign * minutes)))
}
