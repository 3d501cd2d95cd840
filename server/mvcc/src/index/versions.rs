//! Walks over all versions of a range of keys, in steps. A step may end inside a key, which can
//! have millions of versions.

use std::ops::RangeInclusive;

use bytes::Bytes;

use super::KeyIndex;
use super::range::{Cursor, KeyRange};
use crate::revision::Revision;

/// A version that a walk has found, or at which it continues.
#[derive(Clone, Debug, Default)]
pub struct KeyVersion {
    pub key: Bytes,
    pub revision: Revision,
    /// Whether a read of the key returns this version.
    pub is_current: bool,
}

impl<const FANOUT: usize> KeyIndex<FANOUT> {
    /// Visits at most `max` versions from `start` on, by key and then by revision, up to the
    /// range's `end`. Appends to `found` those that a read or a watch of the `readable` revisions
    /// can see. Returns where to continue, or None at the end.
    pub fn walk_versions(
        &self,
        start: &KeyVersion,
        end: &[u8],
        readable: RangeInclusive<i64>,
        max: usize,
        found: &mut Vec<KeyVersion>,
    ) -> Option<KeyVersion> {
        let (compacted, published) = readable.into_inner();
        let (mut left, mut next, mut buffer) = (max, None, Vec::new());
        let range = KeyRange::new(&start.key, end);
        self.walk(range, false, &mut Cursor::new(), usize::MAX, |leaf, i| {
            leaf.keys.read(i, &mut buffer);
            let (key, entry) = (Bytes::copy_from_slice(&buffer), leaf.entry(i));
            let oldest = entry.version_at(compacted).map(|it| it.revision);
            let first = oldest.max((key == start.key).then_some(start.revision));
            let current = entry.live_at(published);
            for version in entry.versions_from(first.unwrap_or_default()) {
                let revision = version.revision;
                let visited = KeyVersion {
                    key: key.clone(),
                    revision,
                    is_current: Some(revision) == current,
                };
                if left == 0 {
                    next = Some(visited);
                    return false;
                }
                left -= 1;
                let is_compacted = version.tombstone && revision.main < compacted;
                if !is_compacted && revision.main <= published {
                    found.push(visited);
                }
            }
            true
        });
        next
    }
}
