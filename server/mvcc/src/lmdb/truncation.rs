//! Detects a truncated data file before LMDB maps it: reading a mapped page beyond the end of a
//! file raises SIGBUS.
//!
//! An intact file may end before its last page too, because LMDB does not write a page that the
//! same transaction has freed. So a file counts as truncated only if it lacks a page that is not on
//! LMDB's free list.

use std::collections::HashSet;
use std::fs::File;
use std::io;
use std::path::Path;

use super::page::{Pages, Tree, free_pages, malformed};
use super::roots::{MetaPage, Roots};
use crate::StorageError;

/// Two meta pages of the smallest size that any system uses.
const MIN_FILE_BYTES: u64 = 8 << 10;

/// Refuses a data file that lacks pages in use, or whose roots are damaged. That includes a missing
/// or empty one, which LMDB would take for a new store.
pub(crate) fn check(path: &Path) -> Result<(), StorageError> {
    let file = File::open(path).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => StorageError::Missing(path.to_owned()),
        _ => error.into(),
    })?;
    let size_bytes = file.metadata()?.len();
    let truncated = || StorageError::Truncated {
        file: path.to_owned(),
        size_bytes,
    };
    if size_bytes < MIN_FILE_BYTES {
        return Err(truncated());
    }

    let meta = MetaPage::newest(&file)?;
    let mut missing = size_bytes / meta.page_bytes..=meta.last_page;
    if !missing.is_empty() {
        match free_pages_from(meta.pages(&file), meta.free_list, *missing.start()) {
            Ok(free) if missing.all(|page| free.contains(&page)) => {}
            Err(StorageError::Io(error)) => return Err(error.into()),
            _ => return Err(truncated()),
        }
    }
    Roots::read(meta.pages(&file), meta).map(drop)
}

/// The pages from `first` on that the free list has.
fn free_pages_from(pages: Pages<'_>, tree: Tree, first: u64) -> Result<HashSet<u64>, StorageError> {
    let mut level = HashSet::from([tree.root]);
    for height in (2..=tree.depth).rev() {
        for branch in std::mem::take(&mut level) {
            level.extend(pages.read(branch, height)?.nodes().map(|node| node.child()));
        }
    }
    let mut free = HashSet::new();
    for leaf in level {
        for node in pages.read(leaf, 1)?.nodes() {
            let list = pages.value(&node)?;
            let listed = free_pages(&list).ok_or_else(|| malformed(leaf))?;
            free.extend(listed.filter(|page| *page >= first));
        }
    }
    Ok(free)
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
