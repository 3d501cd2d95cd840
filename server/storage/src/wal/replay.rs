//! Rebuilds the log's state from its records. No I/O: recovery verifies the batches and passes them
//! on in order.

use bytes::Bytes;

use super::batch::Header;
use super::entry::EntryId;
use super::index::{Location, LogIndex};
use super::record::{Record, descriptions};

/// The identity of the last batch, which the next one must follow.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chain {
    pub log: u64,
    pub generation: u64,
    pub sequence: u64,
    pub crc: u32,
}

impl Chain {
    pub(super) fn is_followed_by(&self, header: &Header) -> bool {
        let newer = header.generation >= self.generation;
        header.log == self.log
            && newer
            && header.sequence == self.sequence + 1
            && header.previous == self.crc
    }
}

/// The state after the batches so far.
pub(super) struct Replayed {
    pub index: LogIndex,
    pub vote: Option<Bytes>,
    pub committed: Option<EntryId>,
    pub chain: Option<Chain>,
}

impl Replayed {
    /// Applies a record from `segment`. `payload_at` is the offset of its first payload, and is
    /// moved past its last one.
    ///
    /// # Errors
    /// The record contradicts the state, which no writer would produce.
    pub(super) fn record(
        &mut self,
        record: &Record<'_>,
        segment: u64,
        payload_at: &mut u64,
    ) -> Result<(), &'static str> {
        match *record {
            Record::Append { first, table } => {
                return self.append(first, table, segment, payload_at);
            }
            Record::Truncate { last_kept } => self.index.truncate_after(last_kept),
            Record::Purge { upto } => self.index.purge(upto),
            Record::Vote { vote } => self.vote = Some(Bytes::copy_from_slice(vote)),
            Record::Head { vote, purged } if self.chain.is_none() => {
                self.vote = vote.map(Bytes::copy_from_slice);
                self.index.set_purged(purged);
            }
            // It takes the place of the earlier segments once they are recycled.
            Record::Head { vote, purged } => {
                if vote != self.vote.as_deref() || purged != self.index.purged() {
                    return Err("a segment begins with a wrong vote or purge mark");
                }
            }
        }
        Ok(())
    }

    fn append(
        &mut self,
        first: u64,
        table: &[u8],
        segment: u64,
        payload_at: &mut u64,
    ) -> Result<(), &'static str> {
        // In the oldest segment, earlier entries may have been in segments that were recycled
        // since, so a gap is allowed.
        let follows = match self.index.next() {
            Some(next) if self.index.range().is_empty() => first >= next,
            Some(next) => first == next,
            None => true,
        };
        if !follows {
            return Err("entries do not follow one another");
        }

        for (index, entry) in (first..u64::MAX).zip(descriptions(table)) {
            let id = EntryId {
                term: entry.term,
                leader: entry.leader,
                index,
            };
            let location = Location {
                segment,
                offset: *payload_at,
                len: entry.len,
                crc: entry.crc,
            };
            self.index.push_stored(id, location);
            *payload_at += u64::from(entry.len);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::batch::VERSION;
    use crate::wal::record::ENTRY_BYTES;

    fn empty() -> Replayed {
        Replayed {
            index: LogIndex::empty(0),
            vote: None,
            committed: None,
            chain: None,
        }
    }

    #[test]
    fn entries_may_leave_a_gap_only_before_the_first_one() {
        let mut replayed = empty();
        replayed.index.purge(EntryId {
            term: 1,
            leader: 1,
            index: 4,
        });
        for (first, follows) in [(4, false), (7, true), (7, false), (9, false), (8, true)] {
            let appended = replayed.append(first, &[0; ENTRY_BYTES], 1, &mut 0);
            assert_eq!(appended.is_ok(), follows, "{first}");
        }
    }

    #[test]
    fn an_entry_may_have_the_highest_index() {
        let mut replayed = empty();
        let appended = replayed.append(u64::MAX - 1, &[0; ENTRY_BYTES], 1, &mut 0);
        assert_eq!((appended, replayed.index.next()), (Ok(()), Some(u64::MAX)));
    }

    #[test]
    fn a_later_segment_must_repeat_the_vote_and_the_purge_mark() {
        let mut replayed = empty();
        replayed.chain = Some(Chain {
            log: 7,
            generation: 1,
            sequence: 1,
            crc: 0,
        });
        let id = EntryId {
            term: 1,
            leader: 1,
            index: 4,
        };
        for (vote, purged, fits) in [
            (None, None, true),
            (Some(&b"vote"[..]), None, false),
            (None, Some(id), false),
        ] {
            let head = Record::Head { vote, purged };
            assert_eq!(replayed.record(&head, 2, &mut 0).is_ok(), fits, "{head:?}");
        }
    }

    #[test]
    fn a_batch_follows_only_if_every_link_of_the_chain_matches() {
        let header = Header {
            records_crc: 0,
            records_len: 0,
            payloads_len: 0,
            log: 7,
            generation: 2,
            segment: 1,
            sequence: 5,
            previous: 9,
            version: VERSION,
            opens_segment: false,
            committed: None,
        };
        for (log, generation, sequence, crc, follows) in [
            (7, 2, 4, 9, true),
            (7, 1, 4, 9, true),
            (8, 2, 4, 9, false),
            (7, 3, 4, 9, false),
            (7, 2, 5, 9, false),
            (7, 2, 4, 8, false),
        ] {
            let chain = Chain {
                log,
                generation,
                sequence,
                crc,
            };
            assert_eq!(chain.is_followed_by(&header), follows, "{chain:?}");
        }
    }
}
