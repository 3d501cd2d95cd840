//! Which versions compaction removes and which it keeps, in memory and on disk.

use keystead_mvcc::{Options, Query, Read, ReadError};

use crate::harness::{Edit, Harness, exported, named, tiny};

/// `a` is written at revisions 2 and 3 and deleted at 4; `b` is written at 5.
fn with_a_deleted_key() -> Harness {
    let mut harness = Harness::new(tiny());
    harness.put("a", "1");
    harness.put("a", "2");
    harness.delete("a");
    harness.put("b", "1");
    harness
}

fn stored_revisions(harness: &Harness) -> Vec<i64> {
    let mut export = harness.store.export().expect("exports");
    exported(&mut export)
        .iter()
        .map(|row| row.revision.main)
        .collect()
}

#[test]
fn a_tombstone_is_removed_by_the_first_compaction_above_its_revision() {
    for (compacted, left) in [(3, vec![3, 4, 5]), (4, vec![4, 5]), (5, vec![5])] {
        let mut harness = with_a_deleted_key();
        harness.compact_entry(compacted);
        harness.flush(0);
        harness.compact_physically();
        assert_eq!(stored_revisions(&harness), left, "compacted at {compacted}");
        assert_eq!(harness.flusher.physically_compacted(), compacted);
        harness.check();
        harness.crash().check();
    }
}

#[test]
fn a_large_deletion_at_the_compaction_revision_is_removed_in_steps_that_survive_a_crash() {
    let mut harness = Harness::new(Options {
        checkpoint_min_rows: u64::MAX,
        ..tiny()
    });
    (0..10).for_each(|key| harness.put(&format!("k{key}"), "v"));
    harness.entry(&[Edit::Delete("k".into(), "l".into())]);
    harness.compact_entry(12);
    harness.flush(0);
    while stored_revisions(&harness).len() == 20 {
        harness.flusher.compact_step().expect("a step");
    }
    assert_eq!(stored_revisions(&harness).len(), 17);

    let mut harness = harness.crash();
    harness.compact_physically();
    assert_eq!(stored_revisions(&harness), [12; 10]);
    harness.put("z", "v");
    harness.compact_entry(13);
    harness.flush(0);
    harness.compact_physically();
    assert_eq!(stored_revisions(&harness), [13]);
    harness.check();
}

#[test]
fn a_tombstone_kept_by_one_compaction_is_removed_by_the_next() {
    let mut harness = with_a_deleted_key();
    for (compacted, left) in [(4, vec![4, 5]), (5, vec![5])] {
        harness.compact_entry(compacted);
        harness.flush(0);
        harness.compact_physically();
        assert_eq!(stored_revisions(&harness), left);
        harness = harness.crash();
        harness.check();
    }
}

#[test]
fn reads_fail_below_the_compaction_revision_and_work_at_it() {
    let mut harness = with_a_deleted_key();
    let at = |harness: &Harness, revision| {
        named(harness.store.read(&Query {
            key: b"a",
            revision,
            ..Query::default()
        }))
        .map(|page| page.count)
    };
    harness.compact_entry(3);
    assert_eq!(at(&harness, 2), Err("compacted"));
    assert_eq!(at(&harness, 3), Ok(1));
    assert_eq!(at(&harness, 4), Ok(0));
    assert_eq!(at(&harness, 6), Err("future"));
    assert!(matches!(
        harness.writer.compact(3),
        Err(ReadError::Compacted)
    ));
    assert!(matches!(harness.writer.compact(6), Err(ReadError::Future)));
}

#[test]
fn a_view_fails_once_compaction_has_passed_it() {
    let mut harness = with_a_deleted_key();
    let view = harness.store.view();
    harness.put("c", "1");
    let all = Query {
        end: b"\0",
        ..Query::default()
    };
    assert_eq!(view.read(&all).expect("readable").count, 1);
    assert_eq!(view.meta(b"c").expect("readable"), None);
    harness.compact_entry(6);
    assert_eq!(named(view.read(&all)), Err("compacted"));
}

#[test]
fn an_empty_store_can_be_compacted_once_at_revision_zero() {
    let mut harness = Harness::new(tiny());
    harness.compact_entry(0);
    assert_eq!(harness.store.compacted(), 0);
    harness.flush(0);
    harness.compact_physically();
    harness.compact(0);
    harness.crash().check();
}

