//! Decides from the deletions in a queue when a waiting entry owns the lock. It does no I/O.
//!
//! After the last older entry was deleted, no request is necessary, because the waiting entry certainly owns the lock:
//!
//! 1. One transaction read the waiting entry and all older ones at the same revision.
//! 2. A new entry gets a higher create revision than all existing ones, so the older entries can only become fewer.
//! 3. The queue's watch reports every later deletion, in order and one whole revision at a time. The first deletion of a
//!    key after the read is that of the entry that was read, because a key is deleted before it is created again.
//!
//! So the older entries and the waiting one are known at the revision of the latest deletion as if they had been read
//! there. The owner keeps the lock until its own key is deleted. That may happen before the caller learns of the
//! ownership, but after a read it may happen too.

use bytes::Bytes;

/// The keys of a queue that were deleted at one revision.
pub(crate) struct Deletion {
    pub(crate) revision: i64,
    pub(crate) keys: Vec<Bytes>,
}

/// The place of an entry in its queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueuePosition {
    /// It owns the lock.
    Owner,
    /// It no longer exists.
    Gone,
    /// It waits, and all older entries are known.
    Behind(Ahead),
    /// It waits in a long queue. One of `keys` must be deleted after `revision` first.
    FarBehind { keys: Vec<Bytes>, revision: i64 },
    /// It must be read.
    Unknown,
}

/// The older entries at one revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ahead {
    pub(crate) revision: i64,
    /// Their keys.
    pub(crate) older: Vec<Bytes>,
    /// Those of them that state fewer permits than this entry, with their numbers. The smallest limit applies.
    pub(crate) limits: Vec<(Bytes, usize)>,
    /// The key of the waiting entry.
    pub(crate) own: Bytes,
    /// The waiting entry owns the lock when fewer entries than this are older.
    pub(crate) permits: usize,
    /// The watch reports the deletion of `own`, too. Without that, the entry must be read before it counts as the owner.
    /// This concerns readers, which wait for writers' keys only.
    pub(crate) own_is_watched: bool,
}

impl Ahead {
    /// Whether one more holder exceeds neither this entry's limit nor that of an older one.
    pub(crate) fn has_room(&self) -> bool {
        let limits = self.limits.iter().map(|(_, permits)| *permits);
        let smallest = limits.min().filter(|_| !failpoint!(IgnoreSmallerLimit));
        self.older.len() < smallest.unwrap_or(self.permits)
    }

    /// The place after `deletions`, which must be all that followed `revision`, in order.
    pub(crate) fn after<'a>(
        mut self,
        deletions: impl Iterator<Item = &'a Deletion>,
    ) -> QueuePosition {
        for Deletion { revision, keys } in deletions {
            if keys.contains(&self.own) && !failpoint!(SkipOwnKeyAfterWait) {
                return QueuePosition::Gone;
            }
            self.older.retain(|key| !keys.contains(key));
            self.limits.retain(|(key, _)| !keys.contains(key));
            self.revision = *revision;
        }
        if !self.has_room() {
            QueuePosition::Behind(self)
        } else if self.own_is_watched {
            QueuePosition::Owner
        } else {
            QueuePosition::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An entry behind `older`, where `permits` may hold the lock.
    fn behind(older: &[&'static str], permits: usize) -> Ahead {
        Ahead {
            revision: 5,
            older: older.iter().copied().map(Bytes::from).collect(),
            limits: Vec::new(),
            own: "own".into(),
            permits,
            own_is_watched: true,
        }
    }

    fn after(ahead: Ahead, deletions: &[&[&'static str]]) -> QueuePosition {
        let deletions: Vec<_> = (6..)
            .zip(deletions)
            .map(|(revision, keys)| Deletion {
                revision,
                keys: keys.iter().copied().map(Bytes::from).collect(),
            })
            .collect();
        ahead.after(deletions.iter())
    }

    #[test]
    fn an_entry_owns_the_lock_once_few_enough_are_older() {
        let left = |older: &[&'static str], revision| {
            QueuePosition::Behind(Ahead {
                revision,
                ..behind(older, 1)
            })
        };
        for (deletions, place) in [
            (&[][..], left(&["a", "b"], 5)),
            (&[&["a"][..]], left(&["b"], 6)),
            // The one directly ahead gave up, but the holder is still there.
            (&[&["b"], &["later"]], left(&["a"], 7)),
            // "a" left the queue and joined it again behind this entry.
            (&[&["a"], &["a"]], left(&["b"], 7)),
            (&[&["b"], &["a"]], QueuePosition::Owner),
            (&[&["a", "b"]], QueuePosition::Owner),
        ] {
            assert_eq!(after(behind(&["a", "b"], 1), deletions), place);
        }
        assert_eq!(
            after(behind(&["a", "b"], 2), &[&["a"]]),
            QueuePosition::Owner
        );
    }

    #[test]
    fn an_entry_that_was_deleted_never_owns_the_lock() {
        for deletions in [
            &[&["own"][..], &["a"]][..],
            &[&["a"], &["own"]],
            &[&["a", "own"]],
        ] {
            assert_eq!(after(behind(&["a"], 1), deletions), QueuePosition::Gone);
        }
    }

    #[test]
    fn an_entry_whose_deletion_is_not_watched_is_read_before_it_owns_the_lock() {
        let reader = Ahead {
            own_is_watched: false,
            ..behind(&["a"], 1)
        };
        assert_eq!(after(reader, &[&["a"]]), QueuePosition::Unknown);
    }
}
