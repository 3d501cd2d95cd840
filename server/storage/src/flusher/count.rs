//! Schedules the steps that add the rows of a release up to 0.6.0 to the store's manifest.

use std::time::Duration;

use keystead_mvcc::FlushError;
use tokio::time::Instant;

use super::{RETRY, Task, exit_on_failed_write};

/// The pause between two steps, in which the disk serves the log and the readers.
const PAUSE: Duration = Duration::from_millis(50);

impl Task {
    pub(super) fn count_if_due(&mut self) {
        if self.next_count.is_none_or(|due| Instant::now() < due) {
            return;
        }
        // The reserved space is for writes that were acknowledged.
        let counted = match self.space.is_scarce() {
            true => Err(FlushError::Full),
            false => self.flusher.count_step(),
        };
        let pause = match counted {
            Ok(true) => None,
            Ok(false) => Some(PAUSE),
            Err(FlushError::Full) => Some(RETRY),
            Err(error) => {
                exit_on_failed_write(&error, self.store.dir());
                tracing::error!(%error, "could not add the rows of an earlier release to the manifest");
                None
            }
        };
        self.next_count = pause.map(|pause| Instant::now() + pause);
    }
}
