//! Asks for the store's revision with one linearizable read for all concurrent callers. A caller
//! that arrives during a read waits for the next one, because the running read may miss writes that
//! the caller must see.

use super::reflector::Reflector;
use crate::client::Client;
use crate::types::error::Result;
use crate::types::mutex::Mutex;

/// The reads of one cache.
#[derive(Default)]
pub(super) struct ReadIndex {
    /// Held during a read.
    turn: tokio::sync::Mutex<()>,
    newest: Mutex<Newest>,
}

#[derive(Default)]
struct Newest {
    /// The number of reads started.
    started: u64,
    /// The number of the last completed read, and its result.
    store: Option<(u64, StoreRevision)>,
}

/// The result of a linearizable read.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoreRevision {
    /// The store's revision.
    pub revision: i64,
    /// The cache's revision before the read.
    before: i64,
    /// The number of restores that the cache had seen before the read.
    pub restores: u64,
}

impl StoreRevision {
    /// The store is behind the cache, which happens only after a restore.
    pub(super) fn behind(&self) -> bool {
        self.revision < self.before
    }
}

impl ReadIndex {
    /// Returns the result of a read that started after this call. Also asks the server for progress
    /// when the cache is behind.
    ///
    /// # Errors
    /// The read failed. Only the caller that made it gets the error; the others start another read.
    pub(super) async fn read(
        &self,
        client: &Client,
        reflector: &Reflector,
    ) -> Result<StoreRevision> {
        let started_before = self.newest.lock().started;
        let _turn = self.turn.lock().await;
        let number = {
            let mut newest = self.newest.lock();
            if let Some((number, store)) = newest.store
                && number > started_before
            {
                return Ok(store);
            }
            newest.started += 1;
            newest.started
        };
        let before = reflector.contents().position();
        let read = client.range(reflector.watcher().revision_read()).await?;
        let store = StoreRevision {
            revision: read.header.revision,
            before: before.revision,
            restores: before.restores,
        };
        if reflector.contents().position().revision < store.revision {
            reflector.watcher().request_dedicated_progress();
        }
        debug_assert_eq!(self.newest.lock().started, number, "two reads overlap");
        self.newest.lock().store = Some((number, store));
        Ok(store)
    }
}
