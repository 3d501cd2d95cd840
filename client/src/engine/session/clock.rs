//! The clock for session deadlines. It continues while the machine is suspended, and it cannot be
//! set.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use crate::platform;

/// A time on this clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BootInstant(Duration);

impl BootInstant {
    pub(crate) fn now() -> BootInstant {
        match cfg!(test) {
            true => BootInstant(virtual_time()),
            false => BootInstant(platform::time_with_suspend()),
        }
    }

    pub(crate) fn after(self, wait: Duration) -> BootInstant {
        BootInstant(self.0.saturating_add(wait))
    }

    /// The time until `later`; zero if `later` has passed.
    pub(crate) fn until(self, later: BootInstant) -> Duration {
        later.0.saturating_sub(self.0)
    }
}

/// tokio's clock, which the unit tests pause and advance.
fn virtual_time() -> Duration {
    // Early enough for a test whose clock was paused before the first call.
    static ORIGIN: LazyLock<Instant> = LazyLock::new(|| Instant::now() - Duration::from_secs(3600));
    tokio::time::Instant::now().into_std() - *ORIGIN
}
