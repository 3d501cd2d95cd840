//! Decides when a member defragments by itself. It does no I/O and reads no clock.
//!
//! Every compaction frees pages that later writes fill again, so free space alone is no reason. The
//! file must have stayed mostly free for the delay, and one of two things must show that it will
//! stay so:
//!
//! - It was mostly free from the end of one compaction to the end of the next.
//! - At the rate since the last compaction, it will still be mostly free after a hundred delays: a
//!   day, by default.
//!
//! All members of a cluster come to this conclusion together, so each then waits for the turns of
//! those with lower ids.

use std::time::Duration;

use keystead_mvcc::Sizes;
use tokio::time::Instant;

/// For how many delays the growth is projected.
const HORIZON_DELAYS: f64 = 100.0;
/// A member's turn lasts one delay, and as long as a copy takes at this rate, which slow disks
/// reach.
const COPY_BYTES_PER_SEC: u64 = 32 << 20;
/// Each failure in a row doubles the delay, this often at most: to 16 hours, by default.
const MAX_DOUBLINGS: u32 = 6;

/// The settings of automatic defragmentation.
#[derive(Debug, Clone, Copy)]
pub struct AutoDefrag {
    /// Whether the member defragments by itself.
    pub enabled: bool,
    /// A file is mostly free if this much of it is free, and at least half.
    pub min_free_bytes: u64,
    /// How long the file must have been mostly free.
    pub delay: Duration,
}

impl Default for AutoDefrag {
    fn default() -> Self {
        Self {
            enabled: true,
            min_free_bytes: 256 << 20,
            // Three of Kubernetes' compaction intervals.
            delay: Duration::from_secs(15 * 60),
        }
    }
}

/// The schedule of one member.
pub(super) struct Schedule {
    settings: AutoDefrag,
    doublings: u32,
    /// `None` unless the file is mostly free.
    free: Option<FreePeriod>,
}

/// A time in which the file was always mostly free.
struct FreePeriod {
    since: Instant,
    compactions: u32,
    /// The first look at the file since the last compaction, with the bytes in use.
    baseline: Option<(Instant, u64)>,
    /// When it became clear that the file will stay mostly free.
    decided: Option<Instant>,
}

impl Schedule {
    pub(super) fn new(settings: AutoDefrag) -> Self {
        Self {
            settings,
            doublings: 0,
            free: None,
        }
    }

    /// Looks at the file's sizes, and tells whether to defragment now. `rank` returns how many
    /// members go first.
    pub(super) fn is_due(
        &mut self,
        now: Instant,
        sizes: &Sizes,
        rank: impl FnOnce() -> u32,
    ) -> bool {
        let (settings, delay) = (self.settings, self.delay());
        let is_mostly_free = |in_use_bytes: u64| {
            let free_bytes = sizes.total_bytes.saturating_sub(in_use_bytes);
            free_bytes >= settings.min_free_bytes.max(in_use_bytes)
        };
        if !settings.enabled || !is_mostly_free(sizes.in_use_bytes) {
            self.free = None;
            return false;
        }

        let free = self.free.get_or_insert(FreePeriod {
            since: now,
            compactions: 0,
            baseline: None,
            decided: None,
        });
        let (base_time, base_bytes) = *free.baseline.get_or_insert((now, sizes.in_use_bytes));
        let grows_slowly = || {
            let grown_bytes = sizes.in_use_bytes.saturating_sub(base_bytes) as f64;
            let factor = HORIZON_DELAYS * settings.delay.div_duration_f64(now - base_time);
            let more_bytes = (grown_bytes * factor) as u64;
            is_mostly_free(sizes.in_use_bytes.saturating_add(more_bytes))
        };

        let stays_free =
            free.compactions >= 2 || now - base_time >= settings.delay && grows_slowly();
        if stays_free && now - free.since >= delay {
            free.decided.get_or_insert(now);
        }

        let copy = Duration::from_secs(sizes.in_use_bytes / COPY_BYTES_PER_SEC);
        let turn = settings.delay.saturating_add(copy);
        free.decided
            .is_some_and(|decided| now - decided >= turn.saturating_mul(rank()))
    }