#[test]
fn physical_compaction_continues_after_a_crash() {
    let mut harness = Harness::new(tiny());
    for round in 0..40 {
        harness.put(&format!("k{}", round % 7), "value");
    }
    harness.compact_entry(30);
    harness.flush(0);
    let mut steps = 0;
    while !harness.flusher.compact_step().expect("a step").done {
        steps += 1;
        harness = harness.crash();
        harness.check();
    }
    assert!(steps > 5, "{steps} steps");
    assert_eq!(
        stored_revisions(&harness).len(),
        harness.model.kept(30).len()
    );
}

#[test]
fn a_compaction_requested_between_two_steps_misses_no_tombstone() {
    let edit = |key: &str| Edit::Put(key.into(), b"value".to_vec(), 0);
    let mut harness = Harness::new(tiny());
    harness.entry(&[edit("a"), edit("b")]);
    harness.entry(&[
        Edit::Delete(b"a".to_vec(), b"c".to_vec()),
        edit("c"),
        edit("d"),
    ]);
    harness.compact_entry(3);
    harness.flush(0);
    harness.flusher.compact_step().expect("a step");
    harness.put("d", "value");
    harness.compact_entry(4);
    harness.flush(0);
    harness.compact_physically();
    assert_eq!(stored_revisions(&harness), [3, 4]);
}

#[test]
fn a_compaction_removes_nothing_before_it_is_durable() {
    let mut harness = with_a_deleted_key();
    harness.flush(0);
    harness.compact_entry(5);
    assert!(harness.flusher.compact_step().expect("a step").done);
    assert_eq!(stored_revisions(&harness).len(), 4);
}

#[test]
fn physical_compaction_waits_for_the_copy_of_a_defragmentation() {
    let mut harness = with_a_deleted_key();
    harness.compact_entry(5);
    harness.flush(0);
    let copied = harness.flusher.begin_defragment().copy().expect("copied");
    assert!(harness.flusher.compact_step().expect("a step").blocked);
    harness.flusher.finish_defragment(copied).expect("in place");
    harness.compact_physically();
    assert_eq!(stored_revisions(&harness), [5]);
}

#[test]
fn the_hashes_of_the_last_ten_compactions_are_kept_until_a_restart() {
    let mut harness = Harness::new(tiny());
    for round in 0..60 {
        harness.put(&format!("k{}", round % 7), "value");
        if round % 3 == 0 {
            harness.delete(&format!("k{}", round % 5));
        }
        if round % 5 == 4 {
            harness.compact_entry(harness.model.revision() - 2);
            harness.flush(0);
            harness.compact_physically();
            harness.check();
        }
    }
    let compacted = harness.store.compacted();
    let repeated = harness.store.hash_kv(compacted).expect("hashed");
    assert!(repeated.compact_revision < compacted, "{repeated:?}");
    let responded = |harness: &Harness| {
        let revisions = 1..compacted;
        revisions
            .filter(|&revision| harness.store.hash_kv(revision).is_ok())
            .count()
    };
    assert_eq!(responded(&harness), 9, "beside the one at {compacted}");
    harness = harness.crash();
    assert_eq!(responded(&harness), 0);
    let anew = harness.store.hash_kv(compacted).expect("hashed");
    assert_eq!(anew.compact_revision, compacted);
}

#[test]
fn a_compaction_begun_before_the_previous_one_finished_leaves_no_hash() {
    let mut harness = with_a_deleted_key();
    harness.compact(3);
    harness.compact(4);
    harness.seal();
    harness.compact_entry(5);
    harness.flush(0);
    harness.compact_physically();
    let compact_revision = |at| named(harness.store.hash_kv(at)).map(|hash| hash.compact_revision);
    assert_eq!(compact_revision(3), Ok(-1));
    assert_eq!(compact_revision(4), Err("compacted"));
    assert_eq!(compact_revision(5), Ok(5));
    harness.check();
}

#[test]
fn a_compaction_in_many_steps_frees_as_much_of_the_index_as_one_step() {
    let freed_bytes = |compact_step_rows, chunk_size_max| {
        let mut harness = Harness::new(Options {
            compact_step_rows,
            chunk_size_max,
            ..tiny()
        });
        for number in 0..30 {
            harness.put(&format!("k{}", number / 3), "value");
        }
        harness.compact_entry(harness.model.revision());
        harness.flush(0);

        let before = harness.store.index_bytes();
        harness.compact_physically();
        before - harness.store.index_bytes()
    };
    let at_once = freed_bytes(100, 100);
    assert!(at_once > 0);
    assert_eq!([freed_bytes(2, 100), freed_bytes(100, 2)], [at_once; 2]);
}
