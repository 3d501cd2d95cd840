//! Turns the user's time limits into points in time. `Duration::MAX` means no limit, and would
//! overflow the clock.

use std::time::Duration;

use tokio::time::Instant;

/// About 30 years, which the clocks of all platforms can add.
const LONGEST: Duration = Duration::from_secs(30 * 365 * 24 * 3600);

/// A limit with the same effect that can be added to an instant.
pub(crate) fn capped(limit: Duration) -> Duration {
    limit.min(LONGEST)
}

/// The end of a limit that starts now.
pub(crate) fn after(limit: Duration) -> Instant {
    Instant::now() + capped(limit)
}

/// What is left of a limit that ends at `deadline`.
pub(crate) fn left(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}
