//! Passes the probes' requests for evidence that writes commit to `monitoring/commits.rs`, and the
//! result back. Concurrent probes share one search, which bounds the load on the other members.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// For this long, further probes rely on the same evidence.
const VALIDITY: Duration = Duration::from_millis(100);

#[derive(Default)]
pub(crate) struct CommitEvidence(watch::Sender<Search>);

#[derive(Default)]
struct Search {
    /// Set while the sensor searches, which it does until it succeeds.
    wanted_since: Option<Instant>,
    found_at: Option<Instant>,
}

impl CommitEvidence {
    /// Whether there is evidence before it has been wanted for `limit`. That time counts from the
    /// first probe, so the later ones fail at once during a lasting fault.
    pub(crate) async fn is_found_within(&self, limit: Duration) -> bool {
        let now = Instant::now();
        let is_valid = |it: &Search| it.found_at.is_some_and(|at| now < at + VALIDITY);
        let mut since = now;
        self.0.send_if_modified(|search| {
            let begins = search.wanted_since.is_none() && !is_valid(search);
            if begins {
                search.wanted_since = Some(now);
            }
            since = search.wanted_since.unwrap_or(now);
            begins
        });

        let mut search = self.0.subscribe();
        let found = timeout_at(since + limit, search.wait_for(is_valid));
        matches!(found.await, Ok(Ok(_)))
    }

    pub(crate) async fn until_wanted(&self) {
        let mut search = self.0.subscribe();
        // `self` holds the sender.
        search.wait_for(|it| it.wanted_since.is_some()).await.ok();
    }

    pub(crate) fn confirm(&self) {
        self.0.send_replace(Search {
            wanted_since: None,
            found_at: Some(Instant::now()),
        });
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The result of a probe, and the seconds that it took.
    async fn probe(evidence: &CommitEvidence) -> (bool, u64) {
        let began = Instant::now();
        let is_found = evidence.is_found_within(5 * SECOND).await;
        (is_found, began.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn a_brief_stall_delays_a_probe_and_a_lasting_one_fails_it() {
        let evidence = CommitEvidence::default();
        let stall = async {
            evidence.until_wanted().await;
            sleep(4 * SECOND).await;
            evidence.confirm();
        };
        assert_eq!(tokio::join!(probe(&evidence), stall).0, (true, 4));
        assert_eq!(probe(&evidence).await, (true, 0));

        sleep(SECOND).await;
        assert_eq!(probe(&evidence).await, (false, 5));
        assert_eq!(probe(&evidence).await, (false, 0));
        evidence.confirm();
        assert_eq!(probe(&evidence).await, (true, 0));
    }
}
