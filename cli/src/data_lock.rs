//! Waits for a member to release its data directory, for etcdutl's `--timeout`.

use std::thread::sleep;
use std::time::{Duration, Instant};

use keystead_server::offline::OfflineError;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Repeats `work` while the directory is in use. Without a timeout it runs once, and zero means no
/// limit.
pub fn when_released<T>(
    timeout: Option<Duration>,
    mut work: impl FnMut() -> Result<T, OfflineError>,
) -> Result<T, OfflineError> {
    let start = Instant::now();
    let may_wait = || timeout.is_some_and(|it| it.is_zero() || start.elapsed() < it);
    loop {
        match work() {
            Err(OfflineError::InUse(_)) if may_wait() => sleep(POLL_INTERVAL),
            done => return done,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_in_use_is_tried_again_until_the_timeout() {
        for (millis, succeeds) in [
            (None, false),
            (Some(1), false),
            (Some(0), true),
            (Some(u64::MAX), true),
        ] {
            let mut refusals = 0..2;
            let work = || {
                refusals
                    .next()
                    .map_or(Ok(()), |_| Err(OfflineError::InUse("m1".into())))
            };
            assert_eq!(
                when_released(millis.map(Duration::from_millis), work).is_ok(),
                succeeds
            );
        }
    }
}
