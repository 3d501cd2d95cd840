//! Reads of the index at a revision: single keys, ranges in steps, and counts.
//!
//! Readers lock the index for one call at a time. They read at a published revision and ignore
//! newer versions, so the steps of a scan are consistent whatever is written in between. After the
//! last step the caller must check that no compaction has passed the revision.

use std::ops::Bound;

use super::KeyIndex;
use super::arena::NodeId;
use super::leaf::Leaf;
use super::range::{Cursor, KeyRange};
use super::tree::Tree;
use crate::revision::{Meta, Revision};

/// The change log is scanned in one call. If it has more changes than this, or more than this many
/// per live key, the caller counts the keys in steps instead.
const MAX_CHANGES: u64 = 64 * 1024;
const CHANGES_PER_KEY: u64 = 4;
/// A scan skips deleted keys only if it is at most this many changes behind, because each of its
/// steps reads them all.
const MAX_CHANGES_TO_SKIP: usize = 1024;

impl<const FANOUT: usize> KeyIndex<FANOUT> {
    /// The metadata of the newest version of `key`, published or not. `None` if it is deleted.
    pub fn meta(&self, key: &[u8]) -> Option<Meta> {
        self.tree.find(key)?.meta()
    }

    /// The revision of the version of `key` that is live at revision `at`.
    pub fn at(&self, key: &[u8], at: i64) -> Option<Revision> {
        self.tree.find(key)?.live_at(at)
    }

    /// Calls `each` for the keys of `range` that are live at revision `at`, in order, with the
    /// revision of the live version, until `each` returns false.
    ///
    /// One call visits at most `max` keys, deleted ones included, from the position of `cursor`.
    /// Call again until the cursor is done.
    pub fn scan(
        &self,
        range: KeyRange<'_>,
        at: i64,
        cursor: &mut Cursor,
        max: usize,
        mut each: impl FnMut(&[u8], Revision) -> bool,
    ) {
        let mut key = Vec::new();
        self.walk_at(range, at, cursor, max, |leaf, i| {
            let Some(revision) = leaf.entry(i).live_at(at) else {
                return true;
            };
            leaf.keys.read(i, &mut key);
            each(&key, revision)
        });
    }

    /// Like [`scan`](Self::scan), with the metadata of each version that is still the newest of its
    /// key.
    pub fn scan_metas(
        &self,
        range: KeyRange<'_>,
        at: i64,
        cursor: &mut Cursor,
        max: usize,
        mut each: impl FnMut(&[u8], Revision, Option<Meta>),
    ) {
        let mut key = Vec::new();
        self.walk_at(range, at, cursor, max, |leaf, i| {
            let entry = leaf.entry(i);
            if let Some(revision) = entry.live_at(at) {
                leaf.keys.read(i, &mut key);
                let meta = entry.meta().filter(|meta| meta.mod_revision == revision);
                each(&key, revision, meta);
            }
            true
        });
    }

    /// Like [`scan`](Self::scan), but for the newest versions, with their metadata.
    pub fn scan_newest(
        &self,
        range: KeyRange<'_>,
        cursor: &mut Cursor,
        max: usize,
        mut each: impl FnMut(&[u8], &Meta) -> bool,
    ) {
        let mut key = Vec::new();
        self.walk(range, true, cursor, max, |leaf, i| {
            let Some(meta) = leaf.entry(i).meta() else {
                return true;
            };
            leaf.keys.read(i, &mut key);
            each(&key, &meta)
        });
    }

    /// Calls `each` for the versions before `before` of the keys of `range`, tombstones included,
    /// as a compaction at `compacted` leaves them. The versions of a key come newest first, until
    /// `each` returns false for one.
    ///
    /// One call ends with the key at which it has seen `max` keys or versions. Call again until the
    /// cursor is done.
    pub fn scan_versions(
        &self,
        range: KeyRange<'_>,
        (before, compacted): (Revision, i64),
        cursor: &mut Cursor,
        max: usize,
        mut each: impl FnMut(Revision) -> bool,
    ) {
        let mut seen = 0;
        self.walk(range, false, cursor, max, |leaf, i| {
            let versions = leaf.entry(i).kept_before(before, compacted);
            seen += versions.take_while(|it| each(it.revision)).count();
            seen < max
        });
    }

    /// The number of keys of `range` that are live at revision `at`, without a scan.
    ///
    /// `None` when `at` is too old for that. Then the caller must count in steps with
    /// [`count_chunk`](Self::count_chunk).
    pub fn count(&self, range: KeyRange<'_>, at: i64) -> Option<u64> {
        if range.is_single() {
            return Some(u64::from(self.at(range.key, at).is_some()));
        }
        let newest = self.count_newest(range);
        if at >= self.newest {
            return Some(newest);
        }
        let changes = self.change_log.changes_since(at)? as u64;
        if changes
            > newest
                .saturating_mul(CHANGES_PER_KEY)
                .clamp(256, MAX_CHANGES)
        {
            return None;
        }
        let growth = self.change_log.growth_since(at, |key| range.contains(key));
        Some(newest.saturating_add_signed(-growth))
    }

