//! The batches in which watchers read changes, from memory, from the file and across their border.

use keystead_mvcc::{Options, Revision, Stamp};

use crate::harness::{Edit, Harness, tiny};

/// Two rows of equal size in each of the revisions 2 to 5. The last `in_memory` are not flushed.
fn filled(in_memory: usize) -> Harness {
    let mut harness = Harness::new(Options {
        recent_rows_bytes: 0,
        chunk_size_max: 3,
        ..tiny()
    });
    for _ in 2..=5 {
        harness.entry(&["a", "b"].map(|key| Edit::Put(key.into(), "value".into(), 0)));
    }
    harness.flush(in_memory);
    harness
}

#[test]
fn a_batch_has_whole_revisions_within_its_limits() {
    for in_memory in 0..=4 {
        let harness = filled(in_memory);
        let rows = &harness.model.rows;
        let payload_bytes = 2 * rows[0].payload.len();
        let memory_bytes = payload_bytes + 2 * 112;

        for (upto, max, memory, revisions) in [
            (1, 9999, 9999, Some(0)),
            (3, 9999, 9999, Some(2)),
            (9, 9999, 9999, Some(4)),
            (9, 0, 9999, Some(1)),
            (9, 2 * payload_bytes, 9999, Some(2)),
            (9, 2 * payload_bytes + 1, 9999, Some(3)),
            (9, 9999, 3 * memory_bytes, Some(3)),
            (9, 9999, 3 * memory_bytes - 1, Some(2)),
            (9, 9999, memory_bytes - 1, None),
        ] {
            let found = harness.store.events_within(2, upto, max, memory);
            let expected = revisions.map(|count| rows[..2 * count].to_vec());
            assert_eq!(found.expect("readable"), expected, "{upto} {max} {memory}");
        }
    }
}

#[test]
fn a_row_is_readable_with_its_stamp_once_it_is_published() {
    let mut harness = filled(0);
    let stamp = Stamp::new(b"author");
    harness.writer.set_stamp(stamp.clone());
    assert_eq!(harness.writer.stamp(), &stamp);
    harness.writer.begin().put(b"a", b"", 0);

    let read = || harness.store.row(Revision::new(6, 0)).expect("readable");
    assert_eq!(read(), None);
    harness.writer.seal(5, "".into());
    assert_eq!(read().map(|row| row.stamp), Some(stamp));
}

#[test]
fn an_export_ends_a_batch_with_the_row_that_reaches_its_size() {
    let harness = filled(0);
    let row_bytes = harness.model.rows[0].payload.len();
    let mut export = harness.store.export().expect("exports");
    let sizes = [0, 2 * row_bytes, 2 * row_bytes + 1];
    let batches = sizes.map(|bytes| export.rows(bytes).expect("readable").len());
    assert_eq!(batches, [1, 2, 3]);
}
