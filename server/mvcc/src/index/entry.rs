//! What the index stores for one key: its newest version inline, and everything that most keys lack
//! in a box.
//!
//! A key with one version, no lease and a version number below 2^32 needs 32 bytes and no
//! allocation, also after its deletion. An entry does not contain its key.

use crate::revision::{Meta, Revision, Version};

/// The versions of a key.
pub(super) struct Entry {
    /// The newest version.
    head: Packed,
    /// For a live key, the two halves of the revision that created it and the lower half of its
    /// version number. A deleted key has neither, and keeps its only older version here, or zeros.
    inline: Packed,
    rare: Option<Box<Rare>>,
}

/// Fields that most keys do not need.
#[derive(Default)]
struct Rare {
    lease: i64,
    version_high: u32,
    /// The versions before the newest, oldest first.
    older: Vec<Packed>,
}

/// A [`Version`] in 12 bytes: the two halves of `main`, then `sub`, whose highest bit is set for a
/// tombstone.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Packed([u32; 3]);

const TOMBSTONE: u32 = 1 << 31;

impl Entry {
    /// The first version of a key: live with the metadata `head`, or a tombstone for `None`.
    pub fn new(revision: Revision, head: Option<&Meta>) -> Self {
        let mut entry = Self {
            head: Packed::default(),
            inline: Packed::default(),
            rare: None,
        };
        entry.set(revision, head);
        entry
    }

    /// An entry with older versions, oldest first.
    pub fn with_older(revision: Revision, head: Option<&Meta>, older: &[Version]) -> Self {
        let mut entry = Self::new(revision, head);
        match older {
            [] => {}
            [only] if head.is_none() => entry.inline = Packed::pack(*only),
            _ => {
                entry.rare.get_or_insert_default().older =
                    older.iter().copied().map(Packed::pack).collect()
            }
        }
        entry
    }

    /// Whether the newest version is not a tombstone.
    pub fn is_live(&self) -> bool {
        !self.head.is_tombstone()
    }

    /// The revision of the newest version.
    pub fn revision(&self) -> Revision {
        self.head().revision
    }

    /// The metadata of the newest version. `None` for a tombstone.
    pub fn meta(&self) -> Option<Meta> {
        self.is_live().then(|| {
            let (high, lease) = match &self.rare {
                Some(rare) => (rare.version_high, rare.lease),
                None => (0, 0),
            };
            Meta {
                create_revision: self.inline.main(),
                mod_revision: self.revision(),
                version: i64::from(high) << 32 | i64::from(self.inline.0[2]),
                lease,
            }
        })
    }

    /// The version that is visible at revision `at`.
    pub fn version_at(&self, at: i64) -> Option<Version> {
        if self.head.main() <= at {
            return Some(self.head());
        }
        let older = self.packed_older();
        let newer = older.partition_point(|version| version.main() <= at);
        newer.checked_sub(1).map(|i| older[i].unpack())
    }

    /// The revision of the version that is live at revision `at`.
    pub fn live_at(&self, at: i64) -> Option<Revision> {
        let version = self.version_at(at)?;
        (!version.tombstone).then_some(version.revision)
    }

