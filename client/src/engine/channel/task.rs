//! Ties a task to its owner, and waits for a condition.

use tokio::sync::Notify;
use tokio::task::AbortHandle;

/// Dropping it aborts the task.
pub(super) struct Task(pub AbortHandle);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Calls `check` now and after each notification, until it has a result.
pub(super) async fn until<T>(changed: &Notify, mut check: impl FnMut() -> Option<T>) -> T {
    loop {
        let changed = changed.notified();
        match check() {
            Some(result) => return result,
            None => changed.await,
        }
    }
}
