//! The log's counters since it was opened, for metrics.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use keystead_metrics::{Distribution, Histogram, doubling};

/// From 1 ms to 8 s.
static BOUNDS: [u64; 14] = doubling(1_000_000);

/// The durations of the log's writes and syncs, in nanoseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDurations {
    /// Write calls of a batch.
    pub writes: Distribution,
    /// Syncs of a batch.
    pub syncs: Distribution,
}

pub(super) struct Timing {
    pub(super) writes: Histogram,
    pub(super) syncs: Histogram,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            writes: Histogram::new(&BOUNDS),
            syncs: Histogram::new(&BOUNDS),
        }
    }
}

impl Timing {
    pub(super) fn read(&self) -> LogDurations {
        LogDurations {
            writes: self.writes.read(),
            syncs: self.syncs.read(),
        }
    }
}

macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The log's counters since it was opened.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
        pub struct Counters { $($(#[$doc])* pub $name: u64,)* }

        #[derive(Default)]
        pub(super) struct AtomicCounters { $(pub $name: AtomicU64,)* }

        impl AtomicCounters {
            pub(super) fn read(&self) -> Counters {
                Counters { $($name: self.$name.load(Relaxed),)* }
            }
        }
    };
}

counters! {
    /// Syncs of batches.
    fsyncs,
    /// Batches written.
    batches,
    /// Bytes written, including padding.
    bytes,
    /// New segments that were filled with zeros.
    segments_created,
    /// Purged segments that were reused.
    segments_recycled,
    /// Purges that became durable.
    purges,
}
