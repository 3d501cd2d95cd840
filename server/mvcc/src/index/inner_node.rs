//! An inner node of the tree: its children, the keys that separate them, and how many live keys
//! each has.

use super::arena::NodeId;
use super::packed_keys::PackedKeys;

/// An inner node. `children[i]` contains the keys from `separators[i - 1]` to just before
/// `separators[i]`.
#[derive(Default)]
pub(super) struct InnerNode {
    pub separators: PackedKeys,
    pub children: Vec<NodeId>,
    /// The number of live keys in each child's subtree.
    pub live: Vec<u64>,
    /// No key of the subtree was written after this revision.
    pub written: i64,
}

impl InnerNode {
    pub fn of(children: &[(NodeId, u64)], separators: &[Vec<u8>]) -> Self {
        let mut inner = Self::default();
        for (i, separator) in separators.iter().enumerate() {
            inner.separators.insert(i, separator);
        }
        inner.separators.tighten();
        inner.children = children.iter().map(|(id, _)| *id).collect();
        inner.live = children.iter().map(|(_, live)| *live).collect();
        inner
    }

    /// The position of the child whose subtree `key` belongs to.
    pub fn route(&self, key: &[u8]) -> usize {
        match self.separators.search(key) {
            Ok(i) => i + 1,
            Err(i) => i,
        }
    }

    pub fn insert(&mut self, slot: usize, separator: &[u8], (id, live): (NodeId, u64)) {
        self.separators.insert(slot - 1, separator);
        self.children.insert(slot, id);
        self.live.insert(slot, live);
    }

    pub fn remove(&mut self, slot: usize) {
        if self.separators.len() > 0 {
            self.separators.remove(slot.saturating_sub(1));
        }
        self.children.remove(slot);
        self.live.remove(slot);
    }

    /// Moves the children from `at` on into a new node. Returns it with the separator between the
    /// two nodes.
    pub fn split_off(&mut self, at: usize) -> (Vec<u8>, Self) {
        let mut separator = Vec::new();
        self.separators.read(at - 1, &mut separator);
        let separators = self.separators.split_off(at);
        self.separators.remove(at - 1);
        let right = Self {
            separators,
            children: self.children.split_off(at),
            live: self.live.split_off(at),
            written: self.written,
        };
        (separator, right)
    }

    pub fn append(&mut self, separator: &[u8], right: Self) {
        self.separators.insert(self.separators.len(), separator);
        self.separators.append(&right.separators);
        self.separators.tighten();
        self.children.extend(right.children);
        self.live.extend(right.live);
        self.written = self.written.max(right.written);
    }

    /// The pairs of adjacent children that `slot` is part of, given by the position of the left
    /// one.
    pub fn neighbours(&self, slot: usize) -> impl Iterator<Item = usize> + use<> {
        let right = (slot + 1 < self.children.len()).then_some(slot);
        right.into_iter().chain(slot.checked_sub(1))
    }

    pub fn heap_bytes(&self) -> usize {
        self.separators.heap_bytes()
            + self.children.capacity() * size_of::<NodeId>()
            + self.live.capacity() * size_of::<u64>()
    }
}
