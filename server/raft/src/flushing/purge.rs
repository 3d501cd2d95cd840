//! Purges the log after flushes. openraft purges only entries that a snapshot covers, and the snapshot is the store's last
//! flush. So before each purge, openraft must learn of that flush.

use std::time::Duration;

use keystead_storage::flusher::Purgeable;
use openraft::LogIdOptionExt as _;

use crate::raft_handle::Raft;

/// How long openraft may take to learn of a flush. After that, the next purge tries again.
const MAX_WAIT: Duration = Duration::from_secs(10);

/// Runs until the flusher or the core ends.
pub(crate) async fn follow(raft: Raft, mut purgeable: Purgeable) {
    while purgeable.changed().await.is_ok() {
        let position = *purgeable.borrow_and_update();
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
        let known = raft.wait(Some(MAX_WAIT));
        let known = known.metrics(
            |metrics| metrics.snapshot.next_index() >= position,
            "the store's last flush",
        );
        if known.await.is_ok() && raft.trigger().purge_log(position - 1).await.is_err() {
            return;
        }
    }
}