    /// Notes that a physical compaction has finished.
    pub(super) fn compacted(&mut self) {
        if let Some(free) = &mut self.free {
            free.compactions = free.compactions.saturating_add(1);
            free.baseline = None;
            // The compaction may have hidden the growth.
            free.decided = free.decided.filter(|_| free.compactions >= 2);
        }
    }

    /// Forgets how long the file has been free.
    pub(super) fn restart(&mut self) {
        self.free = None;
    }

    /// Notes a defragmentation, whether it was automatic or not.
    pub(super) fn succeeded(&mut self) {
        self.doublings = 0;
        self.restart();
    }

    /// Notes a failed attempt, and returns the least time until the next one.
    pub(super) fn back_off(&mut self) -> Duration {
        self.doublings = (self.doublings + 1).min(MAX_DOUBLINGS);
        self.restart();
        self.delay()
    }

    fn delay(&self) -> Duration {
        self.settings.delay.saturating_mul(1 << self.doublings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 60;

    /// A file of `total_mib` that has `in_use_mib(minute)` in use, and is compacted every `cycle`
    /// minutes.
    struct Load {
        total_mib: u64,
        cycle: u64,
        in_use_mib: fn(u64) -> u64,
    }

    const IDLE: Load = Load {
        total_mib: 10_000,
        cycle: u64::MAX,
        in_use_mib: |_| 3_840,
    };

    /// The minutes of three days at which a member attempts a defragmentation, if every attempt
    /// fails.
    fn attempts(settings: AutoDefrag, load: &Load, rank: u32) -> Vec<u64> {
        let (mut schedule, start) = (Schedule::new(settings), Instant::now());
        let attempts = |minute: &u64| {
            if *minute > 0 && minute.is_multiple_of(load.cycle) {
                schedule.compacted();
            }
            let sizes = Sizes {
                total_bytes: load.total_mib << 20,
                in_use_bytes: (load.in_use_mib)(*minute) << 20,
                ..Sizes::default()
            };
            let now = start + Duration::from_secs(60 * minute);
            let is_due = schedule.is_due(now, &sizes, || rank);
            if is_due {
                schedule.back_off();
            }
            is_due
        };
        (0..3 * DAY).filter(attempts).collect()
    }

    fn first(total_mib: u64, cycle: u64, in_use_mib: fn(u64) -> u64) -> Option<u64> {
        let load = Load {
            total_mib,
            cycle,
            in_use_mib,
        };
        attempts(AutoDefrag::default(), &load, 0).first().copied()
    }

    #[test]
    fn space_that_stays_free_is_given_back() {
        assert_eq!(first(10_000, u64::MAX, |_| 1_000), Some(15), "idle");
        assert_eq!(first(10_000, DAY, |at| 1_000 + at % DAY), Some(15));
        assert_eq!(first(10_000, 5, |at| 1_000 + at % 5 * 500), Some(15));
        assert_eq!(first(10_000, 60, |at| 1_000 + at % 60 * 50), Some(120));
    }

    #[test]
    fn space_that_is_filled_again_between_compactions_is_kept() {
        assert_eq!(first(10_000, 5, |at| 1_000 + at % 5 * 2_000), None);
        assert_eq!(first(10_000, 60, |at| 1_000 + at % 60 * 150), None);
        assert_eq!(first(10_000, DAY, |at| 1_000 + at % DAY * 6), None);
    }

    #[test]
    fn a_small_gain_is_not_worth_a_copy() {
        assert_eq!(first(250, u64::MAX, |_| 1), None);
        assert_eq!(first(10_000, u64::MAX, |_| 5_001), None);
    }

    #[test]
    fn members_take_turns_that_are_long_enough_for_a_copy() {
        let firsts = [0, 1, 2].map(|rank| attempts(AutoDefrag::default(), &IDLE, rank)[0]);
        assert_eq!(firsts, [15, 32, 49]);
    }

    #[test]
    fn failed_attempts_become_rare() {
        assert_eq!(
            attempts(AutoDefrag::default(), &IDLE, 0),
            [15, 46, 107, 228, 469, 950, 1911, 2872, 3833]
        );
    }

    #[test]
    fn nothing_is_due_while_it_is_turned_off() {
        let off = AutoDefrag {
            enabled: false,
            ..AutoDefrag::default()
        };
        assert!(attempts(off, &IDLE, 0).is_empty());
    }
}
