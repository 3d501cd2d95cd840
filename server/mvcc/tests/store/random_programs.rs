//! Runs random programs on the store and on its model, and compares both.

use std::sync::Mutex;

use keystead_mvcc::{Counters, Options, Query, Read, Table};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestRunner;

use crate::harness::{Edit, Harness, TABLES, exported, named, tiny};
use crate::model::in_range;
use crate::scans::{check_scan, check_versions};

#[derive(Clone, Debug)]
enum Step {
    Entry(Vec<Record>),
    Flush {
        spared: usize,
    },
    Compact,
    Checkpoint,
    CheckpointPart,
    Defragment {
        puts_meanwhile: u8,
    },
    Crash,
    OpenCopy,
    Read {
        key: Vec<u8>,
        end: Vec<u8>,
        back: i64,
        limit: usize,
        count_only: bool,
    },
}

#[derive(Clone, Debug)]
enum Record {
    Txn(Vec<Edit>),
    Set(Table, Vec<u8>, Option<Vec<u8>>),
    Compact { back: i64 },
}

/// Every batch and step has a size of its own, mostly one that a few keys exceed.
fn options() -> impl Strategy<Value = Options> {
    let count = || select(&[1, 2, 2, 3, 4096]);
    let bytes = || select(&[2, 600, 1024, 1 << 20]);
    let sizes = (count(), count(), bytes(), bytes(), select(&[1, 40]));
    sizes.prop_map(|(chunk, compaction, recent, flush, checkpoint)| Options {
        chunk_size_max: chunk,
        compact_step_rows: compaction,
        recent_rows_bytes: recent,
        flush_txn_bytes: flush,
        checkpoint_step_bytes: checkpoint,
        ..tiny()
    })
}

fn key() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        8 => (0u8..8).prop_map(|letter| vec![b'a' + letter]),
        1 => Just(vec![0xff, 0]),
        1 => Just(vec![b'd'; 700]),
        1 => Just(b"b\0".to_vec()),
    ]
}

fn end() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![3 => Just(Vec::new()), 1 => Just(vec![0]), 4 => key()]
}

fn edit() -> impl Strategy<Value = Edit> {
    prop_oneof![
        4 => (key(), vec(any::<u8>(), 0..60), 0i64..3).prop_map(|(key, value, lease)| Edit::Put(key, value, lease)),
        1 => (key(), end()).prop_map(|(key, end)| Edit::Delete(key, end)),
    ]
}

/// Removes the puts of keys that the same transaction has deleted before. etcd refuses such
/// transactions. Its check misses a few, and for those etcd's own hash is wrong.
fn without_puts_after_deletes(edits: Vec<Edit>) -> Vec<Edit> {
    let mut deleted: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
    let mut is_allowed = |edit: &Edit| match edit {
        Edit::Put(key, ..) => !deleted.iter().any(|(from, end)| in_range(key, from, end)),
        Edit::Delete(from, end) => {
            deleted.push((from.clone(), end.clone()));
            true
        }
    };
    edits.into_iter().filter(|edit| is_allowed(edit)).collect()
}

