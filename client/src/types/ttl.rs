//! Converts TTLs to and from the whole seconds of etcd's API.

use std::time::Duration;

/// Converts a TTL to whole seconds, rounded up, and at least one.
pub(crate) fn ttl_secs(ttl: Duration) -> i64 {
    let whole = ttl
        .as_secs()
        .saturating_add(u64::from(ttl.subsec_nanos() > 0));
    i64::try_from(whole.max(1)).unwrap_or(i64::MAX)
}

/// Converts a TTL from the server, which is 0 or negative for a lease that does not exist.
pub(crate) fn ttl_duration(secs: i64) -> Duration {
    Duration::from_secs(secs.max(0).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ttl_is_rounded_up_to_whole_seconds() {
        for (millis, secs) in [
            (0, 1),
            (1, 1),
            (1000, 1),
            (1001, 2),
            (2500, 3),
            (60_000, 60),
        ] {
            assert_eq!(ttl_secs(Duration::from_millis(millis)), secs);
        }
        assert_eq!(ttl_secs(Duration::MAX), i64::MAX);
        assert_eq!(
            (ttl_duration(7), ttl_duration(0), ttl_duration(-1)),
            (Duration::from_secs(7), Duration::ZERO, Duration::ZERO)
        );
    }
}
