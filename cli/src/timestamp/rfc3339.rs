//! Formats times as RFC 3339 specifies.

use std::time::{SystemTime, UNIX_EPOCH};

use jiff::civil::date;
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};

/// Formats a time since 1970 in UTC, in whole seconds.
pub fn format(time: SystemTime) -> String {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    format_unix_secs(since_epoch.as_secs().try_into().unwrap_or(i64::MAX))
}

/// Formats a Unix time in UTC.
pub fn format_unix_secs(secs: i64) -> String {
    // A certificate that never expires has the date 9999-12-31, which no `Timestamp` can hold.
    let epoch = date(1970, 1, 1).at(0, 0, 0, 0);
    let time = epoch.saturating_add(SignedDuration::from_secs(secs));
    format!("{time:.0}Z")
}

/// Formats a time with milliseconds and the zone's offset.
pub fn format_in_zone(time: Timestamp, zone: &TimeZone) -> String {
    let offset = zone.to_offset(time);
    if offset == Offset::UTC {
        return format!("{time:.3}");
    }
    format!("{:.3}", time.display_with_offset(offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_date_of_a_certificate_is_formatted() {
        assert_eq!(format_unix_secs(-631_152_000), "1950-01-01T00:00:00Z");
        assert_eq!(format_unix_secs(253_402_300_799), "9999-12-31T23:59:59Z");
    }

    #[test]
    fn a_local_time_has_three_decimals_and_its_offset() {
        let in_zone = |hours| {
            let zone = Offset::constant(hours).to_time_zone();
            format_in_zone(Timestamp::UNIX_EPOCH, &zone)
        };
        assert_eq!(in_zone(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(in_zone(1), "1970-01-01T01:00:00.000+01:00");
    }
}