    /// The versions before the newest, oldest first.
    pub fn older(&self) -> impl DoubleEndedIterator<Item = Version> + Clone + '_ {
        self.packed_older().iter().map(|version| version.unpack())
    }

    /// The versions before `before` that a compaction at `compacted` keeps, newest first.
    pub fn kept_before(&self, before: Revision, compacted: i64) -> impl Iterator<Item = Version> {
        let older = self.packed_older();
        let older = &older[..older.partition_point(|it| it.unpack().revision < before)];
        let head = Some(self.head()).filter(|head| head.revision < before);
        let oldest = self.version_at(compacted);
        let oldest = oldest.filter(|it| !it.tombstone || it.revision.main == compacted);
        head.into_iter()
            .chain(older.iter().rev().map(|it| it.unpack()))
            .take_while(move |it| it.revision.main > compacted || Some(*it) == oldest)
    }

    /// Adds a newer version.
    pub fn advance(&mut self, revision: Revision, head: Option<&Meta>) {
        let replaced = self.head;
        if head.is_none() && self.packed_older().is_empty() {
            self.set(revision, None);
            self.inline = replaced;
            return;
        }
        let inline = self.inline_older().copied();
        let older = &mut self.rare.get_or_insert_default().older;
        for version in inline.into_iter().chain([replaced]) {
            if older.len() == older.capacity() {
                // Grow by a quarter, so that a key with many writes does not copy its older versions
                // at each put.
                older.reserve_exact((older.len() / 4).max(1));
            }
            older.push(version);
        }
        self.set(revision, head);
    }

    /// Drops the versions that compaction at `at` makes unreadable: those replaced at `at` or
    /// before, and a tombstone before `at`. Returns whether a version is left.
    pub fn compact(&mut self, at: i64) -> bool {
        if !self.is_live() && self.head.main() < at {
            return false;
        }
        let older = self.packed_older();
        let upto = older.partition_point(|version| version.main() <= at);
        let first_kept = match upto.checked_sub(1) {
            _ if self.head.main() <= at => older.len(),
            None => 0,
            Some(i) if older[i].is_tombstone() && older[i].main() < at => upto,
            Some(i) => i,
        };
        if first_kept == 0 {
            return true;
        }
        match &mut self.rare {
            Some(rare) => {
                rare.older.drain(..first_kept);
                rare.older.shrink_to_fit();
            }
            None => self.inline = Packed::default(),
        }
        self.drop_empty_rare();
        true
    }

    /// The versions from `first` on, oldest first.
    pub fn versions_from(&self, first: Revision) -> impl Iterator<Item = Version> + '_ {
        let older = self.packed_older();
        let skipped = older.partition_point(|version| version.unpack().revision < first);
        let head = Some(self.head()).filter(|head| head.revision >= first);
        older[skipped..].iter().map(|it| it.unpack()).chain(head)
    }

    /// The memory that the entry has allocated.
    pub fn heap_bytes(&self) -> usize {
        self.rare.as_ref().map_or(0, |rare| {
            size_of::<Rare>() + rare.older.capacity() * size_of::<Packed>()
        })
    }

    fn head(&self) -> Version {
        self.head.unpack()
    }

    fn packed_older(&self) -> &[Packed] {
        match &self.rare {
            Some(rare) => &rare.older,
            None => self.inline_older().map_or(&[], std::slice::from_ref),
        }
    }

    fn inline_older(&self) -> Option<&Packed> {
        Some(&self.inline).filter(|it| !self.is_live() && **it != Packed::default())
    }

    fn set(&mut self, revision: Revision, head: Option<&Meta>) {
        let tombstone = head.is_none();
        self.head = Packed::pack(Version {
            revision,
            tombstone,
        });
        let (version, lease) = head.map_or((0, 0), |meta| (meta.version, meta.lease));
        let create = head.map_or(0, |meta| meta.create_revision);
        self.inline = Packed([(create >> 32) as u32, create as u32, version as u32]);
        let high = (version >> 32) as u32;
        if self.rare.is_some() || lease != 0 || high != 0 {
            let rare = self.rare.get_or_insert_default();
            (rare.lease, rare.version_high) = (lease, high);
            self.drop_empty_rare();
        }
    }

    fn drop_empty_rare(&mut self) {
        if self.rare.as_deref().is_some_and(Rare::is_empty) {
            self.rare = None;
        }
    }
}

impl Rare {
    fn is_empty(&self) -> bool {
        self.lease == 0 && self.version_high == 0 && self.older.is_empty()
    }
}

impl Packed {
    fn pack(version: Version) -> Self {
        let Revision { main, sub } = version.revision;
        let flag = if version.tombstone { TOMBSTONE } else { 0 };
        Self([(main >> 32) as u32, main as u32, sub & !TOMBSTONE | flag])
    }

    fn unpack(self) -> Version {
        Version {
            revision: Revision::new(self.main(), self.0[2] & !TOMBSTONE),
            tombstone: self.is_tombstone(),
        }
    }

    fn main(self) -> i64 {
        (u64::from(self.0[0]) << 32 | u64::from(self.0[1])) as i64
    }

