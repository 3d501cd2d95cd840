//! What a compaction would free, and what it has failed to free.

use keystead_mvcc::{Options, Read as _, Revision};

use crate::harness::Harness;

/// The revision whose compaction frees `enough_bytes` or else the most, and the bytes that it frees.
fn measure(harness: &Harness, enough_bytes: u64) -> (i64, u64) {
    let store = &harness.store;
    let (mut next, mut revision, mut bytes) = (Revision::new(store.compacted().max(0), 0), 0, 0);
    while bytes < enough_bytes
        && let Some(found) = store
            .superseded(next, enough_bytes - bytes)
            .expect("readable")
    {
        (next, revision, bytes) = (
            found.next,
            revision.max(found.revision),
            bytes + found.bytes,
        );
    }
    (revision, bytes)
}

/// Writes one revision for each key, without the model, which is slow for so many.
fn put_all(harness: &mut Harness, keys: impl Iterator<Item = String>, value_bytes: usize) {
    for key in keys {
        let mut txn = harness.writer.begin();
        txn.put(key.as_bytes(), &vec![b'v'; value_bytes], 0);
    }
    harness.writer.seal(1, "".into());
}

fn compact(harness: &mut Harness, revision: i64) {
    harness.writer.compact(revision).expect("it has a history");
    harness.writer.seal(2, "".into());
    harness.flusher.flush(2).expect("flushed");
    while !harness.flusher.compact_step().expect("a step").done {}
}

fn without_recent_rows() -> Harness {
    Harness::new(Options {
        recent_rows_bytes: 0,
        ..Options::default()
    })
}

#[test]
fn a_compaction_frees_about_what_was_measured() {
    for (value_bytes, versions) in [(100, 4000), (2100, 200), (70_000, 20)] {
        let mut harness = without_recent_rows();
        put_all(
            &mut harness,
            (0..versions).map(|_| "hot".into()),
            value_bytes,
        );
        let unflushed = measure(&harness, u64::MAX);
        harness.flusher.flush(1).expect("flushed");
        assert_eq!(measure(&harness, u64::MAX), unflushed);

        let (revision, bytes) = measure(&harness, unflushed.1 / 2);
        assert!(revision.abs_diff(2 + versions / 2) <= 2, "{revision}");
        let before_bytes = harness.store.sizes().in_use_bytes;
        compact(&mut harness, revision);
        let freed_bytes = before_bytes - harness.store.sizes().in_use_bytes;
        assert!(
            freed_bytes.abs_diff(bytes) < bytes / 8,
            "{freed_bytes} {bytes}"
        );
        assert_eq!(measure(&harness, u64::MAX).1, unflushed.1 - bytes);
        assert!(harness.store.stranded_bytes() < bytes / 8);
    }
}

#[test]
fn history_between_live_rows_is_stranded_until_a_defragmentation() {
    let mut harness = without_recent_rows();
    let keys = (0..500).flat_map(|number| [format!("live{number}"), "hot".into()]);
    put_all(&mut harness, keys, 300);
    let (revision, bytes) = measure(&harness, u64::MAX);
    compact(&mut harness, revision);
    assert!(harness.store.stranded_bytes() > bytes / 4 * 3);
    harness.flusher.defragment().expect("a copy");
    assert_eq!(harness.store.stranded_bytes(), 0);
}
