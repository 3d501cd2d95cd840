//! The sizes and counts on which quotas, backpressure and metrics rely.

use keystead_mvcc::Options;

use crate::harness::{Harness, TABLES, tiny};

#[test]
fn unflushed_bytes_count_rows_and_tables_until_their_flush() {
    let mut harness = Harness::new(tiny());
    harness.put("old", &"v".repeat(1 << 20));
    harness.flush(0);
    harness.set(TABLES[0], &[0; 500], Some(&[0; 2000]));
    harness.put("a", &"v".repeat(4000));
    harness.put("b", &"v".repeat(8000));

    let sizes = harness.store.sizes();
    assert!(
        (15_075..15_150).contains(&sizes.unflushed_bytes),
        "{sizes:?}"
    );
    assert!((1 << 20..sizes.total_bytes).contains(&sizes.in_use_bytes));
    assert_eq!(
        sizes.logical_bytes - sizes.in_use_bytes,
        sizes.unflushed_bytes
    );
    assert_eq!(
        sizes.total_bytes - sizes.in_use_bytes,
        harness.flusher.free_in_file()
    );

    let flushed = harness.flusher.flush(3).expect("flushed");
    assert_eq!((flushed.rows, flushed.bytes), (2, sizes.unflushed_bytes));
    assert_eq!(harness.store.sizes().unflushed_bytes, 0);
}

#[test]
fn a_transaction_takes_as_many_entries_as_fit() {
    for (flush_txn_bytes, commits) in [(2, 6), (3000, 3), (4000, 2), (9000, 1)] {
        let mut harness = Harness::new(Options {
            flush_txn_bytes,
            ..tiny()
        });
        (0..6).for_each(|_| harness.put("key", &"v".repeat(1000)));
        let flushed = harness.flusher.flush(6).expect("flushed");
        assert_eq!(flushed.commits.len(), commits, "{flush_txn_bytes}");
    }
}

#[test]
fn open_reads_are_counted() {
    let harness = Harness::new(tiny());
    let exports = [harness.store.export(), harness.store.export()];
    assert_eq!(harness.store.open_reads(), 2);
    drop(exports);
    assert_eq!(harness.store.open_reads(), 0);
}

#[test]
fn a_checkpoint_is_due_when_an_eighth_of_the_rows_is_newer() {
    let mut harness = Harness::new(tiny());
    (0..42).for_each(|_| harness.put("key", "value"));
    harness.flush(0);
    harness.flusher.checkpoint().expect("written");

    for newer in 1..=5 {
        harness.put("key", "value");
        harness.flush(0);
        assert_eq!(harness.flusher.checkpoint_is_due().ok(), Some(newer == 5));
    }
}

#[test]
fn the_reserve_stays_open_until_twice_its_size_is_free() {
    for (reserve_bytes, stays_open) in [(3 << 20, false), (4 << 20, true)] {
        let mut harness = Harness::new(Options {
            map_bytes: 8 << 20,
            reserve_bytes,
            ..tiny()
        });
        harness.flusher.open_reserve();
        harness.put("key", "value");
        harness.flush(0);
        assert_eq!(harness.flusher.reserve_is_open(), stays_open);
    }
}