    fn is_tombstone(self) -> bool {
        self.0[2] & TOMBSTONE != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meta(create: i64, main: i64, version: i64, lease: i64) -> Meta {
        Meta {
            create_revision: create,
            mod_revision: Revision::new(main, 0),
            version,
            lease,
        }
    }

    fn written(entry: &Entry) -> Vec<(i64, bool)> {
        entry
            .older()
            .chain([entry.head()])
            .map(|version| (version.revision.main, version.tombstone))
            .collect()
    }

    /// Written at revisions 2 and 4, deleted at 6, written at 8 and 9.
    fn sample() -> Entry {
        let mut entry = Entry::new(Revision::new(2, 0), Some(&meta(2, 2, 1, 0)));
        entry.advance(Revision::new(4, 3), Some(&meta(2, 4, 2, 0)));
        entry.advance(Revision::new(6, 0), None);
        entry.advance(Revision::new(8, 0), Some(&meta(8, 8, 1, 0)));
        entry.advance(Revision::new(9, 0), Some(&meta(8, 9, 2, 0)));
        entry
    }

    #[test]
    fn a_key_with_one_version_needs_32_bytes_and_no_allocation() {
        let entry = Entry::new(Revision::new(2, 0), Some(&meta(2, 2, 1, 0)));
        assert_eq!(size_of::<Entry>(), 32);
        assert_eq!(entry.heap_bytes(), 0);
    }

    #[test]
    fn deleting_a_key_with_one_version_allocates_nothing() {
        let mut entry = Entry::new(Revision::new(2, 0), Some(&meta(2, 2, 1, 5)));
        entry.advance(Revision::new(3, 0), None);
        assert_eq!(entry.heap_bytes(), 0);
        entry.advance(Revision::new(4, 0), Some(&meta(4, 4, 1, 0)));
        assert_eq!(written(&entry), [(2, false), (3, true), (4, false)]);
    }

    #[test]
    fn large_version_numbers_and_leases_are_kept() {
        let expected = meta(2, 9_000_000_000, 5_000_000_001, -7);
        let mut entry = Entry::new(expected.mod_revision, Some(&expected));
        assert_eq!(entry.meta(), Some(expected));
        entry.advance(Revision::new(9_000_000_001, 0), None);
        assert_eq!(entry.meta(), None);
        let older: Vec<_> = entry.older().map(|version| version.revision).collect();
        assert_eq!(older, [Revision::new(9_000_000_000, 0)]);
    }

    #[test]
    fn a_read_at_an_old_revision_finds_the_version_of_that_revision() {
        let entry = sample();
        let read = |at| entry.live_at(at).map(|revision| revision.main);
        let found: Vec<_> = (1..=10).map(read).collect();
        let expected = [0, 2, 2, 4, 4, 0, 0, 8, 9, 9].map(|main| (main != 0).then_some(main));
        assert_eq!(found, expected);
        assert_eq!(entry.live_at(4), Some(Revision::new(4, 3)));
    }

    #[test]
    fn compaction_keeps_the_versions_readable_at_or_after_its_revision() {
        let all = [(2, false), (4, false), (6, true), (8, false), (9, false)];
        let cases = [
            (1, 0),
            (2, 0),
            (3, 0),
            (4, 1),
            (5, 1),
            (6, 2),
            (7, 3),
            (8, 3),
            (9, 4),
            (20, 4),
        ];
        for (at, first) in cases {
            let mut entry = sample();
            assert!(entry.compact(at));
            assert_eq!(written(&entry), all[first..], "compacted at {at}");
        }
    }

    #[test]
    fn a_tombstone_survives_only_a_compaction_at_its_own_revision() {
        let mut entry = Entry::new(Revision::new(2, 0), Some(&meta(2, 2, 1, 5)));
        entry.advance(Revision::new(6, 0), None);
        assert!(entry.compact(5));
        assert_eq!(written(&entry), [(2, false), (6, true)]);
        assert!(entry.compact(6));
        assert_eq!(written(&entry), [(6, true)]);
        assert_eq!(entry.heap_bytes(), 0);
        assert!(!entry.compact(7));
    }
}
