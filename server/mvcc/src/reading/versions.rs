//! Finds the newest changes of a range of keys. It reads only the index, so its cost depends on the
//! keys in the range and not on how much was written elsewhere.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use super::store::Store;
use crate::Revision;
use crate::index::{Cursor, KeyRange};

impl Store {
    /// The revisions of the newest `limit` published changes `within` these revisions, newest
    /// first. `end` follows etcd's convention, as in [`Query`](crate::Query).
    ///
    /// Of the compacted history, only what the compaction keeps is found. A later compaction may
    /// remove a row before the caller reads it.
    pub fn versions(
        &self,
        key: &[u8],
        end: &[u8],
        within: Range<Revision>,
        limit: usize,
    ) -> Vec<Revision> {
        let state = self.0.state.read();
        let unpublished = Revision::new(state.published.saturating_add(1), 0);
        let bounds = (within.end.min(unpublished), state.compacted);
        drop(state);
        // The oldest of them is on top.
        let mut newest = BinaryHeap::new();
        let mut add = |revision: Revision| {
            if revision < within.start {
                return false;
            }
            if newest.len() < limit {
                newest.push(Reverse(revision));
                return true;
            }
            let oldest = newest.peek_mut().filter(|oldest| oldest.0 < revision);
            oldest.map(|mut it| *it = Reverse(revision)).is_some()
        };
        let (range, mut cursor) = (KeyRange::new(key, end), Cursor::new());
        while !cursor.is_done() {
            let index = &self.0.state.read().index;
            index.scan_versions(range, bounds, &mut cursor, self.0.keys_per_lock(), &mut add);
        }
        let sorted = newest.into_sorted_vec().into_iter();
        sorted.map(|Reverse(revision)| revision).collect()
    }
}
