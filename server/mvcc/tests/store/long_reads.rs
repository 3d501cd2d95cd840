//! Exports delay no compaction and no defragmentation, and are ended when they cost too much space.

use std::fs;

use keystead_mvcc::{FlushError, Options};

use crate::harness::{Harness, exported, named, store_dir, tiny};

const MIB: u64 = 1 << 20;
const LARGE_DISK_BYTES: u64 = 1 << 40;

fn filled(options: Options) -> Harness {
    let mut harness = Harness::new(options);
    overwrite(&mut harness);
    harness
}

/// Replaces the store's only value, of 100 KB, and removes the old one.
fn overwrite(harness: &mut Harness) {
    harness.put("key", &"v".repeat(100_000));
    harness.compact_entry(harness.model.revision());
    harness.flush(0);
    harness.compact_physically();
}

#[test]
fn an_export_keeps_its_rows_through_a_compaction_and_a_defragmentation() {
    let mut harness = filled(tiny());
    let rows = harness.model.kept(harness.model.compacted);
    let mut export = harness.store.export().expect("exports");
    overwrite(&mut harness);
    harness.flusher.defragment().expect("defragmented");
    assert_eq!(harness.flusher.limit_long_reads(LARGE_DISK_BYTES), 0);
    assert_eq!(exported(&mut export), rows);
}

#[test]
fn a_stalled_export_is_ended_before_the_file_outgrows_its_allowance() {
    // The allowance is the option's in the first case, and half of the free disk in the second.
    for (long_read_bytes, disk_bytes) in [(MIB, LARGE_DISK_BYTES), (u64::MAX, 2 * MIB)] {
        let mut harness = filled(Options {
            long_read_bytes,
            ..tiny()
        });
        let mut stalled = harness.store.export().expect("exports");
        for _ in 0..40 {
            let mut brief = harness.store.export().expect("exports");
            overwrite(&mut harness);
            harness.flusher.limit_long_reads(disk_bytes);
            assert_eq!(exported(&mut brief).len(), 1);
        }
        assert_eq!(named(stalled.rows(1)), Err("compacted"));
        let sizes = harness.store.sizes();
        assert!(sizes.total_bytes < 2 * MIB, "{sizes:?}");
    }
}

#[test]
fn a_slow_export_is_ended_only_when_the_disk_needs_its_space() {
    for (disk_bytes, expected) in [(LARGE_DISK_BYTES, true), (2 * MIB, false)] {
        let mut harness = Harness::new(Options {
            long_read_bytes: MIB,
            ..tiny()
        });
        for key in 0..20 {
            harness.put(&key.to_string(), "v");
        }
        overwrite(&mut harness);
        let mut slow = harness.store.export().expect("exports");
        let survives = (0..20).all(|_| {
            overwrite(&mut harness);
            harness.flusher.limit_long_reads(disk_bytes);
            slow.rows(1).is_ok()
        });
        assert_eq!(survives, expected, "with {disk_bytes} free bytes");
    }
}

#[test]
fn a_stalled_export_gives_its_pages_to_a_flush_that_lacks_space() {
    let mut harness = filled(Options {
        map_bytes: 2 * MIB,
        reserve_bytes: 0,
        ..tiny()
    });
    let mut stalled = harness.store.export().expect("exports");
    (0..40).for_each(|_| overwrite(&mut harness));
    assert_eq!(named(stalled.rows(1)), Err("compacted"));
}

#[test]
fn an_export_of_a_replaced_file_is_ended_when_the_disk_needs_that_space() {
    let mut harness = filled(tiny());
    let mut export = harness.store.export().expect("exports");
    harness.flusher.defragment().expect("defragmented");
    let replaced = store_dir(harness.dir.path()).join("env-00000001/data.mdb");
    let bytes = fs::metadata(&replaced).expect("the export keeps it").len();
    assert_eq!(harness.flusher.limit_long_reads(2 * bytes), 0);
    assert_eq!(harness.flusher.limit_long_reads(bytes), 1);
    harness.flusher.remove_retired();
    assert!(!replaced.exists());
    assert_eq!(named(export.rows(1)), Err("compacted"));
}

#[test]
fn an_export_is_not_ended_while_the_file_does_not_grow() {
    let mut harness = filled(tiny());
    (0..5).for_each(|_| overwrite(&mut harness));
    harness.delete("key");
    harness.compact_entry(harness.model.revision());
    harness.flush(0);
    harness.compact_physically();

    // LMDB reuses a page two commits after it was freed.
    let commit = |harness: &mut Harness| {
        harness.put("small", "value");
        harness.flush(0);
    };
    (0..2).for_each(|_| commit(&mut harness));
    let _export = harness.store.export().expect("exports");
    commit(&mut harness);
    assert_eq!(harness.flusher.limit_long_reads(0), 0);
}

#[test]
fn a_flush_that_lacks_space_ends_only_exports_that_keep_some() {
    let mut harness = filled(Options {
        map_bytes: MIB,
        reserve_bytes: 0,
        ..tiny()
    });
    let mut of_replaced_file = harness.store.export().expect("exports");
    harness.flusher.defragment().expect("defragmented");
    let mut current = harness.store.export().expect("exports");

    harness.put("key", &"v".repeat(MIB as usize));
    assert!(matches!(
        harness.flusher.flush(u64::MAX),
        Err(FlushError::Full)
    ));
    assert_eq!(named(of_replaced_file.rows(1)), Err("compacted"));
    assert_eq!(exported(&mut current).len(), 1);
}

#[test]
fn an_export_of_a_replaced_file_is_ended_when_it_stalls() {
    let mut harness = filled(Options {
        long_read_bytes: MIB / 2,
        ..tiny()
    });
    let _export = harness.store.export().expect("exports");
    harness.flusher.defragment().expect("defragmented");

    let ended = [(); 3].map(|()| {
        overwrite(&mut harness);
        harness.flusher.limit_long_reads(LARGE_DISK_BYTES)
    });
    assert_eq!((ended[0], ended.iter().sum()), (0, 1));
}
