//! A batch: what one write call writes and one sync makes durable. This file has its header, and a
//! builder that collects header, records and payloads as slices without copying large payloads.
//!
//! No I/O. docs/storage-format.md describes every byte. The writer builds batches, and recovery
//! reads their headers.

use std::io::IoSlice;
use std::ops::Range;

use bytes::Bytes;
use keystead_checksum::{crc32c, crc32c_append};

use super::entry::{Entry, EntryId};
use super::record::{self, EntryDescription};

/// The format version that this release writes, and the newest one that it reads.
pub(super) const VERSION: u16 = 1;
/// Batches start and end at multiples of this, the smallest sector size, so that an acknowledged
/// sector is never written again.
pub(super) const SECTOR_BYTES: u64 = 512;
/// The size of a batch's header.
pub(super) const HEADER_BYTES: usize = 96;

const MAGIC: [u8; 4] = *b"KWAL";
/// Payloads up to this size are copied, which costs less than another slice in the write call.
const COPIED_BYTES_MAX: usize = 512;

const OPENS_SEGMENT: u16 = 1;
const HAS_COMMITTED: u16 = 2;

/// The fields of a batch's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    pub records_crc: u32,
    pub records_len: u32,
    pub payloads_len: u64,
    /// A random id of the log. It prevents bytes of another log, or inside a payload, from being
    /// read as a batch.
    pub log: u64,
    /// Increases each time the log is opened, so that an incomplete write of an earlier process is
    /// not read as a new batch.
    pub generation: u64,
    pub segment: u64,
    pub sequence: u64,
    /// The header CRC of the previous batch; 0 in the first.
    pub previous: u32,
    pub version: u16,
    pub opens_segment: bool,
    pub committed: Option<EntryId>,
}

impl Header {
    /// The size of the whole batch in sectors, in bytes; `None` if it exceeds any file's size.
    pub(super) fn batch_len(&self) -> Option<u64> {
        let body = u64::from(self.records_len).checked_add(self.payloads_len)?;
        body.checked_add(HEADER_BYTES as u64)?
            .checked_next_multiple_of(SECTOR_BYTES)
    }

    /// Encodes the header. Also returns its CRC, which the next batch contains.
    pub(super) fn encode(&self) -> ([u8; HEADER_BYTES], u32) {
        let committed = self.committed.unwrap_or(EntryId {
            term: 0,
            leader: 0,
            index: 0,
        });
        let flags = if self.opens_segment { OPENS_SEGMENT } else { 0 }
            | if self.committed.is_some() {
                HAS_COMMITTED
            } else {
                0
            };

        let mut out = [0; HEADER_BYTES];
        let mut put = |at: usize, bytes: &[u8]| out[at..at + bytes.len()].copy_from_slice(bytes);
        put(0, &MAGIC);
        put(8, &self.records_crc.to_le_bytes());
        put(12, &self.records_len.to_le_bytes());
        put(16, &self.payloads_len.to_le_bytes());
        put(24, &self.log.to_le_bytes());
        put(32, &self.generation.to_le_bytes());
        put(40, &self.segment.to_le_bytes());
        put(48, &self.sequence.to_le_bytes());
        put(56, &self.previous.to_le_bytes());
        put(60, &self.version.to_le_bytes());
        put(62, &flags.to_le_bytes());
        put(64, &committed.term.to_le_bytes());
        put(72, &committed.leader.to_le_bytes());
        put(80, &committed.index.to_le_bytes());

        let crc = crc32c(&out[8..]);
        out[4..8].copy_from_slice(&crc.to_le_bytes());
        (out, crc)
    }

    /// Decodes a header and its CRC; `None` if the bytes are not a complete header.
    pub(super) fn decode(bytes: &[u8]) -> Option<(Header, u32)> {
        let bytes: &[u8; HEADER_BYTES] = bytes.first_chunk()?;
        let crc = u32_at(bytes, 4);
        if bytes[..4] != MAGIC || crc32c(&bytes[8..]) != crc {
            return None;
        }
        let flags = u16_at(bytes, 62);
        let committed = EntryId {
            term: u64_at(bytes, 64),
            leader: u64_at(bytes, 72),
            index: u64_at(bytes, 80),
        };
        let header = Header {
            records_crc: u32_at(bytes, 8),
            records_len: u32_at(bytes, 12),
            payloads_len: u64_at(bytes, 16),
            log: u64_at(bytes, 24),
            generation: u64_at(bytes, 32),
            segment: u64_at(bytes, 40),
            sequence: u64_at(bytes, 48),
            previous: u32_at(bytes, 56),
            version: u16_at(bytes, 60),
            opens_segment: flags & OPENS_SEGMENT != 0,
            committed: (flags & HAS_COMMITTED != 0).then_some(committed),
        };
        Some((header, crc))
    }
}

fn u16_at(bytes: &[u8; HEADER_BYTES], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes[at + 1]])
}

fn u32_at(bytes: &[u8; HEADER_BYTES], at: usize) -> u32 {
    u32::from(u16_at(bytes, at)) | u32::from(u16_at(bytes, at + 2)) << 16
}

fn u64_at(bytes: &[u8; HEADER_BYTES], at: usize) -> u64 {
    u64::from(u32_at(bytes, at)) | u64::from(u32_at(bytes, at + 4)) << 32
}

