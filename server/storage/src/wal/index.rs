//! The index of the log: the segment and offset of each entry, and the payloads of recent entries.
//! An entry is in the index as soon as it is queued.
//!
//! Protected by the log's lock. Used by the log's callers, the writer and recovery. Does no I/O.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;

use super::entry::{Entry, EntryId};

/// The location of a payload on disk, and its checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Location {
    pub segment: u64,
    pub offset: u64,
    pub len: u32,
    pub crc: u32,
}

impl Location {
    fn place(self) -> (u64, u64) {
        (self.segment, self.offset)
    }

    pub(super) fn end(&self) -> u64 {
        self.offset + u64::from(self.len)
    }
}

struct Slot {
    term: u64,
    leader: u64,
    /// The order in which entries were queued since the start of the process. An entry that
    /// replaces another at the same index has a higher serial. 0 for entries that recovery found.
    serial: u64,
    location: Option<Location>,
}

/// Where to read an entry's payload.
pub(super) enum PayloadSource {
    Payload(Bytes),
    Stored(Location),
}

/// The entries after the purge mark.
pub(super) struct LogIndex {
    /// The index of the first slot.
    base: u64,
    slots: VecDeque<Slot>,
    /// The payloads of the newest slots.
    recent: VecDeque<Bytes>,
    recent_bytes: usize,
    recent_bytes_max: usize,
    purged: Option<EntryId>,
}

impl LogIndex {
    pub(super) fn empty(recent_bytes_max: usize) -> LogIndex {
        let (slots, recent) = (VecDeque::new(), VecDeque::new());
        LogIndex {
            base: 0,
            slots,
            recent,
            recent_bytes: 0,
            recent_bytes_max,
            purged: None,
        }
    }

    /// The first and the last entry that are on disk.
    pub(super) fn stored_span(&self) -> Option<(Location, Location)> {
        let last = self.slots.iter().rev().find_map(|slot| slot.location)?;
        Some((self.slots.front()?.location?, last))
    }

    pub(super) fn purged(&self) -> Option<EntryId> {
        self.purged
    }

    /// The last entry, or the purge mark if there are no entries.
    pub(super) fn last(&self) -> Option<EntryId> {
        match self.slots.len() {
            0 => self.purged,
            len => self.id(self.base + len as u64 - 1),
        }
    }

    /// The index that the next entry must have; `None` if any is allowed, because the log is new.
    pub(super) fn next(&self) -> Option<u64> {
        match self.slots.len() {
            0 => self.purged.map(|purged| purged.index + 1),
            len => Some(self.base + len as u64),
        }
    }

    pub(super) fn id(&self, index: u64) -> Option<EntryId> {
        let slot = self
            .slots
            .get(usize::try_from(index.checked_sub(self.base)?).ok()?)?;
        Some(EntryId {
            term: slot.term,
            leader: slot.leader,
            index,
        })
    }

    /// The indexes of the entries in the log.
    pub(super) fn range(&self) -> Range<u64> {
        self.base..self.base + self.slots.len() as u64
    }

    /// Adds an entry after the last one. It is not on disk yet.
    pub(super) fn push(&mut self, entry: &Entry, serial: u64) {
        assert!(
            self.next().is_none_or(|next| next == entry.id.index),
            "an entry does not follow the last one"
        );
        assert!(
            self.slots.back().is_none_or(|last| last.serial < serial),
            "serial numbers do not rise"
        );
        self.push_slot(entry.id, serial, None);
        self.recent_bytes += entry.payload.len();
        self.recent.push_back(entry.payload.clone());
    }

    /// Adds an entry that was found on disk.
    pub(super) fn push_stored(&mut self, id: EntryId, location: Location) {
        self.push_slot(id, 0, Some(location));
    }

    fn push_slot(&mut self, id: EntryId, serial: u64, location: Option<Location>) {
        if self.slots.is_empty() {
            self.base = id.index;
        }
        self.slots.push_back(Slot {
            term: id.term,
            leader: id.leader,
            serial,
            location,
        });
    }

