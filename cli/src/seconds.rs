//! Parses the options that take seconds, where people also type a unit.

use std::time::Duration;

/// Parses `90`, `90s` or `1m30s`.
pub fn parse(text: &str) -> Result<u64, &'static str> {
    let whole = duration(text).ok().filter(|it| it.subsec_nanos() == 0);
    whole
        .map(|it| it.as_secs())
        .ok_or("expected a whole number of seconds, such as 10, 10s or 5m")
}

/// Like [`parse`], but refuses 0.
pub fn positive(text: &str) -> Result<u64, &'static str> {
    match parse(text)? {
        0 => Err("expected a second or more"),
        secs => Ok(secs),
    }
}

/// Parses a duration, in which a plain number means seconds.
pub fn duration(text: &str) -> Result<Duration, String> {
    let plain = text.parse().map(Duration::from_secs);
    plain.or_else(|_| keystead_duration::parse_with_days(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_is_optional_and_nothing_is_rounded() {
        for text in ["90", "90s", "1m30s", "1.5m"] {
            assert_eq!(positive(text), Ok(90), "{text}");
        }
        for text in ["", "0s", "-1", "1.5", "1500ms", "ten"] {
            assert!(positive(text).is_err(), "{text}");
        }
    }
}
