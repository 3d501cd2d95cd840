//! Which reads a thread may run if it must not wait for the disk.

use keystead_mvcc::{Options, Read, Revision, without_waiting};

use crate::harness::{Harness, tiny};

/// The keys `a` to `c` are only in the file; `d` and `e` are in memory.
fn restarted() -> Harness {
    let mut harness = Harness::new(Options {
        chunk_size_max: 4,
        ..tiny()
    });
    for key in ["a", "b", "c"] {
        harness.put(key, "value");
    }
    harness.flush(0);

    let mut harness = harness.crash();
    harness.put("d", "value");
    harness.put("e", "value");
    harness
}

#[test]
fn rows_in_the_file_are_counted_within_one_chunk() {
    let harness = restarted();
    for (key, end, limit, expected) in [
        ("c", "", 0, 1),
        ("d", "", 0, 0),
        ("x", "", 0, 0),
        ("b", "e", 0, 2),
        ("a", "z", 2, 2),
        ("a", "z", 4, 3),
        ("a", "z", 0, u64::MAX),
    ] {
        let found = harness
            .store
            .stored_rows(key.as_bytes(), end.as_bytes(), limit);
        assert_eq!(found, expected, "{key}..{end}, limit {limit}");
    }
}

#[test]
fn after_a_start_only_rows_in_memory_are_read_without_waiting() {
    let Harness { store, .. } = &restarted();
    assert!(store.is_cold());

    for (main, in_memory) in [(4, false), (5, true)] {
        let (revision, scan) = (Revision::new(main, 0), store.scan(b"a", b"z", 6));
        let reads = [
            without_waiting(|| store.row(revision).is_ok()),
            without_waiting(|| store.events(main, main, 0).is_ok()),
            without_waiting(|| scan.size_bytes(&[revision]).is_ok()),
        ];
        assert_eq!(reads, [in_memory.then_some(true); 3]);
    }
}

#[test]
fn a_long_scan_needs_a_thread_that_may_wait() {
    let mut harness = Harness::new(tiny());
    for key in 0..5000_u16 {
        harness.writer.begin().put(&key.to_be_bytes(), b"", 0);
    }
    harness.writer.seal(1, "".into());

    for (keys, is_quick) in [(4000_u16, true), (5000, false)] {
        let scan = || {
            harness
                .store
                .metas_in(b"", &keys.to_be_bytes(), &mut |_, _| true)
        };
        assert_eq!(without_waiting(scan).is_some(), is_quick);
    }
}

#[test]
fn reads_of_cached_rows_make_a_store_warm() {
    let Harness { store, .. } = &restarted();

    // A thousand reads suffice, but any page fault of this thread adds a second.
    let warms = (0..5_000_000).any(|_| {
        store.row(Revision::new(2, 0)).expect("readable");
        !store.is_cold()
    });
    assert!(warms);
}
