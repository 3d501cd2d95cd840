//! Builds an index from sorted keys, many times faster than inserting them one by one.
//!
//! The checkpoint reader uses it at start. All leaves are full and packed.

use super::KeyIndex;
use super::entry::Entry;
use super::leaf::Leaf;
use super::packed_keys::PackedKeys;
use super::tree::{Tree, separator};
use crate::revision::{Meta, Revision, Version};

/// A leaf is full at this many bytes of keys.
const LEAF_KEY_BYTES: usize = 8 * 1024;

/// A key was pushed that is not greater than the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the keys are not in ascending order")]
pub struct Unordered;

/// Builds an index from sorted keys.
pub struct Builder<const FANOUT: usize> {
    leaves: Vec<Leaf>,
    /// For each leaf, the separator from the previous one.
    lows: Vec<Vec<u8>>,
    keys: Vec<u8>,
    ends: Vec<u32>,
    entries: Vec<Entry>,
    last: Vec<u8>,
    newest: i64,
    compacted: i64,
}

impl<const FANOUT: usize> Builder<FANOUT> {
    /// A builder without keys. It drops the versions that compaction at `compacted` makes
    /// unreadable, because that compaction does not run again.
    pub fn new(compacted: i64) -> Self {
        Self {
            leaves: Vec::new(),
            lows: Vec::new(),
            keys: Vec::new(),
            ends: Vec::new(),
            entries: Vec::new(),
            last: Vec::new(),
            newest: 0,
            compacted,
        }
    }

    /// Adds `key`. `revision` and `head` are its newest version's revision and metadata (`None` for
    /// a tombstone), `older` its older versions, oldest first.
    ///
    /// # Errors
    /// [`Unordered`] when `key` is not greater than the key before it. The key was not added.
    pub fn push(
        &mut self,
        key: &[u8],
        revision: Revision,
        head: Option<&Meta>,
        older: &[Version],
    ) -> Result<(), Unordered> {
        let first = self.leaves.is_empty() && self.entries.is_empty();
        if !first && key <= self.last.as_slice() {
            return Err(Unordered);
        }
        self.newest = self.newest.max(revision.main);
        let mut entry = Entry::with_older(revision, head, older);
        if !entry.compact(self.compacted) {
            return Ok(());
        }
        if self.entries.len() == FANOUT || self.keys.len() > LEAF_KEY_BYTES {
            self.close_leaf();
        }
        if self.entries.is_empty() {
            self.lows.push(separator(&self.last, key).to_vec());
        }
        self.keys.extend_from_slice(key);
        self.ends.push(self.keys.len() as u32);
        self.entries.push(entry);
        self.last.clear();
        self.last.extend_from_slice(key);
        Ok(())
    }

    /// Returns the index of all added keys.
    pub fn finish(mut self) -> KeyIndex<FANOUT> {
        if !self.entries.is_empty() {
            self.close_leaf();
        }
        KeyIndex::over(Tree::over(self.leaves, self.lows), self.newest)
    }

    fn close_leaf(&mut self) {
        let mut entries = Vec::with_capacity(self.entries.len());
        entries.append(&mut self.entries);
        let keys = PackedKeys::pack(&self.keys, &self.ends);
        self.leaves.push(Leaf::of(keys, entries));
        self.keys.clear();
        self.ends.clear();
    }
}
