//! Parses and formats durations in Go's syntax (`100ms`, `1h30m`, `1.5h`), for flags, options and
//! files.
//!
//! No library matches Go: humantime accepts units that etcd refuses, such as `1w`, and
//! go-parse-duration 0.1 has other error messages and panics on `1µs`.

use std::time::Duration;

/// Parses a Go duration. Unlike Go, it refuses negative durations, because no flag allows them.
///
/// # Errors
/// Go's messages, such as `time: invalid duration "…"`.
pub fn parse(text: &str) -> Result<Duration, String> {
    parse_units(text, false)
}

/// Also accepts days (`7d`), for options that etcd does not have.
///
/// # Errors
/// Those of [`parse`].
pub fn parse_with_days(text: &str) -> Result<Duration, String> {
    parse_units(text, true)
}

fn parse_units(text: &str, with_days: bool) -> Result<Duration, String> {
    let invalid = || format!("time: invalid duration {text:?}");
    let mut rest = text.strip_prefix('+').unwrap_or(text);
    if rest == "0" {
        return Ok(Duration::ZERO);
    }
    if rest.is_empty() || rest.starts_with('-') {
        return Err(invalid());
    }
    let mut total_nanos = 0f64;
    while !rest.is_empty() {
        let digits = rest
            .find(|c: char| !c.is_ascii_digit() && c != '.')
            .unwrap_or(rest.len());
        let amount: f64 = rest[..digits].parse().map_err(|_| invalid())?;
        rest = &rest[digits..];
        let letters = rest
            .find(|c: char| c.is_ascii_digit() || c == '.')
            .unwrap_or(rest.len());
        let nanos_per_unit = match &rest[..letters] {
            "ns" => 1.0,
            "us" | "µs" | "μs" => 1e3,
            "ms" => 1e6,
            "s" => 1e9,
            "m" => 60e9,
            "h" => 3600e9,
            "d" if with_days => 86_400e9,
            "" => return Err(format!("time: missing unit in duration {text:?}")),
            unit => return Err(format!("time: unknown unit {unit:?} in duration {text:?}")),
        };
        rest = &rest[letters..];
        total_nanos += amount * nanos_per_unit;
    }
    // Go's durations are an int64 of nanoseconds.
    if total_nanos >= i64::MAX as f64 {
        return Err(invalid());
    }
    Ok(Duration::from_nanos(total_nanos.round() as u64))
}

/// Formats a duration as Go does: `1.234567ms`, `1m0.5s`.
pub fn format(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    let (unit_nanos, unit) = match nanos {
        0 => return "0s".to_owned(),
        1..1_000 => (1, "ns"),
        1_000..1_000_000 => (1_000, "µs"),
        1_000_000..1_000_000_000 => (1_000_000, "ms"),
        _ => (1_000_000_000, "s"),
    };
    let secs = duration.as_secs();
    let hours = if secs >= 3600 {
        format!("{}h", secs / 3600)
    } else {
        String::new()
    };
    let minutes = if secs >= 60 {
        format!("{}m", secs / 60 % 60)
    } else {
        String::new()
    };
    let whole = if unit == "s" {
        u128::from(secs % 60)
    } else {
        nanos / unit_nanos
    };
    let width = unit_nanos.ilog10() as usize;
    let fraction = format!("{:0width$}", nanos % unit_nanos);
    let fraction = match fraction.trim_end_matches('0') {
        "" => String::new(),
        digits => format!(".{digits}"),
    };
    format!("{hours}{minutes}{whole}{fraction}{unit}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_as_in_go() {
        for (text, millis) in [
            ("0", 0),
            ("100ms", 100),
            ("1h30m", 5_400_000),
            ("1.5h", 5_400_000),
            ("+2s", 2000),
            ("1m0.5s", 60_500),
        ] {
            assert_eq!(parse(text), Ok(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn durations_are_formatted_as_in_go() {
        for (nanos, text) in [
            (0, "0s"),
            (7, "7ns"),
            (1_500, "1.5µs"),
            (1_234_567, "1.234567ms"),
            (2_000_000_000, "2s"),
            (60_500_000_000, "1m0.5s"),
            (3_600_000_000_000, "1h0m0s"),
        ] {
            assert_eq!(format(Duration::from_nanos(nanos)), text);
        }
    }

    #[test]
    fn invalid_durations_are_refused() {
        for text in [
            "",
            "5",
            "-1s",
            "1x",
            "1d",
            "s",
            ".s",
            "1..5s",
            "9999999h99999999h",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
