//! Repeats a test with a longer time limit if the limit passed before the test reached its
//! situation.

use std::time::Duration;

/// How many times the limit is doubled before the test fails.
const DOUBLINGS: u32 = 4;

/// Runs `attempt` with `limit`, and after an error again with twice the limit. An attempt must
/// return an error only for a result that is correct on a slow machine, and panic for a wrong one.
pub async fn with_enough_time<T>(
    mut limit: Duration,
    attempt: impl AsyncFn(Duration) -> Result<T, String>,
) -> T {
    for _ in 0..DOUBLINGS {
        match attempt(limit).await {
            Ok(result) => return result,
            Err(_) => limit *= 2,
        }
    }
    let last = attempt(limit).await;
    last.unwrap_or_else(|reason| panic!("with a limit of {limit:?}: {reason}"))
}
