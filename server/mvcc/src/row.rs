//! A row of the history: one change of one key, and its encoding in LMDB (see
//! docs/storage-format.md).
//!
//! Rows are immutable. Each has a checksum over its key and value, because LMDB's pages have none.
//! A row with a wrong checksum is reported and never served.

use bytes::Bytes;
use keystead_checksum::{crc32c, crc32c_append};

use crate::remedy::REMEDY;
use crate::{Revision, Stamp};

const TOMBSTONE: u8 = 1;
const HAS_PREVIOUS: u8 = 2;
const HAS_STAMP: u8 = 4;
const HEADER_BYTES: usize = 5;

/// The length of an encoded revision, which is a row's key.
pub(crate) const REVISION_BYTES: usize = 12;

/// The memory that a row needs beside its payload.
pub(crate) const ROW_OVERHEAD_BYTES: usize = 112;

/// One change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The revision of the change.
    pub revision: Revision,
    /// The version that this row replaced or deleted. `None` if the row created the key.
    pub previous: Option<Revision>,
    /// Whether the key was deleted.
    pub tombstone: bool,
    /// The encoded `KeyValue` of etcd. For a tombstone it contains only the key.
    pub payload: Bytes,
    /// The time and the author of the revision. Every row of it has them, because compaction
    /// removes single rows.
    pub stamp: Stamp,
}

/// The stored bytes of a revision are not the row that was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the row of revision {revision} is damaged. {REMEDY}")]
pub struct DamagedRow {
    /// The revision that was read.
    pub revision: Revision,
}

impl Row {
    /// Copies a stored row.
    pub(crate) fn new(revision: Revision, header: Header<'_>, payload: &[u8]) -> Self {
        let Header {
            previous,
            tombstone,
            stamp,
        } = header;
        Self {
            revision,
            previous,
            tombstone,
            payload: Bytes::copy_from_slice(payload),
            stamp: Stamp::new(stamp),
        }
    }

    /// The memory that the row uses.
    pub(crate) fn cost(&self) -> usize {
        self.payload.len() + self.stamp.len() + ROW_OVERHEAD_BYTES
    }

    /// The size of the row's stored value.
    pub(crate) fn stored_bytes(&self) -> usize {
        let previous_bytes = self.previous.map_or(0, |_| REVISION_BYTES);
        let stamp_bytes = usize::from(!self.stamp.is_empty()) + self.stamp.len();
        HEADER_BYTES + previous_bytes + stamp_bytes + self.payload.len()
    }

    /// Encodes what precedes the payload in the row's stored value into `out`, which is cleared
    /// first. Returns the row's checksum.
    pub(crate) fn encode_header(&self, out: &mut Vec<u8>) -> u32 {
        out.clear();
        let previous = if self.previous.is_some() {
            HAS_PREVIOUS
        } else {
            0
        };
        out.push(previous | if self.tombstone { TOMBSTONE } else { 0 });
        out.extend_from_slice(&[0; 4]);
        if let Some(previous) = self.previous {
            out.extend_from_slice(&revision_key(previous));
        }
        if !self.stamp.is_empty() {
            out[0] |= HAS_STAMP;
            out.push(self.stamp.len() as u8);
            out.extend_from_slice(&self.stamp);
        }
        let crc = checksum(self.revision, out[0], &out[HEADER_BYTES..]);
        let crc = crc32c_append(crc, &self.payload);
        out[1..HEADER_BYTES].copy_from_slice(&crc.to_be_bytes());
        crc
    }

    /// Decodes the stored value of `revision`, checks its checksum and copies its payload.
    pub(crate) fn decode(revision: Revision, value: &[u8]) -> Result<Self, DamagedRow> {
        let (header, payload) = Header::decode(revision, value)?;
        Ok(Self::new(revision, header, payload))
    }
}

/// A row without its payload, for scans that need no copy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Header<'a> {
    pub previous: Option<Revision>,
    pub tombstone: bool,
    pub stamp: &'a [u8],
}

impl<'a> Header<'a> {
    /// Checks the checksum of a stored value and splits it into header and payload.
    pub(crate) fn decode(
        revision: Revision,
        value: &'a [u8],
    ) -> Result<(Self, &'a [u8]), DamagedRow> {
        let damaged = DamagedRow { revision };
        let (head, mut body) = value.split_first_chunk::<HEADER_BYTES>().ok_or(damaged)?;
        let [flags, crc @ ..] = *head;
        let sound = checksum(revision, flags, body) == u32::from_be_bytes(crc);
        if !sound || flags & !(TOMBSTONE | HAS_PREVIOUS | HAS_STAMP) != 0 {
            return Err(damaged);
        }
        let mut header = Self {
            previous: None,
            tombstone: flags & TOMBSTONE != 0,
            stamp: &[],
        };
        if flags & HAS_PREVIOUS != 0 {
            let (previous, rest) = body.split_first_chunk::<REVISION_BYTES>().ok_or(damaged)?;
            (header.previous, body) = (Some(revision_of(previous)), rest);
        }
        if flags & HAS_STAMP != 0 {
            let (length, rest) = body.split_first().ok_or(damaged)?;
            (header.stamp, body) = rest.split_at_checked(usize::from(*length)).ok_or(damaged)?;
        }
        Ok((header, body))
    }
}