    /// Records where the entry with this serial was written, unless it was truncated or purged in
    /// the meantime.
    pub(super) fn locate(&mut self, index: u64, serial: u64, location: Location) {
        let at = index
            .checked_sub(self.base)
            .and_then(|at| usize::try_from(at).ok());
        match at.and_then(|at| self.slots.get_mut(at)) {
            Some(slot) if slot.serial == serial => {
                assert!(slot.location.is_none(), "an entry is written twice");
                slot.location = Some(location);
            }
            _ => {}
        }
    }

    /// Drops the oldest payloads from memory until their limit is met. Payloads that are not on
    /// disk yet are kept.
    pub(super) fn evict(&mut self) {
        while self.recent_bytes > self.recent_bytes_max {
            let oldest = &self.slots[self.slots.len() - self.recent.len()];
            if oldest.location.is_none() {
                return;
            }
            self.forget_oldest_payload();
        }
    }

    fn forget_oldest_payload(&mut self) {
        let payload = self.recent.pop_front();
        self.recent_bytes -= payload.map_or(0, |payload| payload.len());
    }

    /// Removes the entries after `last_kept`, or all of them.
    pub(super) fn truncate_after(&mut self, last_kept: Option<u64>) {
        let keep = last_kept.map_or(0, |last| (last + 1).saturating_sub(self.base));
        while self.slots.len() as u64 > keep {
            self.slots.pop_back();
            let payload = self.recent.pop_back();
            self.recent_bytes -= payload.map_or(0, |payload| payload.len());
        }
        if self.slots.is_empty() {
            let behind_purged = self.purged.map_or(0, |purged| purged.index + 1);
            self.base = last_kept.map_or(0, |last| last + 1).max(behind_purged);
        }
    }

    /// Removes the entries up to and including `upto`. If that is beyond the last one, the log
    /// continues after `upto`.
    pub(super) fn purge(&mut self, upto: EntryId) {
        if self.purged.is_some_and(|purged| purged.index >= upto.index) {
            return;
        }
        while self.base <= upto.index && !self.slots.is_empty() {
            if self.recent.len() == self.slots.len() {
                self.forget_oldest_payload();
            }
            self.slots.pop_front();
            self.base += 1;
        }
        self.purged = Some(upto);
        if self.slots.is_empty() {
            self.base = upto.index + 1;
        }
    }

    /// Sets the purge mark that a segment starts with. Its entries are added afterwards.
    pub(super) fn set_purged(&mut self, purged: Option<EntryId>) {
        self.purged = purged;
        if self.slots.is_empty() {
            self.base = purged.map_or(0, |purged| purged.index + 1);
        }
    }

    /// The segment of the oldest entry; `None` if that entry is not on disk yet.
    pub(super) fn oldest_segment(&self) -> Option<u64> {
        self.slots
            .front()?
            .location
            .map(|location| location.segment)
    }

    /// The segment and offset of the last entry; `None` if there is no entry, or the last one is
    /// not on disk yet.
    pub(super) fn end(&self) -> Option<(u64, u64)> {
        self.slots.back()?.location.map(Location::place)
    }

    /// The index of the first entry at or after a segment and an offset in it.
    pub(super) fn first_at(&self, place: (u64, u64)) -> u64 {
        let is_before = |slot: &Slot| slot.location.is_some_and(|it| it.place() < place);
        self.base + self.slots.partition_point(is_before) as u64
    }

    /// The highest index up to which every entry was queued no later than `serial`.
    pub(super) fn last_queued_by(&self, serial: u64) -> Option<u64> {
        let count = self.slots.partition_point(|slot| slot.serial <= serial);
        (self.base + count as u64)
            .checked_sub(1)
            .filter(|_| count > 0)
    }

    /// An entry's id, and where to read its payload.
    pub(super) fn find(&self, index: u64) -> Option<(EntryId, PayloadSource)> {
        let id = self.id(index)?;
        let at = (index - self.base) as usize;
        let first_recent = self.slots.len() - self.recent.len();
        let found = match at.checked_sub(first_recent) {
            Some(recent) => PayloadSource::Payload(self.recent[recent].clone()),
            None => PayloadSource::Stored(self.slots[at].location?),
        };
        Some((id, found))
    }
}
