//! Repeats requests for the leader until one responds.
//!
//! During an election, hundreds of renewals wait at a member. Their retries would use up the CPU that
//! the election needs. So one of them *searches*, and the others try again when its search has ended.

use std::time::Duration;

use keystead_state::Refusal;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout_at};

/// The pauses grow from this one, because a failover may take only milliseconds.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);
/// How long a request leaves the search to another one, which may be failing for a reason of its own.
const LONGEST_WAIT: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct LeaderSearch {
    /// Held by the request that searches.
    turn: Mutex<()>,
}

impl LeaderSearch {
    /// Repeats `attempt`, which has just failed, until it succeeds.
    ///
    /// # Errors
    /// [`Refusal::NoLeader`] when an attempt fails at or after `deadline`.
    pub(super) async fn retry<T, F>(
        &self,
        deadline: Instant,
        attempt: impl Fn() -> F,
    ) -> Result<T, Refusal>
    where
        F: Future<Output = Result<T, Refusal>>,
    {
        let (mut paused, mut turn) = (Duration::ZERO, None);
        while Instant::now() < deadline {
            let pause = (paused / 2).clamp(FIRST_PAUSE, LONGEST_PAUSE);
            sleep(pause).await;
            paused += pause;
            if turn.is_none() {
                turn = self.begin_or_wait(deadline).await;
            }

            if let Ok(response) = attempt().await {
                return Ok(response);
            }
        }
        Err(Refusal::NoLeader)
    }

    /// Takes the turn if it is free. Otherwise it waits until the running search has ended.
    async fn begin_or_wait(&self, deadline: Instant) -> Option<MutexGuard<'_, ()>> {
        let turn = self.turn.try_lock().ok();
        if turn.is_none() {
            let end = deadline.min(Instant::now() + LONGEST_WAIT);
            drop(timeout_at(end, self.turn.lock()).await);
        }
        turn
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::future::{join, join_all};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(7);

    /// A request that fails until `outage` has passed. Returns its result, and the time that it took.
    async fn request(
        search: &LeaderSearch,
        outage: Duration,
        attempts: &Cell<u32>,
    ) -> (Result<(), Refusal>, Duration) {
        let began = Instant::now();
        let attempt = || async move {
            attempts.set(attempts.get() + 1);
            (began.elapsed() >= outage)
                .then_some(())
                .ok_or(Refusal::NoLeader)
        };
        (search.retry(began + LIMIT, attempt).await, began.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_requests_retry_rarely_and_succeed_soon_after_the_election() {
        for outage in [10, 300, 2500, 6500].map(Duration::from_millis) {
            let (search, attempts) = (LeaderSearch::default(), Cell::new(0));
            let requests = (0..500).map(|_| request(&search, outage, &attempts));
            for (result, took) in join_all(requests).await {
                assert!(result.is_ok());
                assert!(took <= outage + LONGEST_PAUSE.min(outage), "{took:?}");
            }
            let allowed = 500 * (outage.as_secs() + 1) + 100;
            assert!(u64::from(attempts.get()) <= allowed, "{attempts:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_never_succeeds_holds_up_no_other_for_long() {
        let (search, attempts) = (LeaderSearch::default(), Cell::new(0));
        let hopeless = request(&search, Duration::MAX, &attempts);
        let other = request(&search, Duration::ZERO, &attempts);
        let (hopeless, other) = join(hopeless, other).await;
        assert!(
            matches!(hopeless, (Err(Refusal::NoLeader), took) if took < LIMIT + 2 * LONGEST_PAUSE)
        );
        assert!(matches!(other, (Ok(()), took) if took < LONGEST_WAIT + LONGEST_PAUSE));
    }
}