/// A verified row in LMDB's map.
#[derive(Clone, Copy)]
pub(crate) struct StoredRow<'a> {
    pub revision: Revision,
    pub header: Header<'a>,
    pub payload: &'a [u8],
    pub checksum: u32,
    /// The size of the stored value.
    pub size_bytes: usize,
}

impl<'a> StoredRow<'a> {
    pub(crate) fn decode(revision: Revision, value: &'a [u8]) -> Result<Self, DamagedRow> {
        let (header, payload) = Header::decode(revision, value)?;
        Ok(Self {
            revision,
            header,
            payload,
            checksum: stored_checksum(value),
            size_bytes: value.len(),
        })
    }
}

/// The checksum in a row's stored value, which is not verified.
pub(crate) fn stored_checksum(value: &[u8]) -> u32 {
    let header = value.first_chunk::<HEADER_BYTES>();
    header.map_or(0, |[_, crc @ ..]| u32::from_be_bytes(*crc))
}

/// The encoded revision. Its byte order is the order of revisions.
pub(crate) fn revision_key(revision: Revision) -> [u8; REVISION_BYTES] {
    let mut key = [0; REVISION_BYTES];
    key[..8].copy_from_slice(&revision.main.to_be_bytes());
    key[8..].copy_from_slice(&revision.sub.to_be_bytes());
    key
}

/// Decodes a revision.
pub(crate) fn revision_of(key: &[u8; REVISION_BYTES]) -> Revision {
    let [a, b, c, d, e, f, g, h, sub @ ..] = *key;
    Revision {
        main: i64::from_be_bytes([a, b, c, d, e, f, g, h]),
        sub: u32::from_be_bytes(sub),
    }
}

fn checksum(revision: Revision, flags: u8, body: &[u8]) -> u32 {
    let mut front = [flags; REVISION_BYTES + 1];
    front[..REVISION_BYTES].copy_from_slice(&revision_key(revision));
    crc32c_append(crc32c(&front), body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn row(main: i64, previous: Option<Revision>, tombstone: bool, payload: &[u8]) -> Row {
        let revision = Revision { main, sub: 1 };
        Row {
            revision,
            previous,
            tombstone,
            payload: Bytes::copy_from_slice(payload),
            stamp: Stamp::default(),
        }
    }

    fn stored(row: &Row) -> Vec<u8> {
        let mut stored = Vec::new();
        row.encode_header(&mut stored);
        stored.extend_from_slice(&row.payload);
        stored
    }

    #[test]
    fn encoded_revisions_sort_like_revisions() {
        let revisions = [(1, 0), (1, 1), (255, u32::MAX), (256, 0), (i64::MAX, 3)];
        let keys: Vec<_> = revisions
            .map(|(main, sub)| revision_key(Revision { main, sub }))
            .into();
        assert!(keys.is_sorted());
        assert_eq!(
            revision_of(&keys[2]),
            Revision {
                main: 255,
                sub: u32::MAX
            }
        );
    }

    proptest! {
        #[test]
        fn a_row_decodes_to_what_was_encoded(main in 2i64.., tombstone: bool, before: Option<(u16, u32)>, payload: Vec<u8>, stamp: Vec<u8>) {
            let before = before.map(|(main, sub)| Revision { main: main.into(), sub });
            let row = Row { stamp: Stamp::new(&stamp), ..row(main, before, tombstone, &payload) };
            prop_assert_eq!(&row.stamp[..], &stamp[..]);
            let stored = stored(&row);
            prop_assert_eq!(row.stored_bytes(), stored.len());
            prop_assert_eq!(Row::decode(row.revision, &stored), Ok(row));
        }

        #[test]
        fn a_flipped_bit_is_detected(at: prop::sample::Index, payload: Vec<u8>) {
            let row = row(9, Some(Revision { main: 4, sub: 0 }), false, &payload);
            let mut stored = stored(&row);
            let bit = at.index(stored.len() * 8);
            stored[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(Row::decode(row.revision, &stored), Err(DamagedRow { revision: row.revision }));
        }
    }

    #[test]
    fn a_row_stored_under_another_revision_is_detected() {
        let stored = stored(&row(9, None, false, b"payload"));
        assert!(Row::decode(Revision { main: 10, sub: 1 }, &stored).is_err());
    }

    #[test]
    fn a_stamp_counts_as_memory_of_its_row() {
        let row = Row {
            stamp: Stamp::new(b"ann"),
            ..row(2, None, false, b"payload")
        };
        assert_eq!(row.cost(), 10 + ROW_OVERHEAD_BYTES);
    }

    #[test]
    fn unknown_flags_are_refused_despite_a_valid_checksum() {
        let revision = Revision::new(2, 0);
        let stored = [&[8][..], &checksum(revision, 8, b"").to_be_bytes()].concat();
        assert_eq!(Row::decode(revision, &stored), Err(DamagedRow { revision }));
    }
}
