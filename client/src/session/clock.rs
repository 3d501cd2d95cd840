//! The clock for session deadlines. It continues while the machine is suspended, and it cannot be set.

use std::sync::LazyLock;
use std::time::{Duration, Instant};

use crate::platform;

/// A time on this clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment(Duration);

impl Moment {
    pub(crate) fn now() -> Moment {
        match cfg!(test) {
            true => Moment(virtual_time()),
            false => Moment(platform::time_with_suspend()),
        }
    }

    pub(crate) fn after(self, wait: Duration) -> Moment {
        Moment(self.0.saturating_add(wait))
    }

    /// The time until `later`; zero if `later` has passed.
    pub(crate) fn until(self, later: Moment) -> Duration {
        later.0.saturating_sub(self.0)
    }
}

/// tokio's clock, which the unit tests pause and advance.
fn virtual_time() -> Duration {
    // Early enough for a test whose clock was paused before the first call.
    static ORIGIN: LazyLock<Instant> = LazyLock::new(|| Instant::now() - Duration::from_secs(3600));
    tokio::time::Instant::now().into_std() - *ORIGIN
}
