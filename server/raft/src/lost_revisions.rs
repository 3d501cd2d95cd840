//! The revision with which a cluster continues when it cannot know the last one.
//!
//! Revisions are fencing tokens, so they must rise across restores, recoveries and forced
//! promotions. The data of each may lack any number of earlier ones, so a fixed increase would
//! repeat their revisions. Only the clock has advanced for all of them.

use std::time::SystemTime;

/// More revisions than a cluster can have written since a recent copy of its data.
pub const LOST_REVISIONS: u64 = 1_000_000_000;

/// A revision that grows by 10,000 per second, as `date +%s0000` does. It exceeds those of a cluster
/// that has written more slowly on average, however often that has lost data.
pub fn clock_revision() -> i64 {
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    (now.as_micros() / 100) as i64
}

/// What to add to the `current` revision to reach that of the clock. If the highest revision that
/// was `seen` anywhere has passed the clock, the result is far beyond that one instead.
pub fn bump_to_clock(current: i64, seen: i64) -> u64 {
    bump_to(clock_revision(), current, seen)
}

fn bump_to(clock: i64, current: i64, seen: i64) -> u64 {
    match current.max(seen) {
        highest if highest < clock => clock.abs_diff(current),
        highest => highest.abs_diff(current) + LOST_REVISIONS,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bump_passes_the_clock_and_every_revision_that_was_seen() {
        assert_eq!(bump_to(100, 10, 0), 90);
        assert_eq!(bump_to(100, 10, 99), 90);
        assert_eq!(bump_to(100, 10, 100), 90 + LOST_REVISIONS);
        assert_eq!(bump_to(100, 200, 0), LOST_REVISIONS);
    }
}
