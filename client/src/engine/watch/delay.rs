//! Logs why watches, and the caches and resolvers on them, stay behind.

use std::fmt::Display;
use std::time::Duration;

use tokio::time::Instant;

/// Longer than any routine reconnection, which stays quiet.
const WARN_AFTER: Duration = Duration::from_secs(30);

/// How long nothing could be delivered.
#[derive(Default)]
pub(crate) enum Delay {
    #[default]
    None,
    Since(Instant),
    Reported,
}

impl Delay {
    /// Records that the delay continues, and warns once if it has become long.
    pub(crate) fn continues(&mut self, reason: impl Display) {
        match self {
            Delay::None => *self = Delay::Since(Instant::now()),
            Delay::Since(start) if start.elapsed() >= WARN_AFTER => {
                let seconds = start.elapsed().as_secs();
                tracing::warn!(seconds, %reason, "a watch, cache or resolver is behind; still trying");
                *self = Delay::Reported;
            }
            Delay::Since(_) | Delay::Reported => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_long_delay_is_reported() {
        let mut delay = Delay::None;
        for is_long in [false, false, true] {
            delay.continues("no connection");
            assert_eq!(matches!(delay, Delay::Reported), is_long);
            tokio::time::sleep(WARN_AFTER / 2).await;
        }
    }
}
