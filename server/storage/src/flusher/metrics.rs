//! What the flusher measures. A scrape reads it.

use keystead_metrics::{Counter, Gauge, Histogram, doubling};

use crate::activity::Activity;

/// From 1 ms to 8 s.
static COMMITS: [u64; 14] = doubling(1_000_000);
/// From 0.1 s to 7 minutes.
static DEFRAGMENTATIONS: [u64; 13] = doubling(100_000_000);
/// From 1 ms to 4 s.
static COMPACTION_STEPS: [u64; 13] = doubling(1_000_000);
/// From 0.1 s to 14 minutes.
static COMPACTIONS: [u64; 14] = doubling(100_000_000);

/// The metrics of the flusher. Durations are in nanoseconds.
#[derive(Debug)]
pub struct Metrics {
    /// The flusher's turns: a command, or its periodic work.
    pub turns: Activity,
    /// The commits of the store's transactions. Their size is limited, unlike that of a flush, so
    /// they measure the disk.
    pub commits: Histogram,
    /// 1 while the reserves for a full disk and a full store are in place.
    pub has_reserves: Gauge,
    /// The bytes that the disk lacks for its reserve.
    pub missing_bytes: Gauge,
    /// Defragmentations.
    pub defragmentations: Histogram,
    /// 1 while the store is being defragmented.
    pub defragmenting: Gauge,
    /// The results of automatic defragmentations.
    pub auto_defrag: AutoDefragCounts,
    /// The steps of physical compactions.
    pub compaction_steps: Histogram,
    /// Physical compactions as a whole.
    pub compactions: Histogram,
    /// When the last physical compaction finished, in seconds of Unix time; 0 before the first.
    pub compacted_at_secs: Gauge,
}

/// The number of automatic defragmentations, by result.
#[derive(Debug, Default)]
pub struct AutoDefragCounts {
    /// The file was replaced.
    pub done: Counter,
    /// The disk had no room for the copy.
    pub no_room: Counter,
    /// The copy made way for more urgent work.
    pub cancelled: Counter,
    /// The copy failed for another reason.
    pub failed: Counter,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            turns: Activity::default(),
            commits: Histogram::new(&COMMITS),
            has_reserves: Gauge::default(),
            missing_bytes: Gauge::default(),
            defragmentations: Histogram::new(&DEFRAGMENTATIONS),
            defragmenting: Gauge::default(),
            auto_defrag: AutoDefragCounts::default(),
            compaction_steps: Histogram::new(&COMPACTION_STEPS),
            compactions: Histogram::new(&COMPACTIONS),
            compacted_at_secs: Gauge::default(),
        }
    }
}
