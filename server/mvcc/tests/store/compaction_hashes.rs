//! The hash of a compaction reuses what the previous one has read. It must still be that of the
//! model.

use keystead_harness::{is_long, seed};
use keystead_mvcc::{Options, Read};

use crate::harness::{Edit, Harness, exported, tiny};

const KEYS: usize = 160;

fn key(number: usize) -> Vec<u8> {
    format!("k{number:03}").into()
}

fn put(number: usize, value_bytes: usize) -> Edit {
    Edit::Put(key(number), vec![b'v'; value_bytes], 0)
}

/// A compacted store with ten blocks, which end in the middle of transactions.
fn compacted(value_bytes: usize) -> Harness {
    let mut harness = Harness::new(Options {
        flush_txn_bytes: 1 << 20,
        checkpoint_min_rows: u64::MAX,
        ..tiny()
    });
    let puts: Vec<_> = (0..KEYS).map(|number| put(number, value_bytes)).collect();
    for edits in puts.chunks(23) {
        harness.entry(edits);
    }
    compact(&mut harness, 0);
    harness
}

/// Compacts at `back` revisions before the newest and checks the hash. Returns how many rows were
/// read for it.
fn compact(harness: &mut Harness, back: i64) -> u64 {
    let (before, read) = (harness.store.compacted(), harness.store.counters());
    let revision = (harness.model.revision() - back).max(before + 1);
    harness.compact_entry(revision);
    harness.flush(0);
    harness.compact_physically();
    let expected = harness.model.compaction_hash(before, revision);
    assert_eq!(harness.store.hash_kv(revision).expect("kept"), expected);
    harness.store.counters().rows_hashed - read.rows_hashed
}

/// Runs two compactions at once, so that the second leaves no hash. `edits` are written between
/// their revisions.
fn compact_twice(harness: &mut Harness, edits: &[Edit]) {
    harness.put("first", "compaction");
    harness.compact_entry(harness.model.revision());
    harness.entry(edits);
    harness.put("second", "compaction");
    harness.compact_entry(harness.model.revision());
    harness.flush(0);
    harness.compact_physically();
}

#[test]
fn a_hash_reads_only_the_new_rows_and_the_blocks_that_lose_a_row() {
    let mut harness = compacted(10);
    harness.entry(&[put(20, 1), put(100, 1)]);
    assert_eq!(compact(&mut harness, 0), 2 + 2 * 16);
    harness.entry(&[put(KEYS, 1)]);
    assert_eq!(compact(&mut harness, 0), 1);
    harness.flusher.defragment().expect("defragmented");
    harness.entry(&[put(21, 1)]);
    assert_eq!(compact(&mut harness, 0), 1 + 15);
}

#[test]
fn a_block_has_fewer_large_rows() {
    let mut harness = compacted(10_000);
    harness.entry(&[put(20, 1)]);
    assert_eq!(compact(&mut harness, 0), 1 + 3);
}

#[test]
fn only_the_first_hash_after_a_start_reads_all_rows() {
    let mut harness = compacted(10).crash();
    for (number, read) in [(KEYS, KEYS + 1), (KEYS + 1, 1)] {
        harness.entry(&[put(number, 1)]);
        assert_eq!(compact(&mut harness, 0), read as u64);
    }
}

#[test]
fn a_hash_leaves_out_the_rows_that_a_compaction_without_a_hash_removed() {
    let mut harness = compacted(10);
    // The second is the last row of its block.
    compact_twice(&mut harness, &[put(20, 1), put(111, 1)]);
    harness.entry(&[put(KEYS, 1)]);
    let read = compact(&mut harness, 0);
    assert!(read < 3 * 16, "{read} rows");
}

#[test]
fn a_store_whose_keys_were_all_deleted_has_the_hashes_of_the_model() {
    let mut harness = compacted(10);
    harness.entry(&[Edit::Delete(key(0), vec![0])]);
    compact(&mut harness, 0);
    harness.entry(&[put(0, 1)]);
    assert_eq!(compact(&mut harness, 0), KEYS as u64 + 1);
}

#[test]
fn a_hash_reuses_nothing_of_a_store_that_was_replaced() {
    let (mut harness, source) = (compacted(10), compacted(11));
    let mut export = source.store.export().expect("exports");
    let mut import = harness.flusher.begin_import().expect("begins");
    import.rows(exported(&mut export)).expect("written");
    let imported = import.finish(export.cut(), export.tables());
    let installed = harness.flusher.install(imported.expect("finished"));
    installed.expect("installed");
    harness.writer.reload();
    harness.model = source.model.clone();
    harness.sealed = vec![source.model.clone()];
    harness.entry(&[put(20, 1)]);
    compact(&mut harness, 0);
}

#[test]
fn hashes_equal_the_models_through_many_compactions_of_a_few_changes() {
    for seed in (seed()..).take(if is_long() { 3 } else { 1 }) {
        println!("seed {seed}");
        let mut random = fastrand::Rng::with_seed(seed);
        let mut harness = compacted(10);
        for _ in 0..40 {
            for _ in 0..random.u8(0..6) {
                harness.entry(&[random_edit(&mut random)]);
            }
            if random.u8(0..5) == 0 {
                compact_twice(&mut harness, &[random_edit(&mut random)]);
            }
            harness.entry(&[put(random.usize(0..KEYS), 1)]);
            compact(&mut harness, random.i64(0..3));
        }
    }
}

fn random_edit(random: &mut fastrand::Rng) -> Edit {
    let number = random.usize(0..KEYS);
    match random.u8(0..10) {
        0 => Edit::Delete(key(number), key(number + random.usize(1..20))),
        1 | 2 => Edit::Delete(key(number), Vec::new()),
        3 => put(number, random.usize(0..40_000)),
        _ => put(number, random.usize(0..50)),
    }
}

#[test]
fn keys_that_the_last_revision_recreated_do_not_count_as_live_in_its_hash() {
    for others in [vec![], vec![put(2, 1)]] {
        let mut harness = Harness::new(tiny());
        harness.entry(&[put(0, 1), put(1, 1)]);
        harness.compact_entry(2);
        let recreation = vec![Edit::Delete(key(0), vec![0]), put(0, 2), put(1, 2)];
        harness.entry(&[recreation, others].concat());
        assert_eq!(
            harness.store.hash_kv(3).ok(),
            Some(harness.model.hash_kv(3))
        );
    }
}
