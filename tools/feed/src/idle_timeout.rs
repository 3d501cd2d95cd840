//! The idle timeout after which a feed abandons a stream and tries another endpoint.

use std::time::Duration;

/// Far longer than the pause between two messages of a working source.
const SHORTEST: Duration = Duration::from_secs(5);
/// Enough for a message of a gigabyte on a link of 30 Mbit/s.
const LONGEST: Duration = Duration::from_secs(320);

/// A time limit that doubles each time it is exceeded, so that a large message also arrives over a slow link.
pub(crate) struct IdleTimeout(Duration);

impl Default for IdleTimeout {
    fn default() -> Self {
        Self(SHORTEST)
    }
}

impl IdleTimeout {
    pub(crate) fn limit(&self) -> Duration {
        self.0
    }

    pub(crate) fn was_exceeded_twice(&self) -> bool {
        self.0 > 2 * SHORTEST
    }

    pub(crate) fn exceeded(&mut self) {
        self.0 = (self.0 * 2).min(LONGEST);
    }
}
