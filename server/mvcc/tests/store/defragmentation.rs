//! What a defragmentation makes of the rows. `threads.rs` runs it beside reads and writes.

use std::cell::Cell;
use std::fs;

use bytes::Bytes;
use keystead_mvcc::{FlushError, Opened, Options, Read as _, Store};
use tempfile::TempDir;

const KEYS: usize = 6000;
const VALUE_BYTES: usize = 256;

/// A store whose rows all have one revision, so that a copy must split that revision.
fn filled() -> (TempDir, Opened) {
    let dir = tempfile::tempdir().expect("a directory");
    let mut opened = Store::open(dir.path(), &Options::default()).expect("opens");
    let mut txn = opened.writer.begin();
    for key in 0..KEYS {
        let value = format!("{key:-<VALUE_BYTES$}");
        txn.put(&key.to_be_bytes(), value.as_bytes(), 0);
    }
    txn.finish();
    flush(&mut opened);
    (dir, opened)
}

fn flush(opened: &mut Opened) {
    opened.position += 1;
    opened.writer.seal(opened.position, Bytes::new());
    opened.flusher.flush(opened.position).expect("flushed");
}

#[test]
fn pages_that_compaction_has_thinned_out_are_filled_again() {
    let (dir, mut opened) = filled();
    let full_bytes = opened.store.sizes().in_use_bytes;
    // A third of each page stays, which is too much for LMDB to merge pages.
    let mut txn = opened.writer.begin();
    for key in (0..KEYS).filter(|key| key % 3 != 0) {
        txn.delete_range(&key.to_be_bytes(), b"", &mut |_, _| {});
    }
    txn.finish();
    let mut txn = opened.writer.begin();
    txn.put(b"last", b"", 0);
    let revision = txn.finish();
    opened.writer.compact(revision).expect("compacted");
    flush(&mut opened);
    while !opened.flusher.compact_step().expect("a step").done {}
    assert!(opened.store.sizes().in_use_bytes > full_bytes * 3 / 4);
    let hash = opened.store.hash().expect("hashed");

    opened.flusher.defragment().expect("defragmented");
    let sizes = opened.store.sizes();
    assert!(
        sizes.in_use_bytes < full_bytes / 2,
        "{sizes:?} after {full_bytes}"
    );
    assert!(
        sizes.total_bytes < full_bytes * 3 / 4,
        "{sizes:?} after {full_bytes}"
    );
    drop(opened);
    let store = Store::open(dir.path(), &Options::default())
        .expect("opens")
        .store;
    assert_eq!(store.current(), revision);
    assert_eq!(store.hash().expect("hashed"), hash);
}

#[test]
fn a_damaged_row_ends_the_copy_and_leaves_the_store_in_place() {
    let (dir, mut opened) = filled();
    assert!(opened.flusher.checkpoint().expect("written").in_use);
    drop(opened);
    let data = dir.path().join("env-00000001/data.mdb");
    let mut bytes = fs::read(&data).expect("readable");
    let at = bytes.windows(8).position(|it| it == b"5000----");
    bytes[at.expect("the value is in the file")] ^= 1;
    fs::write(&data, bytes).expect("written");
    let options = Options::default();
    let mut opened = Store::open(dir.path(), &options).expect("old rows are not read at start");

    let refused = opened.flusher.defragment();
    assert!(
        matches!(refused, Err(FlushError::Corrupt(_))),
        "{refused:?}"
    );
    assert_eq!(opened.store.counters().damaged_reads, 1);
    assert!(data.exists() && !dir.path().join("env-00000002").exists());
    flush(&mut opened);
}

#[test]
fn a_copy_can_be_cancelled_between_its_chunks() {
    let (dir, mut opened) = filled();
    for (wanted_chunks, is_cancelled) in [(5, true), (20, false)] {
        let chunks = Cell::new(0);
        let copy = opened.flusher.begin_defragment();
        let copied = copy.copy_while(|| chunks.replace(chunks.get() + 1) < wanted_chunks);
        assert_eq!(matches!(copied, Err(FlushError::Cancelled)), is_cancelled);
        assert!(!dir.path().join("env-00000002").exists());
    }
}

#[test]
fn a_copy_of_a_store_that_was_replaced_is_refused() {
    let (_dir, mut opened) = filled();
    let begun = opened.flusher.begin_defragment();
    let copied = opened.flusher.begin_defragment().copy().expect("copied");
    opened.flusher.defragment().expect("defragmented");

    assert!(matches!(begun.copy(), Err(FlushError::Overtaken)));
    let finished = opened.flusher.finish_defragment(copied);
    assert!(matches!(finished, Err(FlushError::Overtaken)));
}
