//! What remains after a crash, a copy or damage to a file.

use std::fs;
use std::path::Path;

use bytes::Bytes;
use keystead_mvcc::{OpenError, Opened, Options, Query, Read, Revision, Store, Table};

use crate::harness::{Edit, Harness, check, exported, named, store_dir, tiny};

fn filled(options: Options) -> Harness {
    let mut harness = Harness::new(options);
    for round in 0..30 {
        harness.put(
            &format!("key{}", round % 11),
            &format!("value of round {round}"),
        );
    }
    harness.set(Table(1), b"lease", Some(b"60"));
    harness.delete("key3");
    harness.flush(0);
    harness
}

fn reopened(dir: &Path) -> Result<Store, OpenError> {
    Store::open(dir, &tiny()).map(|opened| opened.store)
}

#[test]
fn a_crash_loses_only_entries_that_were_not_flushed() {
    let mut harness = filled(tiny());
    harness.put("late", "value");
    harness.put("later", "value");
    harness.flush(1);
    harness.compact_entry(9);
    let harness = harness.crash();
    harness.check();
    assert_eq!(harness.store.meta(b"later").expect("readable"), None);
    assert!(harness.store.meta(b"late").expect("readable").is_some());
}

#[test]
fn a_flush_stops_at_its_bound_and_never_splits_an_entry() {
    let mut harness = Harness::new(tiny());
    let edits: Vec<Edit> = (0..20)
        .map(|n| Edit::Put(vec![b'a' + n], vec![b'v'; 100], 0))
        .collect();
    harness.entry(&edits);
    harness.put("b", "value");
    harness.put("c", "value");
    let flushed = harness.flusher.flush(2).expect("flushed");
    assert_eq!((flushed.position, flushed.rows), (2, 21));
    assert_eq!(harness.store.durable(), 3);
    assert_eq!(
        harness.store.counters().flushes,
        2,
        "an entry larger than a transaction gets its own"
    );
    assert_eq!(flushed.commits.len(), 2, "each commit is timed by itself");
    assert_eq!(harness.flusher.flush(2).expect("flushed").rows, 0);
}

#[test]
fn rows_evicted_from_memory_are_read_from_disk() {
    let harness = filled(tiny());
    assert!(harness.store.counters().rows_evicted > 10);
    harness.check();
    assert_eq!(harness.store.sizes().unflushed_bytes, 0);
    assert!(harness.store.sizes().in_use_bytes > 0);
}

#[test]
fn a_start_from_a_checkpoint_equals_a_start_from_the_history() {
    let mut harness = filled(tiny());
    assert!(harness.flusher.checkpoint().expect("written").in_use);
    harness.put("after", "the checkpoint");
    harness.delete("key5");
    harness.flush(0);
    let harness = harness.crash();
    harness.check();
    fs::remove_file(store_dir(harness.dir.path()).join("index")).expect("there is a checkpoint");
    harness.crash().check();
}

#[test]
fn a_checkpoint_is_used_only_when_all_its_rows_are_durable() {
    let mut harness = filled(tiny());
    harness.put("key1", "not durable");
    assert!(!harness.flusher.checkpoint().expect("written").in_use);
    assert!(!store_dir(harness.dir.path()).join("index").exists());
    harness.flush(0);
    assert!(store_dir(harness.dir.path()).join("index").exists());
    harness.crash().check();
}

#[test]
fn a_start_reads_few_rows_whenever_the_store_was_stopped() {
    let mut harness = Harness::new(tiny());
    for rows in 1..=80 {
        harness.put(&format!("key{rows}"), "value");
        harness.flush(0);
        if harness.flusher.checkpoint_is_due().expect("counted") {
            assert!(harness.flusher.checkpoint().expect("written").in_use);
        }
        harness = harness.crash();
        let read = harness.store.counters().rows_read_at_start;
        let bound = harness.options.checkpoint_min_rows.max(rows / 8);
        assert!(read < bound, "{read} of {rows} rows were read");
    }
    harness.check();
}

#[test]
fn a_checkpoint_is_due_after_a_start_without_one_and_written_once() {
    let harness = filled(tiny());
    let mut harness = harness.crash();
    assert!(harness.flusher.checkpoint_is_due().expect("counted"));
    for _ in 0..2 {
        assert!(harness.flusher.checkpoint().expect("written").in_use);
        assert!(!harness.flusher.checkpoint_is_due().expect("counted"));
        assert_eq!(harness.store.counters().checkpoints, 1);
    }
    let harness = harness.crash();
    assert_eq!(harness.store.counters().rows_read_at_start, 0);
    harness.check();
}

#[test]
fn a_damaged_checkpoint_is_ignored() {
    let mut harness = filled(tiny());
    harness.flusher.checkpoint().expect("written");
    let path = store_dir(harness.dir.path()).join("index");
    let sound = fs::read(&path).expect("readable");
    for at in (0..sound.len()).step_by(7) {
        let mut damaged = sound.clone();
        damaged[at] ^= 0x10;
        fs::write(&path, &damaged).expect("written");
        harness = harness.crash();
        harness.check();
    }
    fs::write(&path, &sound[..sound.len() / 2]).expect("written");
    harness.crash().check();
}

