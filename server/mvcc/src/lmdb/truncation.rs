//! Detects a truncated data file before LMDB maps it: reading a mapped page beyond the end of a
//! file raises SIGBUS.
//!
//! An intact file may end before its last page too, because LMDB does not write a page that the
//! same transaction has freed. So a file counts as truncated only if it lacks a page that is not on
//! LMDB's free list.
//!
//! ```text
//! meta page   header 16 | magic 4 | unused 20 | tree of the free list 48 | main tree 48 | last page 8 | transaction 8
//! ```
//! A file begins with two meta pages, of which the newer counts. The free list's tree begins with
//! the page size, 4 bytes.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::page_tree::{PageTree, number};
use crate::StorageError;

const MAGIC: u64 = 0xBEEF_C0DE;
const META_BYTES: usize = 152;
const FREE_LIST_OFFSET: usize = 40;
/// LMDB's largest page size.
const MAX_PAGE_BYTES: u64 = 64 << 10;

/// Refuses a data file that lacks pages in use. That includes an empty one, which LMDB would take
/// for a new store.
pub(crate) fn check(path: &Path) -> Result<(), StorageError> {
    let file = File::open(path)?;
    let size_bytes = file.metadata()?.len();
    let truncated = || StorageError::Truncated {
        file: path.to_owned(),
        size_bytes,
    };
    let read_meta = |offset| {
        let mut bytes = [0; META_BYTES];
        match file.read_exact_at(&mut bytes, offset) {
            Ok(()) => Meta::decode(bytes)
                .ok_or_else(|| StorageError::DamagedPage("invalid meta page".to_owned())),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(truncated()),
            Err(error) => Err(error.into()),
        }
    };
    let first = read_meta(0)?;
    let second = read_meta(first.page_bytes)?;
    let meta = std::cmp::max_by_key(second, first, |meta| meta.transaction);
    let mut missing = size_bytes / meta.page_bytes..=meta.last_page;
    if missing.is_empty() {
        return Ok(());
    }
    let free = PageTree::new(&file, meta.page_bytes, &meta.bytes[FREE_LIST_OFFSET..])
        .and_then(|tree| tree.free_pages_from(*missing.start()));
    match free {
        Some(free) if missing.all(|page| free.contains(&page)) => Ok(()),
        _ => Err(truncated()),
    }
}

struct Meta {
    bytes: [u8; META_BYTES],
    page_bytes: u64,
    last_page: u64,
    transaction: u64,
}

impl Meta {
    fn decode(bytes: [u8; META_BYTES]) -> Option<Meta> {
        number(&bytes, 16, 4).filter(|magic| *magic == MAGIC)?;
        let is_page_size = |size: &u64| size.is_power_of_two() && *size <= MAX_PAGE_BYTES;
        Some(Meta {
            page_bytes: number(&bytes, FREE_LIST_OFFSET, 4).filter(is_page_size)?,
            last_page: number(&bytes, 136, 8)?,
            transaction: number(&bytes, 144, 8)?,
            bytes,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::Options;
    use crate::lmdb::durable_state::DurableState;
    use crate::lmdb::env::{DATA_FILE, EnvNumber, Environment};

    #[test]
    fn a_file_whose_last_pages_were_never_written_is_intact() -> Result<(), StorageError> {
        let dir = tempfile::tempdir()?;
        let env = Arc::new(Environment::open(
            dir.path(),
            EnvNumber::FIRST,
            &Options::default(),
        )?);
        env.defer_syncs()?;
        let (mut reader, mut short_files) = (None, 0);
        for round in 1..=300 {
            // A reader keeps pages from being reused, so that the free list gets branch pages.
            if round == 20 {
                reader = Some(env.snapshot()?);
            }
            let mut txn = env.write_txn()?;
            // The list of this many pages needs overflow pages.
            let size_bytes = if round % 100 == 10 { round << 17 } else { 1 };
            txn.set(b"transient", Some(&vec![0; size_bytes]))?;
            txn.set(b"transient", None)?;
            txn.commit(&DurableState::empty())?;
            short_files += usize::from(env.file_bytes() < size_bytes as u64);
            check(&env.dir().join(DATA_FILE))?;
            if round == 205 {
                reader.take();
            }
        }
        assert!(short_files >= 2, "{short_files}");
        Ok(())
    }
}
