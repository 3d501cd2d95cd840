//! Tracks whether a member may lack valid simple tokens: after a snapshot, or after logins that it
//! could not date. An exchange with the leader closes such gaps, and a call with an unknown token
//! waits for that.

use tokio::sync::watch;

/// Counts the open gaps.
#[derive(Default)]
pub(crate) struct TokenGaps(watch::Sender<u64>);

impl TokenGaps {
    pub(super) fn open(&self) {
        self.0.send_modify(|count| *count += 1);
    }

    pub(crate) fn is_open(&self) -> bool {
        *self.0.borrow() > 0
    }

    /// Runs `exchange`, and then closes the gaps that were open before it. Calls must not overlap.
    pub(crate) async fn close_by<T>(&self, exchange: impl Future<Output = T>) -> T {
        let before = *self.0.borrow();
        let result = exchange.await;
        self.0.send_modify(|count| *count -= before);
        result
    }

    pub(crate) async fn opened(&self) {
        self.0.subscribe().wait_for(|count| *count > 0).await.ok();
    }

    pub(crate) async fn closed(&self) {
        self.0.subscribe().wait_for(|count| *count == 0).await.ok();
    }
}
