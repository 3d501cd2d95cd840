//! The times and durations that people type. An accepted time since 1970 must stay the same when it
//! is printed and parsed again.

#![no_main]

// Private source of the product, of which this target uses only a part.
#[allow(dead_code, unused_imports)]
#[path = "../../../../../cli/src/timestamp/mod.rs"]
mod timestamp;

/// What `timestamp` needs of the command line.
mod terminal {
    pub fn notice(line: &str) {
        eprintln!("{line}");
    }
}

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::{Offset, TimeZone};
use keystead_fuzz::write_seeds;

libfuzzer_sys::fuzz_target!(init: write_seeds(seeds), |input: &[u8]| {
    check(&String::from_utf8_lossy(input));
});

fn check(text: &str) {
    let _ = keystead_duration::parse(text).map(keystead_duration::format);
    if let Ok(parsed) = timestamp::parse(text)
        && parsed.time >= Timestamp::UNIX_EPOCH
    {
        let printed = timestamp::format_in_zone(parsed.time, &TimeZone::UTC);
        let again = timestamp::parse_universal(&printed).expect(&printed);
        assert_eq!(again.as_millisecond(), parsed.time.as_millisecond());
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let zone = Offset::constant(1).to_time_zone();
    let duration = keystead_duration::format(Duration::from_millis(5_400_500));
    let seeds = [
        &timestamp::format_in_zone(Timestamp::UNIX_EPOCH, &zone),
        &timestamp::format_unix_secs(i64::MAX),
        &format!("{duration} ago"),
        &duration,
        "2 weeks 1 day ago",
        "yesterday 9am (America/New_York)",
        "2026-10-25T02:30+01:00[Europe/Berlin]",
        "Sat Dec 26 2026 20:33:05 GMT+0100 (Central European Standard Time)",
        "2026-12-26 20:33:05,5 +0100 CET m=+0.000123",
        "[26/Dec/2026:19:33:05 +0000]",
        "12/27/2026, 1:03:05 PM",
        "20261226T193305Z",
        "I1227 01:03:05.000000",
        "@1798313585.5",
    ];
    seeds.map(Vec::from).into()
}
