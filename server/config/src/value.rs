//! Parses the values of flags as Go's flag package does, with its error texts. The parsers use it
//! to check values, and the files in `flags/` to convert them.

use std::num::IntErrorKind;

use crate::url;

/// The type of a flag's value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Any text.
    Text,
    /// One of these words, or several with commas between them.
    Choice(&'static [&'static str]),
    /// Texts separated by commas. A list in the configuration file.
    List,
    /// `--flag`, `--flag=true` or `--flag=false`. As in Go's flag package, the value cannot be a
    /// separate argument.
    Switch,
    /// An integer that is not negative.
    Unsigned,
    /// Like `Unsigned`, or a duration of whole seconds.
    Seconds,
    /// An integer.
    Integer,
    /// A Go duration such as `100ms` or `1h30m`. Nanoseconds in the configuration file.
    Duration,
    /// URLs separated by commas.
    Urls,
    /// No value, or anything after `=`.
    Ignored,
}

/// Checks that a value has the flag's type.
///
/// # Errors
/// Go's reason, which follows `invalid value "x" for flag -name: `.
pub fn check(kind: Kind, text: &str) -> Result<(), String> {
    match kind {
        Kind::Text | Kind::List | Kind::Ignored => Ok(()),
        Kind::Choice(choices) => match text.split(',').find(|choice| !choices.contains(choice)) {
            Some(choice) => Err(format!(
                "invalid value {choice:?}; use one of {}",
                choices.join(", ")
            )),
            None => Ok(()),
        },
        Kind::Switch => switch(text).map(drop),
        Kind::Unsigned => unsigned(text).map(drop),
        Kind::Seconds => seconds(text).map(drop),
        Kind::Integer => integer(text).map(drop),
        Kind::Duration => duration(text).map(drop),
        Kind::Urls => url::replace(&mut Vec::new(), text),
    }
}

/// Parses a boolean in any of Go's spellings.
///
/// # Errors
/// `parse error`.
pub fn switch(text: &str) -> Result<bool, String> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok(false),
        _ => Err("parse error".to_owned()),
    }
}

/// Parses an integer that is not negative. Go's prefixes for other bases are allowed.
///
/// # Errors
/// `parse error`, or `value out of range`.
pub fn unsigned(text: &str) -> Result<u64, String> {
    magnitude(text)
}

/// Parses an integer like [`unsigned`] that must fit into a `T`.
///
/// # Errors
/// `parse error`, or `value out of range`.
pub fn count<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    T::try_from(unsigned(text)?).map_err(|_| out_of_range())
}

/// Parses an integer like [`unsigned`], with an optional sign.
///
/// # Errors
/// `parse error`, or `value out of range`.
pub fn integer(text: &str) -> Result<i64, String> {
    let (negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let magnitude = i128::from(magnitude(digits)?);
    let value = if negative { -magnitude } else { magnitude };
    i64::try_from(value).map_err(|_| out_of_range())
}

/// Parses seconds, with or without a unit.
///
/// # Errors
/// Those of [`unsigned`].
pub fn seconds(text: &str) -> Result<u64, String> {
    match duration(text) {
        Ok(time) if time.subsec_nanos() == 0 && !text.starts_with('+') => Ok(time.as_secs()),
        _ => unsigned(text),
    }
}

/// Parses a Go duration.
///
/// # Errors
/// `parse error`.
pub fn duration(text: &str) -> Result<std::time::Duration, String> {
    keystead_duration::parse(text).map_err(|_| "parse error".to_owned())
}

/// Parses digits after Go's prefixes `0x`, `0b`, `0o` and `0`. A single `_` may stand before any
/// digit except at the start.
fn magnitude(text: &str) -> Result<u64, String> {
    let lower = text.to_ascii_lowercase();
    let (digits, radix) = match lower.as_bytes() {
        [b'0', b'x', ..] => (&lower[2..], 16),
        [b'0', b'b', ..] => (&lower[2..], 2),
        [b'0', b'o', ..] => (&lower[2..], 8),
        [b'0', _, ..] => (&lower[1..], 8),
        _ => (lower.as_str(), 10),
    };
    let plain = digits.replace('_', "");
    let has_stray_underscore = text.starts_with('_') || text.ends_with('_') || text.contains("__");
    if has_stray_underscore || plain.starts_with(['+', '-']) {
        return Err("parse error".to_owned());
    }
    u64::from_str_radix(&plain, radix).map_err(|error| match error.kind() {
        IntErrorKind::PosOverflow => out_of_range(),
        _ => "parse error".to_owned(),
    })
}

fn out_of_range() -> String {
    "value out of range".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_parsed_as_in_go() {
        for (text, value) in [
            ("128", 128),
            ("0x10", 16),
            ("0X1f", 31),
            ("0b11", 3),
            ("0o17", 15),
            ("017", 15),
            ("0x1_000", 4096),
            ("1_000", 1000),
            ("0", 0),
        ] {
            assert_eq!(unsigned(text), Ok(value), "{text}");
        }
        for text in [
            "", "-1", "+1", "1.5", "many", "_1", "1_", "1__0", "0_x1", "0x", "0x-1", "09",
        ] {
            assert_eq!(unsigned(text), Err("parse error".to_owned()), "{text}");
        }
        assert_eq!(
            unsigned("18446744073709551616"),
            Err("value out of range".to_owned())
        );
        assert_eq!(integer("-5"), Ok(-5));
        assert_eq!(integer("-9223372036854775808"), Ok(i64::MIN));
        assert_eq!(
            integer("9223372036854775808"),
            Err("value out of range".to_owned())
        );
    }

    #[test]
    fn booleans_are_parsed_as_in_go() {
        assert_eq!(switch("T"), Ok(true));
        assert_eq!(switch("0"), Ok(false));
        assert_eq!(switch("yes"), Err("parse error".to_owned()));
    }
}
