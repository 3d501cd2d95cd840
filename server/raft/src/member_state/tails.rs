//! State that is shared between the member and the readers of the applied log. The state machine
//! publishes how far they may read, and they report to the flusher which entries they still need.

use keystead_storage::Position;
use parking_lot::Mutex;

/// The most readers of one member. Each may hold a few megabytes.
const MAX_TAILS: usize = 64;

/// The end of the applied log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The position after the last applied entry.
    pub position: Position,
    /// The store's revision at that position.
    pub revision: i64,
    /// The position of the last snapshot from another member. Until the log is purged, its entries
    /// before this position may be ones that were never committed.
    pub(crate) installed: Position,
}

/// The readers of the applied log.
#[derive(Default)]
pub(crate) struct Tails {
    head: Mutex<Head>,
    /// The index of the oldest entry that each reader needs, by its slot. `None` marks a free slot.
    needed: Mutex<Vec<Option<Position>>>,
}

impl Tails {
    pub(crate) fn applied(&self, position: Position, revision: i64) {
        let mut head = self.head.lock();
        (head.position, head.revision) = (position, revision);
    }

    pub(crate) fn installed(&self, position: Position, revision: i64) {
        *self.head.lock() = Head {
            position,
            revision,
            installed: position,
        };
    }

    pub(crate) fn head(&self) -> Head {
        *self.head.lock()
    }

    /// Adds a reader and returns its slot. `None` if there are too many.
    pub(crate) fn add(&self, index: Position) -> Option<usize> {
        let mut needed = self.needed.lock();
        needed.resize(MAX_TAILS, None);
        let slot = needed.iter().position(Option::is_none)?;
        needed[slot] = Some(index);
        Some(slot)
    }

    pub(crate) fn advance(&self, slot: usize, index: Position) {
        self.needed.lock()[slot] = Some(index);
    }

    pub(crate) fn remove(&self, slot: usize) {
        self.needed.lock()[slot] = None;
    }

    /// The oldest entry that each reader needs.
    pub(crate) fn needed(&self) -> Vec<Position> {
        self.needed.lock().iter().flatten().copied().collect()
    }

    /// The oldest entry that any reader needs, in a log that begins at `first`. A reader that the
    /// purges have overtaken does not count, because it needs a snapshot anyway.
    pub(crate) fn oldest_needed(&self, first: Position) -> Option<Position> {
        let needed = self.needed().into_iter();
        needed.filter(|index| index + 1 >= first).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_readers_that_can_continue_retain_the_log() {
        let tails = Tails::default();
        let slots = [3, 9, 20].map(|index| tails.add(index).unwrap());
        assert_eq!(tails.oldest_needed(4), Some(3));
        assert_eq!(tails.oldest_needed(5), Some(9));
        tails.advance(slots[1], 30);
        tails.remove(slots[2]);
        assert_eq!(tails.oldest_needed(5), Some(30));
    }

    #[test]
    fn a_reader_beyond_the_limit_is_refused_until_another_ends() {
        let tails = Tails::default();
        assert!((0..MAX_TAILS).all(|_| tails.add(0).is_some()));
        assert_eq!(tails.add(0), None);
        tails.remove(7);
        assert_eq!(tails.add(0), Some(7));
    }
}