/// Flips a bit in each occurrence of `value` in a file. Returns the original content.
fn flip_bit_of(data: &Path, value: &[u8]) -> Vec<u8> {
    let sound = fs::read(data).expect("readable");
    let places: Vec<usize> = (0..sound.len() - value.len())
        .filter(|&at| sound[at..].starts_with(value))
        .collect();
    assert!(!places.is_empty());
    let mut damaged = sound.clone();
    for at in places {
        damaged[at + 4] ^= 1;
    }
    fs::write(data, &damaged).expect("written");
    sound
}

#[test]
fn a_damaged_row_prevents_the_hash_of_a_compaction_but_not_the_compaction() {
    let mut harness = filled(tiny());
    harness.compact_entry(harness.model.revision());
    harness.flush(0);
    harness.compact_physically();
    harness.put("new", "value");
    harness.flush(0);
    assert!(harness.flusher.checkpoint().expect("written").in_use);
    let (dir, model) = (harness.dir, harness.model);
    drop((harness.store, harness.writer, harness.flusher));
    let data = store_dir(dir.path()).join("env-00000001/data.mdb");
    flip_bit_of(&data, b"value of round 29");
    let Opened {
        store,
        mut writer,
        mut flusher,
        ..
    } = Store::open(&store_dir(dir.path()), &tiny()).expect("old rows are not read at start");
    writer.compact(model.revision()).expect("compacted");
    writer.seal(model.position + 1, Bytes::new());
    flusher.flush(model.position + 1).expect("flushed");
    while !flusher.compact_step().expect("a step").done {}
    assert_eq!(flusher.physically_compacted(), model.revision());
    assert_eq!(named(store.hash_kv(model.revision())), Err("corrupt"));
}

#[test]
fn a_flipped_bit_in_a_row_is_detected_when_it_is_read() {
    let mut harness = filled(tiny());
    assert!(harness.flusher.checkpoint().expect("written").in_use);
    let (dir, model) = (harness.dir, harness.model);
    drop((harness.store, harness.writer, harness.flusher));
    let data = store_dir(dir.path()).join("env-00000001/data.mdb");
    let sound = flip_bit_of(&data, b"value of round 29");
    let store = reopened(&store_dir(dir.path())).expect("old rows are not read at start");
    let latest = |key: &[u8]| {
        named(store.read(&Query {
            key,
            ..Query::default()
        }))
        .map(|page| page.count)
    };
    assert_eq!(latest(b"key7"), Err("corrupt"));
    assert_eq!(latest(b"key6"), Ok(1));
    assert_eq!(named(store.hash_kv(0)), Err("corrupt"));
    assert_eq!(store.counters().damaged_reads, 2);
    drop(store);
    fs::remove_file(store_dir(dir.path()).join("index")).expect("removed");
    assert!(matches!(
        reopened(&store_dir(dir.path())),
        Err(OpenError::CorruptRow { .. })
    ));
    fs::write(&data, &sound).expect("written");
    check(
        &reopened(&store_dir(dir.path())).expect("opens"),
        &model,
        &[],
    );
}

#[test]
fn a_flipped_bit_in_a_table_is_detected_when_it_is_read() {
    let mut harness = Harness::new(tiny());
    harness.set(Table(1), b"lease", Some(b"to live: 60"));
    // The damaged entry could be the first of the next table, but not of a later one.
    for table in [2, 15] {
        harness.set(Table(table), b"other", Some(b"value"));
    }
    harness.put("key", "value");
    harness.flush(0);
    let dir = harness.dir;
    drop((harness.store, harness.writer, harness.flusher));
    let data = store_dir(dir.path()).join("env-00000001/data.mdb");
    let mut damaged = fs::read(&data).expect("readable");
    let needle = b"to live: 60";
    for at in 0..damaged.len() - needle.len() {
        if damaged[at..].starts_with(needle) {
            damaged[at + needle.len() - 1] ^= 1;
        }
    }
    fs::write(&data, &damaged).expect("written");
    let store = reopened(&store_dir(dir.path())).expect("the history is sound");
    let error = store.table(Table(1)).expect_err("it is damaged");
    let sentence = error.to_string();
    assert!(
        sentence.contains("table 1") && sentence.contains("env-00000001"),
        "{sentence}"
    );
    assert_eq!(store.table(Table(15)).expect("sound").len(), 1);
}

