//! The manifest: what the store must contain.
//!
//! A checksum proves that a row is right, but not that no row is missing, or that a page is the one
//! that was written last. So each commit also stores a [`Tally`] of each small table and of each
//! [section](super::sections) of the history, and reads compare what they find with it.
//!
//! The manifest's record names its own commit. That tells an outdated page from the commits of
//! releases up to 0.6.0, which leave the record as it is and always change the durable state.

use std::collections::BTreeMap;

use keystead_checksum::{crc32c, crc32c_append};

use crate::Revision;
use crate::row::{REVISION_BYTES, revision_key, revision_of};

pub(super) const TALLY_BYTES: usize = 16;

/// The number of some rows or table entries, and the sum of their checksums. It does not depend on
/// the order in which they came and went.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub count: u64,
    pub sum: u64,
}

impl Tally {
    pub(super) fn add(&mut self, checksum: u32) {
        self.count = self.count.wrapping_add(1);
        self.sum = self.sum.wrapping_add(checksum.into());
    }

    pub(super) fn remove(&mut self, checksum: u32) {
        self.count = self.count.wrapping_sub(1);
        self.sum = self.sum.wrapping_sub(checksum.into());
    }

    pub(super) fn add_row(&mut self, revision: Revision, checksum: u32) {
        self.add(with_key(revision, checksum));
    }

    pub(super) fn remove_row(&mut self, revision: Revision, checksum: u32) {
        self.remove(with_key(revision, checksum));
    }

    pub(super) fn encode(self) -> [u8; TALLY_BYTES] {
        (u128::from(self.count) << 64 | u128::from(self.sum)).to_be_bytes()
    }

    pub(super) fn decode(bytes: [u8; TALLY_BYTES]) -> Self {
        let both = u128::from_be_bytes(bytes);
        Self {
            count: (both >> 64) as u64,
            sum: both as u64,
        }
    }
}

/// Makes a row's share of a sum depend on the key under which it is found. A damaged key then shows
/// even in a row that a walk only passes.
fn with_key(revision: Revision, checksum: u32) -> u32 {
    crc32c_append(checksum, &revision_key(revision))
}

/// The tallies of the small tables, by their numbers. Empty tables have none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TableTallies(BTreeMap<u8, Tally>);

impl TableTallies {
    pub(super) fn of(&self, table: u8) -> Tally {
        self.0.get(&table).copied().unwrap_or_default()
    }

    /// Changes the tally of the table to which a stored key belongs.
    pub(super) fn change(&mut self, key: &[u8], change: impl FnOnce(&mut Tally)) {
        let table = key.first().copied().unwrap_or(0);
        let tally = self.0.entry(table).or_default();
        change(tally);
        if *tally == Tally::default() {
            self.0.remove(&table);
        }
    }
}

/// The record of the manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Manifest {
    /// LMDB's number of the commit that wrote this record.
    pub txn_id: u64,
    /// The checksum of the record of the durable state in that commit.
    pub durable_checksum: u32,
    /// The size of the rows that were appended to the last section.
    pub last_section_bytes: u64,
    /// The start of the section whose rows a release without a manifest has written, and whose
    /// checksums are not summed yet.
    pub uncounted: Option<Revision>,
    pub tables: TableTallies,
}

impl Manifest {
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = vec![0; 4];
        out.extend(self.txn_id.to_be_bytes());
        out.extend(self.durable_checksum.to_be_bytes());
        out.extend(self.last_section_bytes.to_be_bytes());
        out.push(self.uncounted.is_some().into());
        out.extend(revision_key(self.uncounted.unwrap_or_default()));
        for (table, tally) in &self.tables.0 {
            out.push(*table);
            out.extend(tally.encode());
        }
        let checksum = crc32c(&out[4..]);
        out[..4].copy_from_slice(&checksum.to_be_bytes());
        out
    }

    /// `None` if the record is damaged.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (checksum, rest) = bytes.split_first_chunk()?;
        if u32::from_be_bytes(*checksum) != crc32c(rest) {
            return None;
        }
        let (txn_id, rest) = rest.split_first_chunk()?;
        let (durable_checksum, rest) = rest.split_first_chunk()?;
        let (last_section_bytes, rest) = rest.split_first_chunk()?;
        let (has_uncounted, rest) = rest.split_first()?;
        let (uncounted, rest) = rest.split_first_chunk::<REVISION_BYTES>()?;
        let tables = rest.chunks(1 + TALLY_BYTES).map(|entry| {
            let (table, tally) = entry.split_first()?;
            Some((*table, Tally::decode(tally.try_into().ok()?)))
        });
        Some(Self {
            txn_id: u64::from_be_bytes(*txn_id),
            durable_checksum: u32::from_be_bytes(*durable_checksum),
            last_section_bytes: u64::from_be_bytes(*last_section_bytes),
            uncounted: (*has_uncounted != 0).then(|| revision_of(uncounted)),
            tables: TableTallies(tables.collect::<Option<_>>()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_manifest_decodes_to_what_was_encoded_unless_a_bit_is_flipped(
            numbers: (u64, u32, u64),
            uncounted: Option<(u32, u32)>,
            entries: Vec<(u8, u32)>,
            flipped: prop::sample::Index,
        ) {
            let mut manifest = Manifest {
                txn_id: numbers.0,
                durable_checksum: numbers.1,
                last_section_bytes: numbers.2,
                uncounted: uncounted.map(|(main, sub)| Revision::new(main.into(), sub)),
                tables: TableTallies::default(),
            };
            for (table, checksum) in entries {
                manifest.tables.change(&[table], |tally| tally.add(checksum));
            }
            let mut bytes = manifest.encode();
            prop_assert_eq!(Manifest::decode(&bytes), Some(manifest));

            let bit = flipped.index(8 * bytes.len());
            bytes[bit / 8] ^= 1 << (bit % 8);
            prop_assert_eq!(Manifest::decode(&bytes), None);
        }
    }
}
