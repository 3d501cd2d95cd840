//! Decides from the deletions in a queue when a waiting entry owns the lock. It does no I/O.
//!
//! After the last older entry was deleted, no request is necessary, because the waiting entry
//! certainly owns the lock:
//!
//! 1. One transaction read the waiting entry and all older ones at the same revision.
//! 2. A new entry gets a higher create revision than all existing ones, so the older entries can
//!    only become fewer.
//! 3. The queue's watch reports every later deletion, in order and one whole revision at a time.
//!    The first deletion of a key after the read is that of the entry that was read, because a key
//!    is deleted before it is created again.
//!
//! So the older entries and the waiting one are known at the revision of the latest deletion as if
//! they had been read there. The owner keeps the lock until its own key is deleted. That may happen
//! before the caller learns of the ownership, but after a read it may happen too.

use bytes::Bytes;

/// The keys of a queue that were deleted at one revision.
pub(crate) struct Deletion {
    pub(crate) revision: i64,
    pub(crate) keys: Vec<Bytes>,
}

/// The oldest entries of a queue at one revision, in order and without a gap.
pub(crate) struct Front {
    pub(crate) revision: i64,
    pub(crate) entries: Vec<Contender>,
}

pub(crate) struct Contender {
    pub(crate) key: Bytes,
    pub(crate) create_revision: i64,
    /// The number of holders that it allows, if that is known.
    pub(crate) permits: Option<usize>,
}

impl Front {
    pub(crate) fn contains(&self, key: &Bytes, create_revision: i64) -> bool {
        let mut entries = self.entries.iter();
        entries.any(|it| it.create_revision == create_revision && it.key == key)
    }

    /// Whether the entry of `create_revision` would exceed neither its own limit nor that of an
    /// older one. All older entries must be known.
    pub(crate) fn has_room(&self, create_revision: i64, permits: usize) -> bool {
        let older = self
            .entries
            .partition_point(|it| it.create_revision < create_revision);
        let mut limits = self.entries[..older].iter().filter_map(|it| it.permits);
        older < permits && (limits.all(|it| older < it) || failpoint!(IgnoreSmallerLimit))
    }

    /// Applies the next deletion after [`Front::revision`].
    pub(crate) fn apply(&mut self, Deletion { revision, keys }: &Deletion) {
        self.entries.retain(|it| !keys.contains(&it.key));
        self.revision = *revision;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: i64 = 3;

    fn after(deletions: &[&[&'static str]]) -> Front {
        let entry = |(create_revision, key)| Contender {
            key: Bytes::from(key),
            create_revision,
            permits: Some(2),
        };
        let entries = (1..).zip(["a", "b", "own", "later"]).map(entry).collect();
        let mut front = Front {
            revision: 5,
            entries,
        };
        for (revision, keys) in (6..).zip(deletions) {
            let keys = keys.iter().copied().map(Bytes::from).collect();
            front.apply(&Deletion { revision, keys });
            assert_eq!(front.revision, revision);
        }
        front
    }

    #[test]
    fn an_entry_owns_the_lock_once_few_enough_are_older() {
        for (deletions, permits, owns) in [
            (&[][..], 1, false),
            (&[&["a"][..]], 1, false),
            (&[&["a"]], 2, true),
            // The older entries allow only two holders.
            (&[], 3, false),
            // The one directly ahead gave up, but the holder is still there.
            (&[&["b"], &["later"]], 1, false),
            // "a" left the queue and joined it again behind this entry.
            (&[&["a"], &["a"]], 1, false),
            (&[&["b"], &["a"]], 1, true),
            (&[&["a", "b"]], 1, true),
        ] {
            assert_eq!(
                after(deletions).has_room(OWN, permits),
                owns,
                "{deletions:?}"
            );
        }
    }

    #[test]
    fn an_entry_that_was_deleted_or_created_again_is_not_in_the_front() {
        assert!(after(&[&["a"]]).contains(&"own".into(), OWN));
        assert!(!after(&[&["a", "own"]]).contains(&"own".into(), OWN));
        assert!(!after(&[]).contains(&"own".into(), 9));
    }
}
