//! Background work on a large store comes in bounded steps, so that flushes run between them.

use keystead_mvcc::{Options, Read};

use crate::harness::{Harness, tiny};

const KEYS: u8 = 6;

/// So long that a frame of a checkpoint holds only two keys.
fn key(number: u8) -> String {
    format!("{number}{}", "k".repeat(33_000))
}

/// A store whose checkpoints take a step for each frame.
fn with_long_keys() -> Harness {
    let mut harness = Harness::new(Options {
        checkpoint_step_bytes: 1,
        ..tiny()
    });
    for number in (0..KEYS).chain([0, KEYS - 1]) {
        harness.put(&key(number), "value");
    }
    harness.delete(&key(3));
    harness.flush(0);
    harness
}

#[test]
fn writes_flushes_and_compaction_run_between_the_steps_of_a_checkpoint() {
    let mut harness = with_long_keys();
    harness.flusher.checkpoint().expect("written");
    harness.compact_entry(harness.model.revision());
    harness.put(&key(1), "before the checkpoint");
    harness.flush(0);
    let mut steps = 0;
    while steps == 0 || harness.flusher.is_checkpointing() {
        harness.flusher.checkpoint_step().expect("a step");
        harness.put(&key(steps % KEYS), "meanwhile");
        harness.delete(&key((steps + 4) % KEYS));
        harness.flush(0);
        harness.compact_physically();
        steps += 1;
    }
    assert!(steps > 3, "{steps} steps");
    let newer_rows = harness.store.current() - harness.store.compacted() - 1;
    let harness = harness.crash();
    let read = harness.store.counters().rows_read_at_start;
    assert_eq!(read, newer_rows as u64, "the new checkpoint is used");
    harness.check();
}

#[test]
fn a_crash_during_a_checkpoint_leaves_the_previous_one_in_use() {
    let mut harness = with_long_keys();
    harness.flusher.checkpoint().expect("written");
    harness.put("after", "the checkpoint");
    harness.flush(0);
    for _ in 0..2 {
        harness.flusher.checkpoint_step().expect("a step");
    }
    assert!(harness.flusher.is_checkpointing());
    let harness = harness.crash();
    assert_eq!(harness.store.counters().rows_read_at_start, 1);
    harness.check();
}

#[test]
fn a_whole_checkpoint_replaces_an_older_one_that_was_begun() {
    let mut harness = with_long_keys();
    harness.flusher.checkpoint_step().expect("a step");
    harness.put("after", "its begin");
    harness.flush(0);
    assert!(harness.flusher.checkpoint().expect("written").in_use);
    assert_eq!(harness.crash().store.counters().rows_read_at_start, 0);
}

#[test]
fn a_compaction_writes_its_checkpoint_in_steps_before_it_removes_rows() {
    let mut harness = with_long_keys();
    harness.compact_entry(harness.model.revision());
    harness.flush(0);
    let mut steps = 0;
    while harness.store.counters().checkpoints == 0 {
        assert_eq!(harness.store.counters().rows_removed, 0);
        assert!(!harness.flusher.compact_step().expect("a step").blocked);
        steps += u32::from(harness.flusher.is_checkpointing());
    }
    assert!(steps > 2, "{steps} steps");
    harness.compact_physically();
    harness.crash().check();
}

#[test]
fn a_step_of_compaction_reads_fewer_large_rows_than_small_ones() {
    let steps = |value_bytes: usize| {
        let mut harness = Harness::new(tiny());
        for number in 0..10 {
            harness.put(&number.to_string(), &"v".repeat(value_bytes));
        }
        harness.compact_entry(harness.model.revision());
        harness.flush(0);
        let mut steps = 1;
        while !harness.flusher.compact_step().expect("a step").done {
            steps += 1;
        }
        harness.check();
        steps
    };
    assert_eq!(steps(10), 1);
    // Each row is read once for the hash, and once for what it replaced.
    assert!(steps(30_000) >= 18);
}

#[test]
fn compactions_that_come_faster_than_checkpoints_still_remove_rows() {
    let mut harness = with_long_keys();
    let removes = (0..u8::MAX).any(|round| {
        harness.put(&key(round % KEYS), "newer");
        harness.compact_entry(harness.model.revision());
        harness.flush(0);
        harness.flusher.compact_step().expect("a step").deleted > 0
    });
    assert!(removes);
    harness.crash().check();
}

#[test]
fn a_step_of_compaction_reads_16_rows_for_each_that_it_may_remove() {
    let mut harness = Harness::new(tiny());
    (0..100).for_each(|number| harness.put(&number.to_string(), "value"));
    harness.compact_entry(harness.model.revision());
    harness.flush(0);

    // Three steps hash and three search. The last of the former is the first of the latter.
    let done = [(); 5].map(|()| harness.flusher.compact_step().expect("a step").done);
    assert_eq!(done, [false, false, false, false, true]);
}
