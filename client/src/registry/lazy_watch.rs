//! A watch that is created when it is first awaited, and again after it has ended.

use crate::client::Client;
use crate::engine::watch::Watch;
use crate::engine::watch::notice::Notice;
use crate::types::error::{Result, is_transient};
use crate::types::key_range::KeyRange;
use crate::watch::Watcher;

/// A watch of some keys of a claim.
pub(super) struct LazyWatch {
    keys: KeyRange,
    watcher: Option<Watcher>,
    /// Where a watch should have started whose creation was dropped or interrupted.
    missed_from: Option<i64>,
}

impl LazyWatch {
    /// Sends no request.
    pub(super) fn new(keys: KeyRange) -> LazyWatch {
        LazyWatch {
            keys,
            watcher: None,
            missed_from: None,
        }
    }

    /// Waits for the next notice. If there is no watch, it creates one at `start_revision`, or
    /// where an attempt that did not finish would have started. A read cannot replace those events:
    /// a mark may have come and gone. The future may be dropped.
    ///
    /// # Errors
    /// The watch could not be created, or has ended.
    pub(super) async fn next(
        &mut self,
        client: &Client,
        start_revision: i64,
    ) -> Result<Option<Notice>> {
        let watcher = match &self.watcher {
            Some(watcher) => watcher,
            None => {
                let start_revision = start_revision.min(self.missed_from.unwrap_or(i64::MAX));
                self.missed_from = Some(start_revision);
                let watch = Watch {
                    start_revision,
                    ..Watch::new(self.keys.clone())
                };
                let created = client.watch_online(watch).await;
                if !created.as_ref().is_err_and(is_transient) {
                    self.missed_from = None;
                }
                self.watcher.insert(created?)
            }
        };
        let notice = watcher.next().await;
        if !matches!(notice, Ok(Some(_))) {
            self.stop();
        }
        notice
    }

    pub(super) fn stop(&mut self) {
        (self.watcher, self.missed_from) = (None, None);
    }
}
