//! A watch that is created when it is first awaited, and again after it has ended.

use crate::client::Client;
use crate::error::Result;
use crate::key_range::KeyRange;
use crate::watch::Watch;
use crate::watch::notice::Notice;
use crate::watch::watcher::Watcher;

/// A watch of some keys of a claim.
pub(super) struct LazyWatch {
    keys: KeyRange,
    watcher: Option<Watcher>,
}

impl LazyWatch {
    /// Sends nothing.
    pub(super) fn new(keys: KeyRange) -> LazyWatch {
        LazyWatch {
            keys,
            watcher: None,
        }
    }

    /// Waits for the next notice. If there is no watch, it creates one at `start_revision`. The future may be dropped.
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
                let watch = Watch {
                    start_revision,
                    ..Watch::new(self.keys.clone())
                };
                self.watcher.insert(client.watch(watch).await?)
            }
        };
        let notice = watcher.next().await;
        if !matches!(notice, Ok(Some(_))) {
            self.stop();
        }
        notice
    }

    pub(super) fn stop(&mut self) {
        self.watcher = None;
    }
}
