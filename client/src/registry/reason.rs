//! Decides when the key that reports why an endpoint is failing must be written or deleted, and
//! watches it while it is stored. The claim sends the writes.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::entry::CheckFailure;
use super::lazy_watch::LazyWatch;
use crate::client::Client;
use crate::engine::watch::notice::{EventKind, Notice};
use crate::types::error::{Kind, Result};
use crate::types::key_range::KeyRange;

/// The shortest time between two writes of a reason while an endpoint keeps failing. Reasons often
/// contain a time or a counter, and many endpoints fail together.
const REWRITE_INTERVAL: Duration = Duration::from_secs(30);

/// What is known about the key of one claim's reason.
pub(super) struct Reason {
    pub(super) key: Bytes,
    may_exist: bool,
    ever_written: bool,
    /// The failure that was last stored or refused, and when.
    written: Option<(CheckFailure, Instant)>,
    /// The revision of the stored reason, while it is watched.
    stored_at: Option<i64>,
    watch: LazyWatch,
    warned: bool,
}

impl Reason {
    pub(super) fn new(key: Bytes) -> Reason {
        Reason {
            watch: LazyWatch::new(KeyRange::key(key.clone())),
            key,
            may_exist: false,
            ever_written: false,
            written: None,
            stored_at: None,
            warned: false,
        }
    }

    /// Whether `failure` must be written, or for `None` the key deleted.
    pub(super) fn is_due(&self, failure: Option<&CheckFailure>, now: Instant) -> bool {
        match (failure, &self.written) {
            (None, _) => self.may_exist,
            (Some(_), None) => true,
            (Some(failure), Some((written, at))) => {
                let may_wait = !written.maintenance && !failure.maintenance;
                written.since != failure.since
                    || (written != failure && (!may_wait || now - *at >= REWRITE_INTERVAL))
            }
        }
    }

    /// Waits until the stored reason may have been deleted. The future may be dropped.
    ///
    /// # Errors
    /// The watch was interrupted. The next call creates it again.
    pub(super) async fn changed(&mut self, client: &Client) -> Result<()> {
        let Some(revision) = self.stored_at else {
            return std::future::pending().await;
        };
        match self.watch.next(client, revision).await {
            Ok(Some(Notice::Events { events, .. }))
                if events.iter().any(|it| it.kind == EventKind::Delete) =>
            {
                self.forget()
            }
            Ok(Some(Notice::Reset { .. })) => self.forget(),
            Ok(_) => {}
            // The user may write the key, but not read it.
            Err(error) if error.kind == Kind::PermissionDenied => self.stored_at = None,
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// The key's content is unknown, for example because a write is on its way.
    pub(super) fn forget(&mut self) {
        (self.may_exist, self.ever_written) = (true, true);
        (self.written, self.stored_at) = (None, None);
        self.watch.stop();
    }

    /// The cluster may have been restored, so the key may be as after any earlier write.
    pub(super) fn doubt(&mut self) {
        if self.ever_written {
            self.forget();
        }
    }

    /// Records a write with its revision. A refused one counts too, so that it is not repeated at
    /// every failed check.
    pub(super) fn record(
        &mut self,
        failure: Option<&CheckFailure>,
        stored_at: Result<i64>,
        now: Instant,
    ) {
        self.written = failure.map(|failure| (failure.clone(), now));
        self.may_exist = failure.is_some();
        self.stored_at = failure.and(stored_at.as_ref().ok().copied());
        if let Some(error) = stored_at.err().filter(|_| !self.warned) {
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
            maintenance: false,
        };
        let (mut reason, now) = (Reason::new("key".into()), Instant::now());
        assert!(!reason.is_due(None, now));
        reason.record(Some(&failure("a", 1)), Ok(2), now);
        assert!(!reason.is_due(Some(&failure("a", 1)), now + REWRITE_INTERVAL));
        assert!(!reason.is_due(Some(&failure("b", 1)), now + REWRITE_INTERVAL / 2));
        assert!(reason.is_due(Some(&failure("b", 1)), now + REWRITE_INTERVAL));
        assert!(reason.is_due(Some(&failure("a", 2)), now));
        assert!(reason.is_due(None, now));
    }
}
