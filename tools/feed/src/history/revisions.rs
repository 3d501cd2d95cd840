//! Turns the events of a watch of all keys into whole, consecutive revisions of rows. It does no
//! I/O.
//!
//! The watch begins at the cursor's own revision, not after it. Its events show whether the source
//! still has the same history. It also keeps the first new revision above any compaction, where
//! etcd before 3.5.16 drops deletions.

use std::collections::VecDeque;

use keystead_proto::internal::CopiedRow;
use keystead_proto::mvccpb::event::EventType;
use keystead_proto::mvccpb::{Event, KeyValue};
use prost::Message;

use super::digest;
use crate::error::GapReason;

/// The revisions that were received and not delivered yet.
pub(super) struct Revisions {
    queue: VecDeque<Revision>,
    queued_bytes: usize,
    /// The newest revision that was received.
    received: i64,
    /// The checksum of the cursor's revision, until the watch has confirmed it.
    unconfirmed: Option<u32>,
}

/// The changes of keys at one revision.
pub(super) struct Revision {
    pub(super) main: i64,
    pub(super) rows: Vec<CopiedRow>,
    /// The leases of the rows.
    pub(super) leases: Vec<i64>,
    size_bytes: usize,
}

impl Revisions {
    /// Continues after `revision`, whose rows have `checksum`.
    pub(super) fn after(revision: i64, checksum: u32) -> Self {
        Self {
            queue: VecDeque::new(),
            queued_bytes: 0,
            received: revision,
            unconfirmed: (checksum != 0).then_some(checksum),
        }
    }

    /// Adds the events of one response, which has whole revisions.
    pub(super) fn add(&mut self, events: &[Event]) -> Result<(), GapReason> {
        for events in events.chunk_by(|one, next| main(one) == main(next)) {
            let revision = Revision::of(events);
            if let Some(checksum) = self.unconfirmed.take()
                && (revision.main != self.received || digest::of_rows(&revision.rows) != checksum)
            {
                return Err(GapReason::Restored);
            }
            if revision.main > self.received + 1 {
                return Err(GapReason::Compacted);
            }
            if revision.main > self.received {
                self.received = revision.main;
                self.queued_bytes += revision.size_bytes;
                self.queue.push_back(revision);
            }
        }
        Ok(())
    }

    /// Whether the watch has sent everything up to `revision`.
    pub(super) fn has_received(&self, revision: i64) -> bool {
        self.unconfirmed.is_none() && self.received >= revision
    }

    pub(super) fn received(&self) -> i64 {
        self.received
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Removes the oldest revisions: as many as fit in `max_bytes`, but at least one if there is
    /// any.
    pub(super) fn take(&mut self, max_bytes: usize) -> Vec<Revision> {
        let (mut taken, mut taken_bytes) = (Vec::new(), 0);
        while let Some(next) = self.queue.front()
            && (taken.is_empty() || taken_bytes + next.size_bytes <= max_bytes)
        {
            taken_bytes += next.size_bytes;
            taken.extend(self.queue.pop_front());
        }
        self.queued_bytes -= taken_bytes;
        taken
    }
}

impl Revision {
    fn of(events: &[Event]) -> Self {
        let rows: Vec<_> = events.iter().zip(0..).map(row).collect();
        let leases = events.iter().filter_map(|it| Some(it.kv.as_ref()?.lease));
        Self {
            main: events.first().map_or(0, main),
            leases: leases.filter(|id| *id != 0).collect(),
            size_bytes: rows.iter().map(Message::encoded_len).sum(),
            rows,
        }
    }
}

fn main(event: &Event) -> i64 {
    event.kv.as_ref().map_or(0, |kv| kv.mod_revision)
}

/// The row as etcd stores it: a tombstone has only its key.
fn row((event, sub): (&Event, u32)) -> CopiedRow {
    let tombstone = event.r#type() == EventType::Delete;
    let mut stored = event.kv.clone().unwrap_or_default();
    if tombstone {
        stored = KeyValue {
            key: stored.key,
            ..KeyValue::default()
        };
    }
    CopiedRow {
        main: main(event),
        sub,
        tombstone,
        key_value: stored.encode_to_vec().into(),
        ..CopiedRow::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(key: &'static str, mod_revision: i64) -> Event {
        let kv = Some(KeyValue {
            key: key.into(),
            mod_revision,
            ..KeyValue::default()
        });
        Event {
            kv,
            ..Event::default()
        }
    }

    fn after_a_at_5() -> Revisions {
        Revisions::after(5, digest::of_rows(&Revision::of(&[put("a", 5)]).rows))
    }

    #[test]
    fn the_revision_of_the_cursor_must_come_first_and_be_unchanged() {
        for (events, expected) in [
            (vec![put("a", 5), put("b", 6)], Ok(())),
            (vec![put("b", 5)], Err(GapReason::Restored)),
            (vec![put("a", 5), put("b", 5)], Err(GapReason::Restored)),
            (vec![put("a", 6)], Err(GapReason::Restored)),
            (vec![put("a", 5), put("b", 7)], Err(GapReason::Compacted)),
        ] {
            let mut revisions = after_a_at_5();
            assert!(!revisions.has_received(5));
            assert_eq!(revisions.add(&events), expected, "{events:?}");
        }
    }

    #[test]
    fn a_revision_is_never_split() {
        let mut revisions = after_a_at_5();
        let events = [put("a", 5), put("b", 6), put("c", 6), put("d", 7)];
        assert_eq!(revisions.add(&events), Ok(()));
        let places = |taken: Vec<Revision>| {
            let rows = taken.into_iter().flat_map(|revision| revision.rows);
            rows.map(|row| (row.main, row.sub)).collect::<Vec<_>>()
        };
        assert_eq!(places(revisions.take(1)), [(6, 0), (6, 1)]);
        assert_eq!(places(revisions.take(1)), [(7, 0)]);
        assert_eq!(revisions.queued_bytes(), 0);
    }
}
