//! The stored entries of the small tables. LMDB's pages have no checksum, so each entry has one.

use heed::RoTxn;
use keystead_checksum::{crc32c, crc32c_append};

use super::env::Environment;
use super::manifest::TableTallies;
use crate::StorageError;

/// Encodes the stored value into `out`, which is cleared first. Returns its checksum.
pub(super) fn encode(key: &[u8], value: &[u8], out: &mut Vec<u8>) -> u32 {
    let checksum = checksum(key, value);
    out.clear();
    out.extend_from_slice(&checksum.to_be_bytes());
    out.extend_from_slice(value);
    checksum
}

/// The checksum in a stored value, which is not verified.
pub(super) fn stored_checksum(stored: &[u8]) -> u32 {
    stored.first_chunk().map_or(0, |it| u32::from_be_bytes(*it))
}

/// Verifies a committed entry, and returns its checksum and its value.
pub(super) fn decode<'v>(
    env: &Environment,
    key: &[u8],
    stored: &'v [u8],
) -> Result<(u32, &'v [u8]), StorageError> {
    let verified = env.in_file(key).and(env.in_file(stored))?.get(4..);
    let verified = verified.filter(|value| stored_checksum(stored) == checksum(key, value));
    let value = verified.ok_or_else(|| {
        env.count_damage(StorageError::DamagedTable {
            dir: env.dir().to_owned(),
            table: key.first().copied().unwrap_or(0),
        })
    })?;
    Ok((stored_checksum(stored), value))
}

/// Calls `each` with the key and the value of every committed entry, and returns their tallies.
pub(super) fn walk(
    env: &Environment,
    txn: &RoTxn,
    mut each: impl FnMut(&[u8], &[u8]) -> Result<(), StorageError>,
) -> Result<TableTallies, StorageError> {
    let (mut tallies, mut in_order, mut previous) = (TableTallies::default(), 0, None);
    for found in env.tables.iter(txn).map_err(|error| env.error(error))? {
        let (key, stored) = found.map_err(|error| env.error(error))?;
        let (checksum, value) = decode(env, key, stored)?;
        env.watch_caller(|| each(key, value))?;
        tallies.change(key, |tally| tally.add(checksum));
        in_order += u64::from(previous.replace(key) < Some(key));
    }

    // LMDB's own count does not depend on the manifest, so it proves damage by itself.
    match in_order == env.tables.len(txn)? {
        true => Ok(tallies),
        false => Err(env.damaged_page("a table lacks entries")),
    }
}

fn checksum(key: &[u8], value: &[u8]) -> u32 {
    crc32c_append(crc32c(key), value)
}
