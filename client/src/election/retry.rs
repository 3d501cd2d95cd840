//! Decides whether a long-running candidate campaigns again, and when. The loop of every language
//! asks [`RetryPolicy::pause_after`], and has no rule of its own.

use std::time::Duration;

use crate::types::backoff::REFUSALS;
use crate::types::error::Kind;

/// The pause between two campaigns, so that work which fails at once does not flood the cluster.
/// It never grows: the channel already paces its dials, and a candidate that backed off too would
/// leave the election without a leader after an outage.
const PAUSE: Duration = Duration::from_secs(1);

/// What the decision needs to know of a candidate.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::exhaustive_structs, reason = "only the bindings use it")]
pub struct RetryPolicy {
    /// It uses a session of the application, which the client cannot replace.
    pub has_own_session: bool,
    /// See [`Election::with_retry_refusals`](crate::Election::with_retry_refusals).
    pub retry_refusals: bool,
}

/// Why a campaign has failed: the fields of its [`Error`](crate::Error) that every language has.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::exhaustive_structs, reason = "only the bindings use it")]
pub struct CampaignFailure {
    /// The error's kind.
    pub kind: Kind,
    /// Whether the client knows that the same call may succeed.
    pub retryable: bool,
}

impl RetryPolicy {
    /// The pause before the next campaign, or `None` if the candidate gives up.
    ///
    /// `failure` is `None` after a term, however that has ended. An error of the leader's work may
    /// come from any call, so it says nothing about the next campaign.
    pub fn pause_after(self, failure: Option<CampaignFailure>) -> Option<Duration> {
        let Some(failure) = failure.filter(|it| !it.retryable) else {
            return Some(PAUSE);
        };
        match failure.kind {
            // These pass without a change to the application or its permissions.
            Kind::Unavailable
            | Kind::DeadlineExceeded
            | Kind::Cancelled
            | Kind::Compacted
            | Kind::FutureRevision
            | Kind::LockLost
            | Kind::NotLeader
            | Kind::NoSpace
            | Kind::TooManyRequests
            | Kind::CompareFailed
            | Kind::Corrupt
            | Kind::Internal
            | Kind::LockTimeout
            | Kind::Interrupted => Some(PAUSE),

            Kind::LeaseNotFound => (!self.has_own_session).then_some(PAUSE),

            // An operator can repair these. Each attempt may cost the server a password check.
            Kind::Unauthenticated
            | Kind::PermissionDenied
            | Kind::NotFound
            | Kind::FailedPrecondition
            | Kind::Unimplemented
            | Kind::File => self.retry_refusals.then(|| REFUSALS.after(u32::MAX)),

            Kind::TooLarge | Kind::InvalidArgument | Kind::Closed | Kind::Forked => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `tests/checkers/holders/lifecycles.toml` has the errors that a server can cause.
    #[test]
    fn errors_that_arise_in_the_client_are_decided_too() {
        let decide = |kind, retryable, retry_refusals| {
            let policy = RetryPolicy {
                has_own_session: false,
                retry_refusals,
            };
            policy.pause_after(Some(CampaignFailure { kind, retryable }))
        };
        for kind in [Kind::LockLost, Kind::LockTimeout, Kind::Interrupted] {
            assert_eq!(decide(kind, false, false), Some(PAUSE), "{kind:?}");
        }
        for kind in [Kind::Closed, Kind::Forked] {
            assert_eq!(decide(kind, false, true), None, "{kind:?}");
        }

        assert_eq!(decide(Kind::File, false, false), None);
        let pause = decide(Kind::File, false, true).expect("it retries");
        assert!((2.0..=4.0).contains(&pause.as_secs_f64()), "{pause:?}");

        // A change of the users has overtaken the call, which is no refusal.
        assert_eq!(decide(Kind::Unauthenticated, true, false), Some(PAUSE));
    }
}
