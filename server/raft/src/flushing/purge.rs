//! Purges the log after flushes. openraft purges only entries that a snapshot covers, and the
//! snapshot is the store's last flush. So before each purge, openraft must learn of that flush.
//!
//! A leader also postpones a purge for as long as it is sending the entries to any member. That
//! saves a slow member a snapshot, but one whose disk hangs would fill the leader's disk. The limit
//! is a size and not a timeout, because a member can make progress and still fall further behind.

use std::sync::Arc;
use std::time::Duration;

use keystead_storage::Position;
use keystead_storage::flusher::{self, Purgeable};
use keystead_storage::wal::Wal;
use openraft::LogIdOptionExt as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::metrics::WaitError;

use crate::peers::Peers;
use crate::raft_handle::Raft;

/// How long openraft may take to learn of a flush. After that, the next purge tries again.
const MAX_WAIT: Duration = Duration::from_secs(10);
/// The time between two checks of the log's size while a purge is postponed. On a full disk a purge
/// includes the newest entries, and healthy members acknowledge those before the first check.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The pause between the steps of a purge, each of which costs a log record.
const STEP_PAUSE: Duration = Duration::from_millis(50);

/// The task that purges the log.
pub(crate) struct Purger {
    pub(crate) raft: Raft,
    pub(crate) peers: Peers,
    pub(crate) wal: Arc<Wal>,
    pub(crate) flusher: flusher::Handle,
}

impl Purger {
    /// Runs until the flusher or the core ends.
    pub(crate) async fn run(self, mut purgeable: Purgeable) {
        while purgeable.changed().await.is_ok() {
            let position = *purgeable.borrow_and_update();
            if self.raft.trigger().snapshot().await.is_err() {
                return;
            }
            let known = self.raft.wait(Some(MAX_WAIT));
            let known = known.metrics(
                |metrics| metrics.snapshot.next_index() >= position,
                "the store's last flush",
            );
            if known.await.is_err() {
                continue;
            }
            loop {
                let step = self.next_step(position);
                assert!(step <= position, "a purge passes what the flusher released");
                if self.raft.trigger().purge_log(step - 1).await.is_err() {
                    return;
                }
                // A later purge would replace this one, so a member that stays behind would
                // postpone all of them.
                while self.is_postponed(step).await {
                    if self.is_over_limit() && !failpoint!(RetainLogForFollower) {
                        self.disconnect_members_before(step);
                    }
                }
                if step == position {
                    break;
                }
                if !self.is_over_limit() {
                    tokio::time::sleep(STEP_PAUSE).await;
                }
            }
        }
    }

    fn is_over_limit(&self) -> bool {
        self.wal.stored_bytes() > self.flusher.log_limit_bytes()
    }

    /// How far to purge next on the way to `position`. openraft postpones a purge as a whole, so
    /// without steps the entries that a member has caught up on would count against the limit. A
    /// step ends one entry past the slowest member: openraft waits for that member if it is
    /// receiving entries, and passes it if it is down.
    fn next_step(&self, position: Position) -> Position {
        if self.is_over_limit() {
            return position;
        }
        let first = self.raft.metrics().borrow_watched().purged.next_index();
        let progress = self.raft.metrics().borrow_watched().replication.clone();
        let members = progress.unwrap_or_default().into_values();
        members
            .map(|matched| matched.next_index() + 1)
            .filter(|step| *step > first)
            .fold(position, Position::min)
    }

    async fn is_postponed(&self, position: Position) -> bool {
        let purged = self.raft.wait(Some(CHECK_INTERVAL));
        let purged = purged.metrics(
            |metrics| metrics.purged.next_index() >= position || metrics.replication.is_none(),
            "the purge",
        );
        matches!(purged.await, Err(WaitError::Timeout(..)))
    }

    /// openraft then purges the entries, and sends these members a snapshot.
    fn disconnect_members_before(&self, position: Position) {
        let progress = self.raft.metrics().borrow_watched().replication.clone();
        for (member, matched) in progress.unwrap_or_default() {
            if matched.next_index() < position {
                self.peers.abort_replication(member);
            }
        }
    }
}
