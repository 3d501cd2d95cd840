//! The encoding of the records in a batch; docs/storage-format.md describes the bytes. No I/O.
//!
//! A record contains the length and CRC of each payload; the payloads themselves follow all records
//! of the batch. Decoding accepts any bytes without panicking, and allocates nothing.

use super::entry::EntryId;

/// The size of one entry's description in an append record: term, leader, length and CRC.
pub(super) const ENTRY_BYTES: usize = 24;
/// The largest vote. The caller encodes a term, a member id and a flag, which needs far less.
pub(super) const VOTE_BYTES_MAX: usize = 256;

const APPEND: u8 = 1;
const TRUNCATE: u8 = 2;
const PURGE: u8 = 3;
const VOTE: u8 = 4;
const HEAD: u8 = 5;

/// A decoded record.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Record<'a> {
    /// Appends entries from index `first` on. `table` has [`ENTRY_BYTES`] for each.
    Append { first: u64, table: &'a [u8] },
    /// Removes the entries after `last_kept`, or all entries.
    Truncate { last_kept: Option<u64> },
    /// Removes the entries up to and including this one. The log continues after it.
    Purge { upto: EntryId },
    /// Replaces the vote.
    Vote { vote: &'a [u8] },
    /// The first record of a segment: the vote and the purge mark before the segment's first batch.
    Head {
        vote: Option<&'a [u8]>,
        purged: Option<EntryId>,
    },
}

/// The description of one entry in an append record.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct EntryDescription {
    pub term: u64,
    pub leader: u64,
    pub len: u32,
    pub crc: u32,
}

/// The bytes are not a valid record.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

/// Starts an append record. The descriptions of `count` entries must follow.
pub(super) fn put_append(out: &mut Vec<u8>, first: u64, count: u32) {
    out.push(APPEND);
    out.extend_from_slice(&first.to_le_bytes());
    out.extend_from_slice(&count.to_le_bytes());
}

pub(super) fn put_description(out: &mut Vec<u8>, entry: &EntryDescription) {
    out.extend_from_slice(&entry.term.to_le_bytes());
    out.extend_from_slice(&entry.leader.to_le_bytes());
    out.extend_from_slice(&entry.len.to_le_bytes());
    out.extend_from_slice(&entry.crc.to_le_bytes());
}

pub(super) fn put_truncate(out: &mut Vec<u8>, last_kept: Option<u64>) {
    out.push(TRUNCATE);
    out.push(u8::from(last_kept.is_some()));
    out.extend_from_slice(&last_kept.unwrap_or(0).to_le_bytes());
}

pub(super) fn put_purge(out: &mut Vec<u8>, upto: EntryId) {
    out.push(PURGE);
    put_id(out, upto);
}

pub(super) fn put_vote(out: &mut Vec<u8>, vote: &[u8]) {
    out.push(VOTE);
    put_short(out, vote);
}

pub(super) fn put_head(out: &mut Vec<u8>, vote: Option<&[u8]>, purged: Option<EntryId>) {
    out.push(HEAD);
    out.push(u8::from(vote.is_some()) | u8::from(purged.is_some()) << 1);
    if let Some(vote) = vote {
        put_short(out, vote);
    }
    if let Some(purged) = purged {
        put_id(out, purged);
    }
}

fn put_id(out: &mut Vec<u8>, id: EntryId) {
    for part in [id.term, id.leader, id.index] {
        out.extend_from_slice(&part.to_le_bytes());
    }
}

fn put_short(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u16).to_le_bytes());
    out.extend_from_slice(bytes);
}

/// Decodes records one by one. Ends after an invalid one.
pub(super) struct Records<'a>(pub &'a [u8]);

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let mut cursor = Cursor(self.0);
        let record = cursor.record();
        self.0 = if record.is_some() { cursor.0 } else { &[] };
        Some(record.ok_or(Malformed))
    }
}

/// Decodes the table of an append record.
pub(super) fn descriptions(table: &[u8]) -> impl Iterator<Item = EntryDescription> + '_ {
    table.chunks_exact(ENTRY_BYTES).filter_map(|row| {
        let mut row = Cursor(row);
        Some(EntryDescription {
            term: row.u64()?,
            leader: row.u64()?,
            len: row.u32()?,
            crc: row.u32()?,
        })
    })
}

struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn record(&mut self) -> Option<Record<'a>> {
        match self.u8()? {
            APPEND => {
                let (first, count) = (self.u64()?, self.u32()? as usize);
                let table = self.take(count.checked_mul(ENTRY_BYTES)?)?;
                let last_exists = count > 0 && first.checked_add(count as u64).is_some();
                last_exists.then_some(Record::Append { first, table })
            }
            TRUNCATE => {
                let (kept, index) = (self.flags(1)?, self.u64()?);
                (index < u64::MAX).then_some(Record::Truncate {
                    last_kept: (kept == 1).then_some(index),
                })
            }
            PURGE => Some(Record::Purge { upto: self.id()? }),
            VOTE => Some(Record::Vote {
                vote: self.short()?,
            }),
            HEAD => {
                let present = self.flags(3)?;
                let vote = if present & 1 != 0 {
                    Some(self.short()?)
                } else {
                    None
                };
                let purged = if present & 2 != 0 {
                    Some(self.id()?)
                } else {
                    None
                };
                Some(Record::Head { vote, purged })
            }
            _ => None,
        }
    }

    fn id(&mut self) -> Option<EntryId> {
        let id = EntryId {
            term: self.u64()?,
            leader: self.u64()?,
            index: self.u64()?,
        };
        (id.index < u64::MAX).then_some(id)
    }

    fn short(&mut self) -> Option<&'a [u8]> {
        let len = u16::from_le_bytes(self.array()?);
        self.take(usize::from(len))
    }

    fn flags(&mut self, known: u8) -> Option<u8> {
        self.u8().filter(|flags| flags & !known == 0)
    }

    fn u8(&mut self) -> Option<u8> {
        self.array().map(u8::from_le_bytes)
    }

    fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (head, tail) = self.0.split_first_chunk()?;
        self.0 = tail;
        Some(*head)
    }

    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (head, tail) = self.0.split_at_checked(len)?;
        self.0 = tail;
        Some(head)
    }
}
