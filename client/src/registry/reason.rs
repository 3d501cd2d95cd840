//! Decides when the key that tells why an endpoint is failing must be written or deleted. The claim sends the writes.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::entry::CheckFailure;
use crate::error::Error;

/// The shortest time between two writes of a reason while an endpoint keeps failing. Reasons often contain a time or a
/// counter, and many endpoints fail together.
const REWRITE_INTERVAL: Duration = Duration::from_secs(30);

/// What is known about the key of one claim's reason.
pub(super) struct Reason {
    pub(super) key: Bytes,
    may_exist: bool,
    /// The failure that was last stored or refused, and when.
    written: Option<(CheckFailure, Instant)>,
    warned: bool,
}

impl Reason {
    pub(super) fn new(key: Bytes) -> Reason {
        Reason {
            key,
            may_exist: false,
            written: None,
            warned: false,
        }
    }

    /// Whether `failure` must be written, or for `None` the key deleted.
    pub(super) fn is_due(&self, failure: Option<&CheckFailure>, now: Instant) -> bool {
        match (failure, &self.written) {
            (None, _) => self.may_exist,
            (Some(_), None) => true,
            (Some(failure), Some((written, at))) => {
                written.since != failure.since
                    || (written.reason != failure.reason && now - *at >= REWRITE_INTERVAL)
            }
        }
    }

    /// The key's content is unknown, because a write is on its way or the cluster was restored.
    pub(super) fn forget(&mut self) {
        self.may_exist = true;
        self.written = None;
    }

    /// Records a write. A refused one counts too, so that it is not repeated at every failed check.
    pub(super) fn record(
        &mut self,
        failure: Option<&CheckFailure>,
        refusal: Option<Error>,
        now: Instant,
    ) {
        self.written = failure.map(|failure| (failure.clone(), now));
        self.may_exist = failure.is_some();
        if let Some(error) = refusal.filter(|_| !self.warned) {
            self.warned = true;
            tracing::warn!(key = ?self.key, %error, "could not store why an endpoint is failing");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    #[test]
    fn a_changed_reason_waits_for_the_interval_and_a_new_failure_does_not() {
        let failure = |reason: &str, since_secs| CheckFailure {
            reason: reason.to_owned(),
            since: UNIX_EPOCH + Duration::from_secs(since_secs),
        };
        let (mut reason, now) = (Reason::new("key".into()), Instant::now());
        assert!(!reason.is_due(None, now));
        reason.record(Some(&failure("a", 1)), None, now);
        assert!(!reason.is_due(Some(&failure("a", 1)), now + REWRITE_INTERVAL));
        assert!(!reason.is_due(Some(&failure("b", 1)), now + REWRITE_INTERVAL / 2));
        assert!(reason.is_due(Some(&failure("b", 1)), now + REWRITE_INTERVAL));
        assert!(reason.is_due(Some(&failure("a", 2)), now));
        assert!(reason.is_due(None, now));
    }
}
