//! Reassembles the fragments of a watch response into whole revisions. A fragment may end within a
//! revision, so the newest revision is held back until it is complete. A revision that grows too
//! large is released in chunks. This file does no I/O; one value serves one watch on one stream.

use keystead_proto::mvccpb;

use super::notice::Event;

/// The events of a revision, or some of them.
#[derive(Debug, PartialEq)]
pub(super) struct Chunk {
    pub revision: i64,
    pub events: Vec<Event>,
    /// No further events of this revision follow.
    pub last: bool,
}

/// How many events of a revision were already released. A server repeats a revision's events in the
/// same order, so the count is enough to skip them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PartialRevision {
    pub revision: i64,
    pub events: usize,
}

/// Reassembles the events of one watch on one stream.
pub(super) struct Reassembler {
    /// Buffered events of the newest revision.
    open: Vec<Event>,
    revision: i64,
    open_bytes: usize,
    /// The newest revision is released in chunks when it grows beyond this size.
    limit_bytes: usize,
    /// Events that an earlier stream delivered already. The server repeats them, and they are
    /// skipped.
    repeated: PartialRevision,
}

impl Reassembler {
    /// Continues a watch of which `partial` was delivered before.
    pub(super) fn new(limit_bytes: usize, partial: PartialRevision) -> Reassembler {
        Reassembler {
            open: Vec::new(),
            revision: 0,
            open_bytes: 0,
            limit_bytes,
            repeated: partial,
        }
    }

    /// No revision is buffered.
    pub(super) fn is_empty(&self) -> bool {
        self.revision == 0
    }

    /// Adds one message. Returns the complete revisions, and chunks of a revision that is too large
    /// to buffer.
    pub(super) fn push(&mut self, events: Vec<mvccpb::Event>, fragment: bool) -> Vec<Chunk> {
        let mut chunks = Vec::new();
        for event in events {
            let event = Event::from(event);
            if event.kv.mod_revision != self.revision {
                self.close(&mut chunks);
                self.revision = event.kv.mod_revision;
            }
            if self.revision == self.repeated.revision && self.repeated.events > 0 {
                self.repeated.events -= 1;
                continue;
            }
            self.open_bytes += event.size_bytes();
            self.open.push(event);
        }
        if !fragment {
            self.close(&mut chunks);
        } else if self.open_bytes > self.limit_bytes {
            chunks.push(self.release(false));
        }
        chunks
    }

    /// Releases the newest revision, which is complete.
    fn close(&mut self, chunks: &mut Vec<Chunk>) {
        if self.revision > 0 {
            chunks.push(self.release(true));
            self.revision = 0;
        }
    }

    fn release(&mut self, last: bool) -> Chunk {
        self.open_bytes = 0;
        Chunk {
            revision: self.revision,
            events: std::mem::take(&mut self.open),
            last,
        }
    }
}

#[cfg(test)]
mod tests {
    use keystead_proto::mvccpb::KeyValue;

    use super::*;

    fn event(key: &'static str, revision: i64) -> mvccpb::Event {
        mvccpb::Event {
            kv: Some(KeyValue {
                key: key.into(),
                mod_revision: revision,
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    /// (revision, keys, last) of each chunk.
    fn summary(chunks: Vec<Chunk>) -> Vec<(i64, String, bool)> {
        let keys = |events: Vec<Event>| {
            let keys = events
                .iter()
                .map(|event| String::from_utf8_lossy(&event.kv.key).into_owned());
            keys.collect::<Vec<_>>().join(" ")
        };
        let summary = chunks
            .into_iter()
            .map(|chunk| (chunk.revision, keys(chunk.events), chunk.last));
        summary.collect()
    }

    #[test]
    fn a_revision_split_between_fragments_is_held_back_until_it_is_complete() {
        let mut reassembler = Reassembler::new(1 << 20, PartialRevision::default());
        let first = reassembler.push(vec![event("a", 5), event("b", 6)], true);
        assert_eq!(summary(first), [(5, "a".into(), true)]);
        let second = reassembler.push(vec![event("c", 6), event("d", 7)], true);
        assert_eq!(summary(second), [(6, "b c".into(), true)]);
        let third = reassembler.push(vec![event("e", 7)], false);
        assert_eq!(summary(third), [(7, "d e".into(), true)]);
    }

    #[test]
    fn an_empty_last_fragment_completes_the_revision() {
        let mut reassembler = Reassembler::new(1 << 20, PartialRevision::default());
        assert!(reassembler.push(vec![event("a", 5)], true).is_empty());
        assert_eq!(
            summary(reassembler.push(Vec::new(), false)),
            [(5, "a".into(), true)]
        );
        assert!(reassembler.push(Vec::new(), false).is_empty());
    }

    #[test]
    fn a_revision_larger_than_the_limit_is_released_in_chunks_and_the_last_is_marked() {
        let mut reassembler = Reassembler::new(1, PartialRevision::default());
        let first = reassembler.push(vec![event("a", 5), event("b", 5)], true);
        assert_eq!(summary(first), [(5, "a b".into(), false)]);
        let second = reassembler.push(vec![event("c", 5)], false);
        assert_eq!(summary(second), [(5, "c".into(), true)]);
    }

    #[test]
    fn events_delivered_by_an_earlier_stream_are_skipped() {
        for handed in 0..=3 {
            let partial = PartialRevision {
                revision: 5,
                events: handed,
            };
            let mut reassembler = Reassembler::new(1 << 20, partial);
            let mut chunks = reassembler.push(vec![event("a", 5), event("b", 5)], true);
            chunks.extend(reassembler.push(vec![event("c", 5), event("d", 6)], false));
            let rest = ["a", "b", "c"][handed..].join(" ");
            let expected = [(5, rest, true), (6, "d".into(), true)];
            assert_eq!(summary(chunks), expected, "{handed} handed out before");
        }
    }
}