    /// Counts the keys of `range` that are live at revision `at`, from the position of `cursor`.
    /// Visits at most `max` keys.
    pub fn count_chunk(
        &self,
        range: KeyRange<'_>,
        at: i64,
        cursor: &mut Cursor,
        max: usize,
    ) -> u64 {
        let mut count = 0;
        self.walk_at(range, at, cursor, max, |leaf, i| {
            count += u64::from(leaf.entry(i).live_at(at).is_some());
            true
        });
        count
    }

    /// The number of keys of `range` whose newest version is live.
    fn count_newest(&self, range: KeyRange<'_>) -> u64 {
        let end = (!range.is_open()).then_some(range.end);
        let upto = self.tree.live_below(end);
        upto.saturating_sub(self.tree.live_below(Some(range.key)))
    }

    /// Like [`walk`](Self::walk), for the keys that may be live at revision `at`.
    ///
    /// Under load a reader is slightly behind the newest revision. Each step but the first then
    /// skips to the next key that is live now or has changed since. Otherwise each read of a queue
    /// would visit all items that it ever had.
    fn walk_at(
        &self,
        range: KeyRange<'_>,
        at: i64,
        cursor: &mut Cursor,
        max: usize,
        visit: impl FnMut(&Leaf, usize) -> bool,
    ) {
        let is_recent = || {
            self.change_log
                .changes_since(at)
                .is_some_and(|it| it <= MAX_CHANGES_TO_SKIP)
        };
        let Some(after) = cursor
            .resume_after()
            .filter(|_| at < self.newest && is_recent())
        else {
            return self.walk(range, at >= self.newest, cursor, max, visit);
        };
        let mut probe = cursor.clone();
        self.walk(range, true, &mut probe, usize::MAX, |leaf, i| {
            leaf.entry(i).meta().is_none()
        });
        let live = probe.resume_after().filter(|_| !probe.is_done());
        let changed = self.change_log.since(at).map(|(key, _)| key);
        match changed
            .filter(|key| *key > after && range.contains(key))
            .chain(live)
            .min()
        {
            Some(key) => self.walk(KeyRange::new(key, range.end), false, cursor, max, visit),
            None => cursor.finish(),
        }
    }

    /// Visits at most `max` keys of `range` from the position of `cursor`, until `visit` returns
    /// false. Leaves the cursor after the last visited key. `live_only` skips subtrees without live
    /// keys.
    pub(super) fn walk(
        &self,
        range: KeyRange<'_>,
        live_only: bool,
        cursor: &mut Cursor,
        max: usize,
        mut visit: impl FnMut(&Leaf, usize) -> bool,
    ) {
        if cursor.is_done() || max == 0 {
            return;
        }
        let resume = cursor.resume_after().map(<[u8]>::to_vec);
        let from = match &resume {
            Some(after) if after.as_slice() >= range.key => Bound::Excluded(after.as_slice()),
            _ => Bound::Included(range.key),
        };
        let skip = Skip {
            deleted: live_only,
            written_before: cursor.since,
        };
        let mut left = max;
        let mut paused = false;
        let mut run = |leaf: &Leaf, first: usize| {
            let end = range_end(leaf, range);
            for i in first..end {
                left -= 1;
                if !visit(leaf, i) || left == 0 {
                    leaf.keys.read(i, cursor.passed());
                    paused = true;
                    return false;
                }
            }
            end == leaf.len() && !range.is_single()
        };
        self.tree
            .runs(self.tree.root, self.tree.height, from, skip, &mut run);
        if !paused {
            cursor.finish();
        }
    }
}

/// The subtrees that a walk does not enter.
#[derive(Clone, Copy)]
struct Skip {
    /// Those without live keys.
    deleted: bool,
    /// Those whose last write was before this revision.
    written_before: i64,
}

impl<const FANOUT: usize> Tree<FANOUT> {
    /// Calls `run` for each leaf, in order, with the position of its first key at or after `from`,
    /// until `run` returns false. Returns whether all leaves were visited.
    fn runs(
        &self,
        node: NodeId,
        height: usize,
        from: Bound<&[u8]>,
        skip: Skip,
        run: &mut dyn FnMut(&Leaf, usize) -> bool,
    ) -> bool {
        if self.written(node, height) < skip.written_before {
            return true;
        }
        if height == 0 {
            let leaf = self.leaves.get(node);
            return run(leaf, first_place(leaf, from));
        }
        let inner = self.inners.get(node);
        let first = match from {
            Bound::Included(key) | Bound::Excluded(key) => inner.route(key),
            Bound::Unbounded => 0,
        };
        (first..inner.children.len()).all(|slot| {
            let from = if slot == first {
                from
            } else {
                Bound::Unbounded
            };
            (skip.deleted && inner.live[slot] == 0)
                || self.runs(inner.children[slot], height - 1, from, skip, run)
        })
    }
}

fn first_place(leaf: &Leaf, from: Bound<&[u8]>) -> usize {
    match from {
        Bound::Unbounded => 0,
        Bound::Included(key) => leaf.keys.below(key),
        Bound::Excluded(key) => leaf.keys.search(key).map_or_else(|i| i, |i| i + 1),
    }
}

/// The position of the first key of `leaf` after `range`.
fn range_end(leaf: &Leaf, range: KeyRange<'_>) -> usize {
    if range.is_open() {
        leaf.len()
    } else if range.is_single() {
        leaf.keys.search(range.key).map_or_else(|i| i, |i| i + 1)
    } else {
        leaf.keys.below(range.end)
    }
}
