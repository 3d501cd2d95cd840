//! The key index: every key with the revisions of its versions, in memory.
//!
//! The writer puts, deletes and compacts keys; readers look up, scan and count keys at a revision.
//! The index contains no values and takes no locks: the store protects it with a lock, which
//! readers release between the steps of a scan. At start it is rebuilt from a
//! [checkpoint](Checkpoint) and the rows of the history. It must never read or write a file itself.

mod arena;
mod bulk_load;
mod change_log;
mod checkpoint;
mod entry;
mod inner_node;
mod leaf;
#[cfg(test)]
mod memory_tests;
#[cfg(test)]
mod model_tests;
mod packed_keys;
mod range;
mod scan;
mod tree;
mod versions;

use self::change_log::{Change, ChangeLog};
use self::entry::Entry;
use self::tree::{Path, Tree};
use crate::revision::{Meta, Revision};

pub use self::checkpoint::{Checkpoint, read_checkpoint};
pub use self::range::{Cursor, KeyRange};
pub use self::versions::KeyVersion;

/// The index with the node size that the store uses.
///
/// With 64 keys a leaf, an insert moves about 1 KB, and a lookup visits three nodes per million
/// keys.
pub type Index = KeyIndex<64>;

/// An ordered tree of keys with the revisions of their versions. It also counts the live keys.
pub struct KeyIndex<const FANOUT: usize> {
    tree: Tree<FANOUT>,
    change_log: ChangeLog,
    /// The newest revision of any version.
    newest: i64,
    /// The path of the last lookup, reused to avoid an allocation.
    path: Path,
}

impl<const FANOUT: usize> Default for KeyIndex<FANOUT> {
    fn default() -> Self {
        Self::new()
    }
}

impl<const FANOUT: usize> KeyIndex<FANOUT> {
    /// An index without keys.
    pub fn new() -> Self {
        Self::over(Tree::new(), 0)
    }

    /// Writes a version of `key` at `revision`, attached to `lease`. Returns the version that it
    /// replaces.
    ///
    /// `revision` must be greater than that of every earlier write. A key that is not live is
    /// created, with version 1.
    pub fn put(&mut self, key: &[u8], revision: Revision, lease: i64) -> Option<Meta> {
        self.put_with(key, revision, |previous| next(previous, revision, lease))
    }

    /// Like [`put`](Self::put), with the metadata that `head` returns for the replaced version.
    pub fn put_with(
        &mut self,
        key: &[u8],
        revision: Revision,
        head: impl FnOnce(Option<Meta>) -> Meta,
    ) -> Option<Meta> {
        let mut path = std::mem::take(&mut self.path);
        let id = self.tree.descend(key, &mut path);
        let leaf = self.tree.leaves.get_mut(id);
        let previous = match leaf.keys.search(key) {
            Ok(i) => {
                let previous = leaf.entry(i).meta();
                let head = head(previous);
                leaf.change(i, |entry| entry.advance(revision, Some(&head)));
                if previous.is_none() {
                    self.tree.count(&path, true);
                }
                previous
            }
            Err(i) => {
                let entry = Entry::new(revision, Some(&head(None)));
                self.tree.insert(id, i, key, entry, &mut path);
                None
            }
        };
        if previous.is_none() {
            self.change_log.record(revision.main, key, Change::Created);
        }
        self.mark_written(&path, revision);
        self.path = path;
        previous
    }

    /// Deletes `key` at `revision` and returns its last version. Does nothing if the key is not
    /// live.
    pub fn delete(&mut self, key: &[u8], revision: Revision) -> Option<Meta> {
        let mut path = std::mem::take(&mut self.path);
        let id = self.tree.descend(key, &mut path);
        let leaf = self.tree.leaves.get_mut(id);
        let position = leaf.keys.search(key).ok();
        let previous = position.and_then(|i| {
            let previous = leaf.entry(i).meta()?;
            leaf.change(i, |entry| entry.advance(revision, None));
            Some(previous)
        });
        if previous.is_some() {
            self.tree.count(&path, false);
            self.change_log.record(revision.main, key, Change::Deleted);
            self.mark_written(&path, revision);
        }
        self.path = path;
        previous
    }

    /// Adds a row of the history at start: a version of `key` with its metadata, or a tombstone for
    /// `None`.
    ///
    /// Rows must come in revision order. A row that the key has already, from a checkpoint, changes
    /// nothing. Counts at revisions before the newest restored row need a scan.
    pub fn restore(&mut self, key: &[u8], revision: Revision, head: Option<&Meta>) {
        let mut path = std::mem::take(&mut self.path);
        let id = self.tree.descend(key, &mut path);
        let leaf = self.tree.leaves.get_mut(id);
        match leaf.keys.search(key) {
            Ok(i) if leaf.entry(i).revision() < revision => {
                let was_live = leaf.entry(i).is_live();
                leaf.change(i, |entry| entry.advance(revision, head));
                if was_live != head.is_some() {
                    self.tree.count(&path, head.is_some());
                }
            }
            Ok(_) => {}
            Err(i) => {
                let entry = Entry::new(revision, head);
                self.tree.insert(id, i, key, entry, &mut path);
            }
        }
        self.mark_written(&path, revision);
        self.path = path;
        self.change_log.forget_upto(revision.main);
    }

    /// Drops the versions of `key` that no read at `revision` or later can see, and the key itself
    /// when none is left. As in etcd, a tombstone exactly at `revision` stays.
    ///
    /// Compaction must call this for each key that has a version above the previous compaction
    /// revision, or a tombstone at it, up to this one. No other key has anything to drop.
    pub fn compact_key(&mut self, key: &[u8], revision: i64) {
        let mut path = std::mem::take(&mut self.path);
        let id = self.tree.descend(key, &mut path);
        let leaf = self.tree.leaves.get_mut(id);
        if let Ok(i) = leaf.keys.search(key) {
            let kept = leaf.change(i, |entry| entry.compact(revision));
            if !kept {
                self.tree.remove(id, i, &path);
            }
        }
        self.path = path;
    }

    /// Drops the oldest entries of the change log that exceed its limits.
    pub fn trim(&mut self) {
        self.change_log.trim();
    }

    /// The number of live keys.
    pub fn live_keys(&self) -> u64 {
        self.tree.live
    }

    /// The newest revision in the index; 0 if it has never had a key.
    pub fn newest(&self) -> i64 {
        self.newest
    }

    /// The memory that the index has allocated. Visits every node.
    pub fn heap_bytes(&self) -> usize {
        self.tree.heap_bytes() + self.change_log.heap_bytes()
    }

    fn mark_written(&mut self, path: &Path, revision: Revision) {
        self.newest = self.newest.max(revision.main);
        self.tree.mark_written(path, self.newest);
    }

    /// Creates an index from a tree. `newest` is the newest revision in the tree.
    fn over(tree: Tree<FANOUT>, newest: i64) -> Self {
        let mut change_log = ChangeLog::default();
        change_log.forget_upto(newest);
        Self {
            tree,
            change_log,
            newest,
            path: Path::new(),
        }
    }
}

/// The metadata of a put that replaces `previous`.
fn next(previous: Option<Meta>, revision: Revision, lease: i64) -> Meta {
    Meta {
        create_revision: previous.map_or(revision.main, |meta| meta.create_revision),
        mod_revision: revision,
        version: previous.map_or(1, |meta| meta.version + 1),
        lease,
    }
}