#[test]
fn a_directory_without_a_valid_store_is_refused_with_advice() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("notes.txt"), "mine").expect("written");
    let error = reopened(dir.path()).err().expect("refused");
    assert!(
        matches!(error, OpenError::NotAStore(_)) && error.to_string().contains("empty directory"),
        "{error}"
    );
    let harness = filled(tiny());
    let pointer = store_dir(harness.dir.path()).join("CURRENT");
    let dir = harness.dir;
    drop((harness.store, harness.writer, harness.flusher));
    fs::write(&pointer, "env-00000009\n").expect("written");
    assert!(matches!(
        reopened(&store_dir(dir.path())),
        Err(OpenError::BrokenPointer(_))
    ));
    fs::remove_file(&pointer).expect("removed");
    assert!(matches!(
        reopened(&store_dir(dir.path())),
        Err(OpenError::NotAStore(_))
    ));
    fs::write(&pointer, "env-00000001\n").expect("written");
    fs::write(
        store_dir(dir.path()).join("env-00000001/data.mdb"),
        vec![7; 8192],
    )
    .expect("written");
    assert!(matches!(
        reopened(&store_dir(dir.path())),
        Err(OpenError::Storage { .. })
    ));
}

#[test]
fn importing_an_export_gives_the_same_store() {
    let mut source = filled(tiny());
    source.compact_entry(12);
    source.flush(0);
    source.flusher.compact_step().expect("a step");
    let mut harness = Harness::new(tiny());
    harness.put("old", "content");
    harness.flush(0);
    harness.put("older", "not flushed");

    let mut export = source.store.export().expect("exports");
    let mut import = harness.flusher.begin_import().expect("begins");
    import.rows(exported(&mut export)).expect("written");
    let imported = import
        .finish(export.cut(), export.tables())
        .expect("finished");
    assert_eq!(
        imported.store().hash_kv(0).expect("hashed"),
        source.store.hash_kv(0).expect("hashed")
    );
    let installed = harness.flusher.install(imported).expect("installed");
    assert_eq!(installed.position, export.cut().position);
    assert_eq!(installed.applied, export.cut().applied);
    harness.writer.reload();
    harness.model = source.model.clone();
    harness.sealed = vec![source.model.clone()];
    harness.check();
    harness.put("new", "content");
    harness.flush(0);
    harness.compact_physically();
    harness.check();
    harness.crash().check();
}

#[test]
fn a_dropped_import_leaves_no_files() {
    let mut harness = filled(tiny());
    let mut import = harness.flusher.begin_import().expect("begins");
    import
        .rows(harness.model.rows.iter().cloned())
        .expect("written");
    drop(import);
    let left = fs::read_dir(store_dir(harness.dir.path()))
        .expect("readable")
        .count();
    assert_eq!(left, 2, "the pointer and the environment");
    harness.crash().check();
}

#[test]
fn an_import_refuses_rows_that_are_out_of_order() {
    // A repeated row and an older one, in the transaction of the newest row and in a later one.
    for (flush_txn_bytes, again) in [(1 << 20, 5), (1 << 20, 2), (1, 5), (1, 2)] {
        let mut harness = filled(Options {
            flush_txn_bytes,
            ..tiny()
        });
        let rows = [3, 5, again].map(|at| harness.model.rows[at].clone());
        let export = harness.store.export().expect("exports");
        let mut import = harness.flusher.begin_import().expect("begins");
        let added = import.rows(rows);
        let imported = added.and_then(|()| import.finish(export.cut(), &[]));
        let error = imported.err().expect("refused").to_string();
        assert!(error.contains("not newer than all stored rows"), "{error}");
    }
}

#[test]
fn an_export_resumes_at_the_receivers_revision() {
    let harness = filled(tiny());
    let mut export = harness.store.export().expect("exports");
    export.resume_at(Revision::new(20, 0));
    assert_eq!(exported(&mut export)[0].revision, Revision::new(20, 0));
    assert_eq!(export.cut().position, harness.model.position);
    assert_eq!(export.tables().len(), 1);
}

/// Passwords and tokens are in the same heap as the pages that LMDB writes.
#[test]
fn freed_memory_does_not_reach_the_disk() {
    const PAGE_BYTES: usize = 4096;
    const SECRET: &[u8] = b"a password in freed memory;";
    let page: Vec<u8> = SECRET.iter().copied().cycle().take(PAGE_BYTES).collect();
    // The allocator gives a freed page to LMDB only if it is not merged with others, so every
    // second one is kept.
    let mut pages = vec![page; 2000];
    let kept: Vec<_> = pages.drain(..).step_by(2).collect();
    let mut harness = Harness::new(Options::default());
    harness.put("key", "value");
    harness.flush(0);
    drop(kept);
    let mut found = 0;
    for entry in fs::read_dir(store_dir(harness.dir.path())).expect("a directory") {
        let Ok(data) = fs::read(entry.expect("an entry").path().join("data.mdb")) else {
            continue;
        };
        found += 1;
        assert!(!data.windows(SECRET.len()).any(|bytes| bytes == SECRET));
    }
    assert_eq!(found, 1, "LMDB's file");
}

#[test]
fn rows_without_a_durable_state_do_not_count_as_an_empty_store() {
    let mut harness = Harness::new(tiny());
    harness.put("key", "value");
    harness.flush(0);
    let dir = store_dir(harness.dir.path());
    drop((harness.store, harness.writer, harness.flusher));

    flip_bit_of(&dir.join("env-00000001/data.mdb"), b"durable");
    assert!(matches!(reopened(&dir), Err(OpenError::CorruptMeta(_))));
}
