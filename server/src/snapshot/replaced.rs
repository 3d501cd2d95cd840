//! Finds the version that each row of a file replaced. Keystead's rows record it, and etcd's do
//! not.
//!
//! ```text
//! first pass    the changes go to temporary files: all changes of a key to the same one
//! resolve       one file at a time, with its newest versions in a map
//! second pass   the results come in the order of the rows
//! ```
//! So the memory does not grow with the number of keys. The files have a hash of each key in its
//! place.

use std::collections::HashMap;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::path::Path;

use keystead_checksum::crc32c;
use keystead_mvcc::Revision;

use super::buckets::FileRow;

/// About how many bytes of the snapshot have their changes in one temporary file. The keys of a
/// file are in memory at once.
const BYTES_PER_PART: u64 = 16 << 20;
/// The most temporary files, below the usual limit of open files. They are enough for 8 GB, the
/// largest database that etcd recommends. With more data, the files grow instead.
const MAX_PARTS: u64 = 512;
/// A change in a temporary file: the hash of the key, the revision, and 1 for a tombstone.
const CHANGE_BYTES: usize = 16 + 12 + 1;

/// The changes of keys, in the order of their revisions.
pub struct Changes {
    parts: Vec<BufWriter<File>>,
    hasher: KeyHasher,
}

/// Hashes keys to 128 bits. The seeds are random, so no client can choose two keys with the same
/// hash, and the risk of a collision is negligible even among a billion keys.
struct KeyHasher([RandomState; 2]);

/// The versions that the rows replaced.
pub struct Replaced {
    parts: Vec<BufReader<File>>,
    live_keys: u64,
}

impl Changes {
    /// Prepares for a snapshot of `bytes`, with temporary files in `dir`.
    ///
    /// # Errors
    /// The files cannot be created.
    pub fn new(dir: &Path, bytes: u64) -> io::Result<Self> {
        let parts = (bytes / BYTES_PER_PART + 1).min(MAX_PARTS);
        let parts = (0..parts).map(|_| Ok(BufWriter::new(tempfile::tempfile_in(dir)?)));
        Ok(Self {
            parts: parts.collect::<io::Result<_>>()?,
            hasher: KeyHasher([RandomState::new(), RandomState::new()]),
        })
    }

    /// Adds the next row.
    ///
    /// # Errors
    /// An I/O error of a temporary file.
    pub fn add(&mut self, row: &FileRow) -> io::Result<()> {
        let part = part_of(row.key, self.parts.len());
        let mut change = [0; CHANGE_BYTES];
        change[..16].copy_from_slice(&self.hasher.hash(row.key).to_le_bytes());
        change[16..28].copy_from_slice(&encode(row.revision));
        change[28] = row.tombstone.into();
        self.parts[part].write_all(&change)
    }

    /// Finds the replaced versions of all rows.
    ///
    /// # Errors
    /// An I/O error of a temporary file.
    pub fn resolve(self, dir: &Path) -> io::Result<Replaced> {
        let (mut live_keys, mut newest) = (0, HashMap::new());
        let resolve = |changes: BufWriter<File>| {
            let mut responses = BufWriter::new(tempfile::tempfile_in(dir)?);
            live_keys += resolve_part(rewound(changes)?, &mut newest, &mut responses)?;
            rewound(responses)
        };
        let parts = self
            .parts
            .into_iter()
            .map(resolve)
            .collect::<io::Result<_>>()?;
        Ok(Replaced { parts, live_keys })
    }
}

/// Writes a response for each change: the replaced version, or revision 0. Returns the number of
/// keys that are left. All parts use the same map `newest`, so that it grows only once.
fn resolve_part(
    mut changes: BufReader<File>,
    newest: &mut HashMap<[u8; 16], Revision>,
    responses: &mut impl Write,
) -> io::Result<u64> {
    newest.clear();
    while !changes.fill_buf()?.is_empty() {
        let key = read_array(&mut changes)?;
        let revision = decode(read_array(&mut changes)?);
        let [tombstone] = read_array(&mut changes)?;
        let replaced = match tombstone {
            0 => newest.insert(key, revision),
            _ => newest.remove(&key),
        };
        responses.write_all(&encode(replaced.unwrap_or_default()))?;
    }
    Ok(newest.len() as u64)
}

impl Replaced {
    /// The version that the next row replaced or deleted. The rows must come as they were added.
    ///
    /// # Errors
    /// An I/O error of a temporary file.
    pub fn by(&mut self, row: &FileRow) -> io::Result<Option<Revision>> {
        let part = part_of(row.key, self.parts.len());
        let replaced = decode(read_array(&mut self.parts[part])?);
        Ok(Some(replaced).filter(|replaced| replaced.main > 0))
    }

    /// The number of keys that exist after the last row.
    pub fn live_keys(&self) -> u64 {
        self.live_keys
    }
}

impl KeyHasher {
    fn hash(&self, key: &[u8]) -> u128 {
        let [high, low] = self.0.each_ref().map(|state| state.hash_one(key));
        u128::from(high) << 64 | u128::from(low)
    }
}

fn part_of(key: &[u8], parts: usize) -> usize {
    crc32c(key) as usize % parts
}

fn rewound(written: BufWriter<File>) -> io::Result<BufReader<File>> {
    let mut file = written.into_inner()?;
    file.rewind()?;
    Ok(BufReader::new(file))
}

fn encode(revision: Revision) -> [u8; 12] {
    let mut bytes = [0; 12];
    bytes[..8].copy_from_slice(&revision.main.to_le_bytes());
    bytes[8..].copy_from_slice(&revision.sub.to_le_bytes());
    bytes
}

fn decode(bytes: [u8; 12]) -> Revision {
    let [a, b, c, d, e, f, g, h, sub @ ..] = bytes;
    Revision {
        main: i64::from_le_bytes([a, b, c, d, e, f, g, h]),
        sub: u32::from_le_bytes(sub),
    }
}

fn read_array<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_change_finds_the_version_before_it_in_any_number_of_files() {
        let changes = [
            ("a", 2, false, None),
            ("b", 3, false, None),
            ("a", 4, false, Some(2)),
            ("a", 5, true, Some(4)),
            ("a", 6, false, None),
            ("b", 7, false, Some(3)),
            ("c", 8, true, None),
        ];
        let row = |&(key, main, tombstone, _): &(&'static str, i64, bool, _)| FileRow {
            revision: Revision { main, sub: 1 },
            tombstone,
            key: key.as_bytes(),
            payload: b"",
        };
        let dir = tempfile::tempdir().expect("a directory");
        for bytes in [0, 3 * BYTES_PER_PART] {
            let mut added = Changes::new(dir.path(), bytes).expect("files");
            for change in &changes {
                added.add(&row(change)).expect("written");
            }
            let mut replaced = added.resolve(dir.path()).expect("resolved");
            assert_eq!(replaced.live_keys(), 2);
            for change in &changes {
                let found = replaced.by(&row(change)).expect("a response");
                let expected = change.3.map(|main| Revision { main, sub: 1 });
                assert_eq!(found, expected, "{change:?}");
            }
        }
    }
}
