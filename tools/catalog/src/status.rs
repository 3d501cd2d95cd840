//! How current a catalog is.

use std::time::{Duration, Instant};

/// What health checks and metrics report about a catalog.
#[derive(Clone, Copy, Debug)]
pub struct Status {
    /// Whether changes may have been missed.
    pub freshness: Freshness,
    /// The revision of the last change or of the last complete read.
    pub revision: i64,
}

impl Default for Status {
    fn default() -> Status {
        Status {
            freshness: Freshness::Loading(Instant::now()),
            revision: 0,
        }
    }
}

/// The state of a catalog's watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// The registry has not been read since the start at this time.
    Loading(Instant),
    /// The watch is connected.
    Current,
    /// The catalog was last known to be complete at this time.
    Stale(Instant),
}

impl Freshness {
    /// Whether the registry has yet to be read.
    pub fn is_loading(self) -> bool {
        matches!(self, Freshness::Loading(_))
    }

    /// For how long changes may have been missed.
    pub fn staleness(self) -> Duration {
        match self {
            Freshness::Loading(since) | Freshness::Stale(since) => since.elapsed(),
            Freshness::Current => Duration::ZERO,
        }
    }
}
