//! Waits for a condition, with a limit that allows for a busy machine.

use std::time::{Duration, Instant};

use tokio::time::sleep;

/// The limit, far above what any condition takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_millis(400);

/// Calls `ask` until it returns a value.
///
/// # Panics
/// If it returns none within 90 seconds.
pub async fn eventually<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let begin = Instant::now();
    loop {
        let asked = Instant::now();
        if let Some(response) = ask().await {
            return response;
        }
        assert!(begin.elapsed() < TIMEOUT, "gave up waiting for {what}");
        // An expensive check, such as a command, backs off so that it does not occupy a core. A
        // cheap one does not.
        let pause = (4 * asked.elapsed()).min(begin.elapsed() / 10);
        sleep(pause.clamp(MIN_PAUSE, MAX_PAUSE)).await;
    }
}
