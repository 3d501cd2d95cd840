//! For tests in which one thing must happen before a time limit, and the limit must then pass.

use std::time::Duration;

/// How often the limit is doubled before the test fails.
const DOUBLINGS: u32 = 6;

/// Runs `attempt` with the limit `first`. If it returns `None`, because the machine was too slow to reach the situation
/// under test, runs it again with twice the limit. An attempt that sees a broken rule must panic.
pub async fn with_enough_time<T>(
    first: Duration,
    attempt: impl AsyncFn(Duration) -> Option<T>,
) -> T {
    for doublings in 0..=DOUBLINGS {
        if let Some(result) = attempt(first * (1 << doublings)).await {
            return result;
        }
    }
    panic!("no time limit was long enough");
}
