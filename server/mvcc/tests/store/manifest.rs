//! The manifest across releases: a store without one, and a rollback to a release that ignores it.

use std::fs;
use std::path::{Path, PathBuf};

use fastrand::Rng;
use heed::types::Bytes;
use heed::{CommitOrAbort, EnvOpenOptions};
use keystead_mvcc::{Options, Revision, Store, Table};

use crate::harness::{Edit, Harness, copy_dir, exported, named, store_dir, tiny};

/// Each step counts seven rows.
fn options() -> Options {
    Options {
        chunk_size_max: 7,
        recent_rows_bytes: 0,
        ..tiny()
    }
}

fn environment(harness: &Harness) -> PathBuf {
    let dir = store_dir(harness.dir.path());
    let current = fs::read_to_string(dir.join("CURRENT")).expect("readable");
    dir.join(current.trim_end())
}

/// Rewrites the data file as a release up to 0.6.0 would have left it, and restarts. Such a release
/// changes only the durable state. The rest of the database `meta` is as in `upgraded`, the copy from
/// which that release has started.
fn written_by_earlier_release(harness: Harness, upgraded: Option<&Path>) -> Harness {
    let dir = environment(&harness);
    harness.crash_and(|| {
        let mut left = Vec::new();
        if let Some(upgraded) = upgraded {
            change_meta(upgraded, |entries| left = entries.clone());
        }
        change_meta(&dir, |entries| {
            entries.retain(|(key, _)| key == b"durable");
            entries.extend(left.into_iter().filter(|(key, _)| key != b"durable"));
        });
    })
}

fn change_meta(dir: &Path, change: impl FnOnce(&mut Vec<(Vec<u8>, Vec<u8>)>)) {
    #[allow(unsafe_code, reason = "LMDB's memory map")]
    // SAFETY: the store is closed, and only this test knows the directory.
    let env = unsafe { EnvOpenOptions::new().max_dbs(3).open(dir) }.expect("opens");
    let txn = env.write_txn().expect("writable");
    let opened = env.create_databases_and_commit(txn, |opener, txn| {
        let meta = opener.create_database::<Bytes, Bytes>(txn, Some("meta"))?;
        Ok::<_, heed::Error>(CommitOrAbort::<_, ()>::Commit(meta))
    });
    let meta = opened.expect("opens").commit().expect("it commits");
    let mut txn = env.write_txn().expect("writable");
    let entries = meta.iter(&txn).expect("readable").map(|entry| {
        let (key, value) = entry.expect("readable");
        (key.to_vec(), value.to_vec())
    });
    let mut entries = Vec::from_iter(entries);

    change(&mut entries);
    meta.clear(&mut txn).expect("cleared");
    for (key, value) in entries {
        meta.put(&mut txn, &key, &value).expect("written");
    }
    txn.commit().expect("committed");
}

/// Writes, and sometimes compacts.
fn work(harness: &mut Harness, random: &mut Rng, entries: usize) {
    for _ in 0..entries {
        let edits = (0..random.usize(1..4)).map(|_| {
            let key = format!("key{:02}", random.u8(..40)).into_bytes();
            match random.u8(..5) {
                0 => Edit::Delete(key, Vec::new()),
                _ => Edit::Put(key, vec![b'v'; random.usize(..200)], 0),
            }
        });
        harness.txn(&Vec::from_iter(edits));
        let value = random.bool().then(|| [random.u8(..)]);
        harness.set(
            Table(1),
            &[random.u8(..9)],
            value.as_ref().map(|it| &it[..]),
        );
        if random.u8(..20) == 0 {
            harness.compact(harness.model.revision() - random.i64(0..40));
        }
        harness.seal();
    }
    harness.flush(0);
    harness.flusher.compact_step().expect("a step");
}

#[test]
fn upgrades_and_rollbacks_raise_no_false_alarm_whatever_happens_while_rows_are_counted() {
    for seed in 0..12 {
        let mut random = Rng::with_seed(seed);
        let mut harness = Harness::new(options());
        work(&mut harness, &mut random, 40);
        harness = written_by_earlier_release(harness, None);

        for round in 0.. {
            if random.bool() {
                work(&mut harness, &mut random, 2);
            }
            if round == 3 {
                let upgraded = tempfile::tempdir().expect("a directory");
                copy_dir(&environment(&harness), upgraded.path());
                work(&mut harness, &mut random, 10);
                harness = written_by_earlier_release(harness, Some(upgraded.path()));
            } else if random.u8(..6) == 0 {
                harness = harness.crash();
            }
            assert_eq!(named(harness.store.scrub()), Ok(()), "{seed}");
            if harness.flusher.count_step().expect("a step") && round > 3 {
                break;
            }
        }
        harness.compact_physically();
        harness.check();
    }
}

/// A store whose only page of rows has one revision with two rows, and the change that hides the
/// second.
fn with_two_rows() -> (Harness, impl Fn(&Path)) {
    let mut harness = Harness::new(options());
    let put = |key: &str| Edit::Put(key.into(), b"value".into(), 0);
    harness.entry(&[put("first"), put("hidden")]);
    harness.flush(0);
    let hide = |dir: &Path| {
        let mut content = fs::read(dir.join("data.mdb")).expect("readable");
        for page in content.chunks_mut(rustix::param::page_size()) {
            if page.windows(6).any(|it| it == b"hidden") {
                // The end of the page's list of rows.
                page[12] -= 2;
            }
        }
        fs::write(dir.join("data.mdb"), content).expect("written");
    };
    (harness, hide)
}

#[test]
fn counted_rows_of_an_earlier_release_are_protected() {
    let (harness, hide) = with_two_rows();
    let mut harness = written_by_earlier_release(harness, None);
    assert!(harness.flusher.count_step().expect("a step"));
    hide(&environment(&harness));
    assert_eq!(named(harness.store.events(2, 2, 1)), Err("storage"));
}

#[test]
fn counting_finds_rows_that_were_lost_under_an_earlier_release() {
    let (harness, hide) = with_two_rows();
    let mut harness = written_by_earlier_release(harness, None);
    hide(&environment(&harness));
    assert!(harness.flusher.count_step().expect("a step"));
    assert!(harness.store.has_mismatch());
}

#[test]
fn a_mismatch_is_no_proof_of_damage_and_only_a_salvage_copies_the_store() {
    let (mut harness, hide) = with_two_rows();
    harness.flusher.checkpoint().expect("written");
    hide(&environment(&harness));
    assert_eq!(named(harness.store.events(2, 2, 1)), Err("storage"));
    assert_eq!(harness.store.counters().damaged_reads, 0);
    // The scrub also reads the page, whose structure does prove this damage.
    assert_eq!(named(harness.store.scrub()), Err("storage"));
    assert_eq!(harness.store.counters().damaged_reads, 1);

    // The checkpoint keeps this start from reading the rows.
    drop((harness.store, harness.writer, harness.flusher));
    let opened = Store::open(&store_dir(harness.dir.path()), &options());
    let mut opened = opened.expect("it opens");
    assert!(opened.store.has_mismatch());
    assert!(opened.store.export().is_err());
    assert!(opened.flusher.defragment().is_err());
    let rows = exported(&mut opened.store.salvage().expect("it begins"));
    let revisions = Vec::from_iter(rows.iter().map(|row| row.revision));
    assert_eq!(revisions, [Revision::new(2, 0)]);
}
