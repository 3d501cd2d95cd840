//! Damage to the data file that no checksum covers: lost pages and truncation.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use bytes::Bytes;
use keystead_mvcc::{
    FlushError, OpenError, Opened, Options, Query, Read, ReadError, StorageError, Store, Table,
};
use tempfile::TempDir;

use crate::harness::{Harness, named, store_dir};

const KEYS: usize = 40;

/// A closed store with several pages of rows and of table entries, compacted up to its last
/// revision.
struct Closed {
    dir: TempDir,
    file: PathBuf,
    intact: Vec<u8>,
    position: u64,
}

impl Closed {
    fn new() -> Closed {
        let mut harness = Harness::new(Options::default());
        let value = "v".repeat(rustix::param::page_size() / 8);
        for number in 0..KEYS {
            harness.set(
                Table(1),
                format!("lease{number:02}").as_bytes(),
                Some(value.as_bytes()),
            );
            harness.put(&format!("key{number:02}"), &value);
        }
        harness.compact_entry(harness.model.revision());
        harness.flush(0);
        harness.compact_physically();
        assert!(harness.flusher.checkpoint().expect("written").in_use);
        let file = store_dir(harness.dir.path()).join("env-00000001/data.mdb");
        Closed {
            intact: fs::read(&file).expect("readable"),
            file,
            position: harness.model.position,
            dir: harness.dir,
        }
    }

    fn open_with(&self, content: &[u8]) -> Result<Opened, OpenError> {
        fs::write(&self.file, content).expect("written");
        Store::open(&store_dir(self.dir.path()), &Options::default())
    }

    /// Opens the store with zeros in the pages that contain `text`.
    fn open_without(&self, text: &[u8]) -> Opened {
        let mut content = self.intact.clone();
        for page in content.chunks_mut(rustix::param::page_size()) {
            if page.windows(text.len()).any(|it| it == text) {
                page.fill(0);
            }
        }
        self.open_with(&content)
            .expect("the start does not read it")
    }
}

fn read(store: &Store, key: &[u8]) -> Result<usize, &'static str> {
    let query = Query {
        key,
        ..Query::default()
    };
    named(store.read(&query)).map(|page| page.rows.len())
}

#[test]
fn a_lost_page_counts_as_damage_for_reads_hashes_and_compaction() {
    let closed = Closed::new();
    let Opened {
        store,
        mut writer,
        mut flusher,
        ..
    } = closed.open_without(b"key00");
    assert_eq!(read(&store, b"key20"), Ok(1));
    assert_eq!(read(&store, b"key00"), Err("corrupt"));
    assert_eq!(named(store.hash_kv(0)), Err("corrupt"));
    assert_eq!(
        named(store.version_sizes(b"key00", b"key01", |_| (), || true)),
        Err("corrupt")
    );
    assert_eq!(store.counters().damaged_reads, 3);

    let mut txn = writer.begin();
    txn.put(b"key00", b"new", 0);
    let revision = txn.finish();
    writer.compact(revision).expect("compacted");
    writer.seal(closed.position + 1, Bytes::new());
    flusher.flush(closed.position + 1).expect("flushed");
    // Any other error would stop the member, again after each start.
    assert!(matches!(
        flusher.compact_step(),
        Err(FlushError::Corrupt(_))
    ));
}

#[test]
fn a_lost_page_of_a_table_counts_as_damage() {
    let closed = Closed::new();
    let store = closed.open_without(b"lease00").store;
    assert!(matches!(
        store.table(Table(1)),
        Err(ReadError::Storage(StorageError::DamagedPage(_)))
    ));
    assert_eq!(store.counters().damaged_reads, 1);
}

#[test]
fn a_damaged_key_that_sorts_before_its_table_is_not_skipped() {
    let closed = Closed::new();
    let mut content = closed.intact.clone();
    for (at, key) in closed.intact.windows(8).enumerate() {
        content[at] ^= u8::from(key == b"\x01lease00");
    }
    let opened = closed
        .open_with(&content)
        .expect("the start does not read it");
    assert!(matches!(
        opened.store.table(Table(1)),
        Err(ReadError::Storage(StorageError::DamagedTable { .. }))
    ));
}

#[test]
fn an_entry_that_its_page_omits_or_replaces_counts_as_damage() {
    // A page's list of entries begins at byte 16, and byte 12 has the end of that list.
    let damages: [fn(&mut [u8]); 2] = [|page| page[12] -= 2, |page| page.copy_within(16..18, 18)];
    let closed = Closed::new();
    let check = |content: &[u8]| closed.open_with(content)?.store.check_tables();
    check(&closed.intact).expect("intact");

    for damage in damages {
        let mut content = closed.intact.clone();
        let pages = content.chunks_mut(rustix::param::page_size());
        pages
            .filter(|page| page.windows(7).any(|it| it == b"lease01"))
            .for_each(damage);
        let error = check(&content).expect_err("damaged").to_string();
        assert!(error.contains("a table lacks entries"), "{error}");
    }
}

#[test]
fn a_truncated_file_is_refused_and_left_as_it_is() {
    let closed = Closed::new();
    for size_bytes in (0..closed.intact.len()).step_by(rustix::param::page_size() / 2) {
        let refusal = closed.open_with(&closed.intact[..size_bytes]).err();
        let refusal = refusal.expect("a refusal").to_string();
        assert!(
            refusal.contains("data.mdb is truncated"),
            "{size_bytes}: {refusal}"
        );
        assert_eq!(fs::read(&closed.file).expect("readable").len(), size_bytes);
    }
}

#[test]
fn a_scan_does_not_take_a_lost_page_for_its_end() {
    let closed = Closed::new();
    let hash = closed.open_without(b"key20").store.hash_kv(0);
    assert_eq!(named(hash), Err("corrupt"));
    let leases = closed.open_without(b"lease20").store.table(Table(1));
    assert!(matches!(
        leases,
        Err(ReadError::Storage(StorageError::DamagedTable { .. }))
    ));
}

/// LMDB reuses the overflow pages of a value that the same transaction has written.
#[test]
fn spare_pages_of_a_large_value_are_damage_only_if_its_tree_does_not_count_them() {
    /// The flags of an overflow page and its number of pages, which end its header.
    const FOUR_OVERFLOW_PAGES: [u8; 6] = [4, 0, 4, 0, 0, 0];
    let page_bytes = rustix::param::page_size();
    let mut harness = Harness::new(Options::default());
    for pages in [3, 1] {
        harness.set(Table(1), b"role", Some(&vec![7; pages * page_bytes]));
        harness.seal();
    }
    harness.set(Table(1), b"user", Some(&vec![7; page_bytes]));
    harness.seal();
    harness.flush(0);
    assert_eq!(named(harness.store.scrub()), Ok(()));

    let path = store_dir(harness.dir.path()).join("env-00000001/data.mdb");
    let content = fs::read(&path).expect("readable");
    let mut pages = content.chunks(page_bytes);
    let page = pages.position(|page| page[10..16] == FOUR_OVERFLOW_PAGES);
    let count_offset = page.expect("the value has spare pages") * page_bytes + 12;
    let file = fs::File::options().write(true).open(path).expect("opens");
    file.write_all_at(&[5], count_offset as u64)
        .expect("written");
    assert_eq!(named(harness.store.scrub()), Err("storage"));
}
