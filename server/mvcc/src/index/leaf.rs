//! A leaf of the tree: sorted keys with their entries.

use super::entry::Entry;
use super::packed_keys::PackedKeys;

/// A leaf with more key bytes than this is split before the next insert, so that an insert moves
/// little. A single key may be of any length.
const FULL_KEY_BYTES: usize = 16 * 1024;

/// Entries are allocated this many at a time.
const ENTRIES_STEP: usize = 8;

/// Sorted keys and their entries.
#[derive(Default)]
pub(super) struct Leaf {
    pub keys: PackedKeys,
    entries: Vec<Entry>,
    /// No key was written after this revision.
    pub written: i64,
    /// The memory that the entries have allocated.
    rare_bytes: usize,
}

impl Leaf {
    /// An empty leaf for keys that probably begin with `prefix`.
    pub fn expecting(prefix: &[u8]) -> Self {
        Self {
            keys: PackedKeys::expecting(prefix),
            ..Self::default()
        }
    }

    /// A leaf from sorted keys and their entries.
    pub fn of(keys: PackedKeys, entries: Vec<Entry>) -> Self {
        let rare_bytes = entries.iter().map(Entry::heap_bytes).sum();
        let written = entries.iter().map(|entry| entry.revision().main).max();
        Self {
            keys,
            written: written.unwrap_or(0),
            entries,
            rare_bytes,
        }
    }

    /// The number of keys, deleted ones included.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether the leaf must be split before the next insert.
    pub fn is_full(&self, fanout: usize) -> bool {
        self.len() >= fanout || (self.len() > 1 && self.keys.size_bytes() > FULL_KEY_BYTES)
    }

    /// Whether the leaf and `right` can be merged and still have room for inserts.
    pub fn can_take(&self, right: &Self, fanout: usize) -> bool {
        self.len() + right.len() <= fanout * 3 / 4
            && self.keys.size_bytes() + right.keys.size_bytes() <= FULL_KEY_BYTES / 2
    }

    /// The number of live keys at the positions `from..to`.
    pub fn live_in(&self, from: usize, to: usize) -> u64 {
        let live = self.entries[from..to]
            .iter()
            .filter(|entry| entry.is_live());
        live.count() as u64
    }

    /// The entry at position `i`.
    pub fn entry(&self, i: usize) -> &Entry {
        &self.entries[i]
    }

    /// Changes the entry at position `i`.
    pub fn change<T>(&mut self, i: usize, change: impl FnOnce(&mut Entry) -> T) -> T {
        let entry = &mut self.entries[i];
        self.rare_bytes -= entry.heap_bytes();
        let response = change(entry);
        self.rare_bytes += entry.heap_bytes();
        self.written = self.written.max(entry.revision().main);
        response
    }

    /// Inserts a key and its entry at position `i`, which the search returned.
    pub fn insert(&mut self, i: usize, key: &[u8], entry: Entry) {
        if self.entries.len() == self.entries.capacity() {
            self.entries.reserve_exact(ENTRIES_STEP);
        }
        self.rare_bytes += entry.heap_bytes();
        self.written = self.written.max(entry.revision().main);
        self.keys.insert(i, key);
        self.entries.insert(i, entry);
    }

    /// Removes the key at position `i`.
    pub fn remove(&mut self, i: usize) {
        self.keys.remove(i);
        let entry = self.entries.remove(i);
        self.rare_bytes -= entry.heap_bytes();
    }

    /// Moves the keys from position `i` on into a new leaf.
    pub fn split_off(&mut self, i: usize) -> Self {
        let mut entries = Vec::with_capacity(self.len() - i);
        entries.extend(self.entries.drain(i..));
        self.entries.shrink_to_fit();
        let right = Self::of(self.keys.split_off(i), entries);
        self.rare_bytes -= right.rare_bytes;
        right
    }

    /// Appends the keys of `right`, the next leaf.
    pub fn append(&mut self, right: Self) {
        self.keys.append(&right.keys);
        self.keys.tighten();
        self.entries.reserve_exact(right.entries.len());
        self.entries.extend(right.entries);
        self.rare_bytes += right.rare_bytes;
        self.written = self.written.max(right.written);
    }

    /// Frees unused memory, when no more inserts are expected.
    pub fn tighten(&mut self) {
        self.keys.tighten();
        self.entries.shrink_to_fit();
    }

    /// The memory that the leaf has allocated.
    pub fn heap_bytes(&self) -> usize {
        self.keys.heap_bytes() + self.entries.capacity() * size_of::<Entry>() + self.rare_bytes
    }
}