fn record() -> impl Strategy<Value = Record> {
    let table = prop_oneof![Just(TABLES[0]), Just(TABLES[1])];
    prop_oneof![
        6 => vec(edit(), 0..4).prop_map(|edits| Record::Txn(without_puts_after_deletes(edits))),
        1 => (table, key().prop_filter("short", |key| key.len() < 500), any::<Option<Vec<u8>>>())
            .prop_map(|(table, key, value)| Record::Set(table, key, value)),
        1 => prop_oneof![0i64..4, -2i64..20].prop_map(|back| Record::Compact { back }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let read = (key(), end(), -2i64..30, 0usize..4, any::<bool>());
    prop_oneof![
        12 => vec(record(), 0..4).prop_map(Step::Entry),
        3 => (0usize..4).prop_map(|spared| Step::Flush { spared }),
        4 => Just(Step::Compact),
        1 => Just(Step::Checkpoint),
        2 => Just(Step::CheckpointPart),
        1 => (0u8..4).prop_map(|puts_meanwhile| Step::Defragment { puts_meanwhile }),
        1 => Just(Step::Crash),
        1 => Just(Step::OpenCopy),
        4 => read.prop_map(|(key, end, back, limit, count_only)| Step::Read { key, end, back, limit, count_only }),
    ]
}

/// Runs one step. Before a crash, adds the store's counters to `counted`.
fn run(mut harness: Harness, step: &Step, counted: &Mutex<Counters>) -> Harness {
    match step {
        Step::Entry(records) => {
            for record in records {
                match record {
                    Record::Txn(edits) => harness.txn(edits),
                    Record::Set(table, key, value) => harness.set(*table, key, value.as_deref()),
                    Record::Compact { back } => harness.compact(harness.model.revision() - back),
                }
            }
            harness.seal();
        }
        Step::Flush { spared } => harness.flush(*spared),
        Step::Compact => drop(harness.flusher.compact_step().expect("a step")),
        Step::Checkpoint => drop(harness.flusher.checkpoint().expect("a checkpoint")),
        Step::CheckpointPart => harness.flusher.checkpoint_step().expect("a step"),
        Step::Defragment { puts_meanwhile } => {
            let copied = harness.flusher.begin_defragment().copy().expect("copied");
            for _ in 0..*puts_meanwhile {
                harness.put("b", "meanwhile");
            }
            harness.flush(1);
            harness.flusher.finish_defragment(copied).expect("swapped");
        }
        Step::Crash => {
            count(&harness, counted);
            return harness.crash();
        }
        Step::OpenCopy => harness.open_copy(),
        Step::Read {
            key,
            end,
            back,
            limit,
            count_only,
        } => {
            let revision = harness.model.revision() - back;
            let query = Query {
                key,
                end,
                revision,
                limit: *limit,
                count_only: *count_only,
            };
            assert_eq!(
                named(harness.store.read(&query)),
                harness.model.read(&query)
            );
            check_scan(&harness, &query);
            check_versions(&harness, &query);
        }
    }
    harness
}

#[test]
fn the_store_agrees_with_the_model_after_any_program() {
    let counted = Mutex::new(Counters::default());
    let mut runner = TestRunner::new(config());
    let ran = runner.run(&(options(), vec(step(), 1..40)), |(options, steps)| {
        let mut harness = Harness::new(options);
        for step in &steps {
            harness = run(harness, step, &counted);
            prop_assert_eq!(named(harness.store.scrub()), Ok(()));
        }
        harness.check();
        harness.open_copy();
        harness.flush(0);
        harness.compact_physically();
        harness.check();
        let mut export = harness.store.export().expect("exports");
        prop_assert_eq!(
            exported(&mut export),
            harness.model.kept(harness.model.compacted)
        );
        drop(export);
        count(&harness, &counted);
        harness.crash().check();
        Ok(())
    });
    ran.expect("the store and the model agree");
    let counted = counted.into_inner().expect("no thread panicked");
    for (what, times) in [
        ("flushes", counted.flushes),
        ("steps of compaction", counted.compact_steps),
        ("rows removed", counted.rows_removed),
        ("checkpoints", counted.checkpoints),
        ("rows evicted from memory", counted.rows_evicted),
        ("defragmentations", counted.defragmentations),
    ] {
        assert!(
            times >= 20,
            "only {times} {what}: the programs test too little"
        );
    }
}

/// Adds the store's counters since it was opened.
fn count(harness: &Harness, counted: &Mutex<Counters>) {
    let did = harness.store.counters();
    let mut counted = counted.lock().expect("no thread panicked");
    counted.flushes += did.flushes;
    counted.compact_steps += did.compact_steps;
    counted.rows_removed += did.rows_removed;
    counted.checkpoints += did.checkpoints;
    counted.rows_evicted += did.rows_evicted;
    counted.defragmentations += did.defragmentations;
}

fn config() -> ProptestConfig {
    ProptestConfig {
        cases: 64,
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn the_stored_data_does_not_depend_on_when_entries_are_flushed(
        entries in vec(vec(edit(), 0..3), 1..20),
        flushes in vec(any::<bool>(), 20),
    ) {
        let mut dumps = Vec::new();
        for flush_always in [false, true] {
            let mut harness = Harness::new(Options { flush_txn_bytes: if flush_always { 1 } else { 4096 }, ..tiny() });
            for (edits, &flush) in entries.iter().zip(&flushes) {
                harness.entry(edits);
                if flush || flush_always {
                    harness.flush(0);
                }
            }
            harness.flush(0);
            let mut export = harness.store.export().expect("exports");
            dumps.push((export.cut().clone(), export.tables().to_vec(), exported(&mut export)));
        }
        prop_assert_eq!(&dumps[0], &dumps[1]);
    }
}
