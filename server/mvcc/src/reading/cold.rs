//! Reports whether a read would wait for the disk, and reads ahead for the caller. `page_cache`
//! knows whether the store is cold.

use crate::index::{Cursor, KeyRange};
use crate::lmdb::page_cache::thread_may_wait;
use crate::lmdb::read_ahead;
use crate::{Revision, Store};

impl Store {
    /// Whether a read of LMDB is likely to wait for the disk.
    pub fn is_cold(&self) -> bool {
        !self.0.page_cache.is_warm()
    }

    /// How many of the first `limit` keys of a range (0 for all) have their newest row in LMDB
    /// alone. `u64::MAX` if there are too many keys to count quickly. `end` follows etcd's
    /// convention, as in [`Query`](crate::Query). Reads only memory.
    pub fn stored_rows(&self, key: &[u8], end: &[u8], limit: usize) -> u64 {
        let state = self.0.state.read();
        let is_stored = |revision: Revision| revision.main < state.recent_rows.first();
        let range = KeyRange::new(key, end);
        if range.is_single() {
            let meta = state.index.meta(key);
            return meta.is_some_and(|meta| is_stored(meta.mod_revision)).into();
        }
        let limit = if limit == 0 { usize::MAX } else { limit };
        let (mut cursor, mut keys, mut stored) = (Cursor::new(), 0, 0);
        state
            .index
            .scan_newest(range, &mut cursor, self.0.keys_per_lock(), |_, meta| {
                keys += 1;
                stored += u64::from(is_stored(meta.mod_revision));
                keys < limit
            });
        if cursor.is_done() || keys == limit {
            stored
        } else {
            u64::MAX
        }
    }

    /// Asks the disk for rows that [`row`](Self::row) will be called for, if the store is cold.
    pub fn read_ahead(&self, revisions: &[Revision]) {
        if !self.is_cold() || !thread_may_wait() {
            return;
        }
        let state = self.0.state.read();
        let first_recent = state.recent_rows.first();
        let stored = revisions
            .iter()
            .copied()
            .filter(|it| it.main < first_recent);
        // The first row is left out, so that its read shows whether the store is still cold.
        let stored: Vec<_> = stored.skip(1).collect();
        if stored.is_empty() {
            return;
        }
        let snapshot = state.env.snapshot();
        drop(state);
        // The reads themselves report what is wrong.
        if let Ok(snapshot) = snapshot {
            read_ahead::rows(snapshot.page_tree(), &stored);
        }
    }
}
