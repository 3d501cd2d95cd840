//! How far a watch of etcd may be behind.
//!
//! etcd serves such a watch in rounds. Each round reads all later revisions under the lock that
//! writes need, and sends a thousand of them. A snapshot holds no such lock.

use crate::error::GapReason;

/// A round then reads 40 MB of values like those of Kubernetes, and there are 20 rounds.
const MAX_REVISIONS: i64 = 20_000;

/// The number of revisions that etcd may still have to send.
pub(super) struct Backlog {
    allowed: i64,
}

impl Default for Backlog {
    fn default() -> Self {
        let allowed = MAX_REVISIONS;
        Self { allowed }
    }
}

impl Backlog {
    /// Allows any backlog right after a snapshot, because another snapshot would leave a similar
    /// one.
    pub(super) fn after_snapshot() -> Self {
        Self { allowed: i64::MAX }
    }

    /// Refuses a backlog that has grown too far beyond the smallest one so far.
    pub(super) fn admit(&mut self, revisions: i64) -> Result<(), GapReason> {
        if revisions > self.allowed {
            return Err(GapReason::TooFarBehind(revisions));
        }
        self.allowed = self.allowed.min(revisions.max(0) + MAX_REVISIONS);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backlog_of_a_snapshot_is_allowed_until_it_has_shrunk() {
        let mut backlog = Backlog::after_snapshot();
        let admitted =
            [90_000, 110_000, 110_001, 0, 20_000, 20_001].map(|it| backlog.admit(it).is_ok());
        assert_eq!(admitted, [true, true, false, true, true, false]);
    }
}