/// Collects the records and payloads of a batch. Its buffers are reused for the next one.
#[derive(Default)]
pub(super) struct Builder {
    head: Vec<u8>,
    records: Vec<u8>,
    copied: Vec<u8>,
    payloads: Vec<Chunk>,
    payloads_len: u64,
    placed: Vec<Placed>,
}

/// The position of an entry's payload, relative to the batch's first payload.
pub(super) struct Placed {
    pub index: u64,
    pub serial: u64,
    pub offset: u64,
    pub len: u32,
    pub crc: u32,
}

/// Part of the payloads: a range of the builder's copies, or an entry's own bytes.
enum Chunk {
    Copied(Range<usize>),
    Shared(Bytes),
}

impl Builder {
    pub(super) fn clear(&mut self) {
        self.head.clear();
        self.records.clear();
        self.copied.clear();
        self.payloads.clear();
        self.payloads_len = 0;
        self.placed.clear();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    pub(super) fn append(&mut self, entries: &[Entry], first_serial: u64) {
        let Some(first) = entries.first() else { return };
        record::put_append(&mut self.records, first.id.index, entries.len() as u32);
        for (serial, entry) in (first_serial..).zip(entries) {
            let (len, crc) = (entry.payload.len() as u32, crc32c(&entry.payload));
            let EntryId {
                term,
                leader,
                index,
            } = entry.id;
            record::put_description(
                &mut self.records,
                &EntryDescription {
                    term,
                    leader,
                    len,
                    crc,
                },
            );
            self.placed.push(Placed {
                index,
                serial,
                offset: self.payloads_len,
                len,
                crc,
            });
            self.put_payload(&entry.payload);
        }
    }

    /// The appended entries, in order.
    pub(super) fn placed(&self) -> &[Placed] {
        &self.placed
    }

    pub(super) fn truncate(&mut self, last_kept: Option<u64>) {
        record::put_truncate(&mut self.records, last_kept);
    }

    pub(super) fn purge(&mut self, upto: EntryId) {
        record::put_purge(&mut self.records, upto);
    }

    pub(super) fn vote(&mut self, vote: &[u8]) {
        record::put_vote(&mut self.records, vote);
    }

    /// Adds the record with which a segment starts. It is kept separate, because only the batch's
    /// final size decides whether the batch starts a segment.
    pub(super) fn open_segment(&mut self, vote: Option<&[u8]>, purged: Option<EntryId>) {
        record::put_head(&mut self.head, vote, purged);
    }

    /// The current size of the batch on disk.
    pub(super) fn batch_len(&self) -> u64 {
        let bytes = HEADER_BYTES + self.head.len() + self.records.len();
        (bytes as u64 + self.payloads_len).next_multiple_of(SECTOR_BYTES)
    }

    /// The offset of the first payload in the batch.
    pub(super) fn payloads_offset(&self) -> u64 {
        (HEADER_BYTES + self.head.len() + self.records.len()) as u64
    }

    /// Completes `header` with sizes and CRCs. Returns its bytes, and its CRC for the next batch.
    pub(super) fn seal(&self, header: Header) -> ([u8; HEADER_BYTES], u32) {
        let records_crc = crc32c_append(crc32c(&self.head), &self.records);
        let records_len = (self.head.len() + self.records.len()) as u32;
        let opens_segment = !self.head.is_empty();
        Header {
            records_crc,
            records_len,
            payloads_len: self.payloads_len,
            opens_segment,
            ..header
        }
        .encode()
    }

    /// The whole batch as slices, including padding.
    pub(super) fn slices<'a>(&'a self, header: &'a [u8; HEADER_BYTES]) -> Vec<IoSlice<'a>> {
        const ZEROS: [u8; SECTOR_BYTES as usize] = [0; SECTOR_BYTES as usize];
        let used = self.payloads_offset() + self.payloads_len;
        let padding = (self.batch_len() - used) as usize;
        let payloads = self.payloads.iter().map(|chunk| match chunk {
            Chunk::Copied(range) => &self.copied[range.clone()],
            Chunk::Shared(bytes) => bytes,
        });
        let front = [&header[..], &self.head, &self.records];
        let slices = front.into_iter().chain(payloads).chain([&ZEROS[..padding]]);
        slices
            .filter(|slice| !slice.is_empty())
            .map(IoSlice::new)
            .collect()
    }

    fn put_payload(&mut self, payload: &Bytes) {
        self.payloads_len += payload.len() as u64;
        if payload.len() > COPIED_BYTES_MAX {
            self.payloads.push(Chunk::Shared(payload.clone()));
            return;
        }
        let start = self.copied.len();
        self.copied.extend_from_slice(payload);
        match self.payloads.last_mut() {
            Some(Chunk::Copied(range)) => range.end = self.copied.len(),
            _ => self.payloads.push(Chunk::Copied(start..self.copied.len())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_decodes_to_what_was_encoded_in_every_byte() {
        let long = |number: u64| 0x0807_0605_0403_0201 * number;
        let header = Header {
            records_crc: long(1) as u32,
            records_len: long(2) as u32,
            payloads_len: long(3),
            log: long(4),
            generation: long(5),
            segment: long(6),
            sequence: long(7),
            previous: long(8) as u32,
            version: long(9) as u16,
            opens_segment: true,
            committed: Some(EntryId {
                term: long(10),
                leader: long(11),
                index: long(12),
            }),
        };
        let (bytes, crc) = header.encode();
        assert_eq!(Header::decode(&bytes), Some((header, crc)));
    }
}
