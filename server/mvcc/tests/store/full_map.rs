//! A store whose LMDB map is full: which operations fail, which still work, and how it recovers.

use keystead_mvcc::{FlushError, Options, Query, Read, Store, Table};

use crate::harness::{Harness, tiny};

const VALUE_BYTES: usize = 2000;

/// A map for about 250 rows of `VALUE_BYTES`, one per page. A quarter of it is reserved.
fn narrow() -> Options {
    Options {
        map_bytes: 1 << 20,
        reserve_bytes: 256 << 10,
        flush_txn_bytes: 32 << 10,
        compact_step_rows: 16,
        ..tiny()
    }
}

fn put(harness: &mut Harness, position: u64) {
    let mut txn = harness.writer.begin();
    txn.put(
        format!("k{}", position % 8).as_bytes(),
        &[7; VALUE_BYTES],
        0,
    );
    txn.finish();
    harness.writer.seal(position, "".into());
}

fn values(store: &Store) -> usize {
    let all = Query {
        key: b"\0",
        end: b"\0",
        revision: 0,
        limit: 0,
        count_only: false,
    };
    store.view().read(&all).expect("readable").rows.len()
}

/// Writes and flushes entries until a flush fails. Returns the position of the last one.
fn fill(harness: &mut Harness, mut position: u64) -> u64 {
    loop {
        position += 1;
        assert!(position < 2000, "the map is never full");
        put(harness, position);
        match harness.flusher.flush(position) {
            Ok(_) => {}
            Err(FlushError::Full) => return position,
            Err(error) => panic!("{error}"),
        }
    }
}

#[test]
fn a_full_map_fails_only_flushes_and_recovers_by_its_reserve_and_compaction() {
    let mut harness = Harness::new(narrow());
    let full = fill(&mut harness, 0);
    assert_eq!(values(&harness.store), 8, "reads go on");
    assert!(matches!(harness.flusher.flush(full), Err(FlushError::Full)));

    assert!(harness.flusher.open_reserve());
    assert!(!harness.flusher.open_reserve(), "it was open already");
    let current = harness.store.view().current();
    harness.writer.compact(current).expect("not compacted yet");
    harness.writer.set(Table(1), b"alarm", Some(b"raised"));
    harness.writer.seal(full + 1, "".into());
    let flushed = harness
        .flusher
        .flush(full + 1)
        .expect("the reserve takes it");
    assert_eq!(flushed.position, full + 1);

    while !harness
        .flusher
        .compact_step()
        .expect("a full map lets rows go")
        .done
    {}
    let again = fill(&mut harness, full + 1);
    assert!(again > full + 150, "room for {} rows", again - full);
    assert!(
        harness.flusher.open_reserve(),
        "the reserve was closed again"
    );
}

#[test]
fn a_store_with_a_completely_full_map_still_reads_and_reopens() {
    let mut harness = Harness::new(narrow());
    harness.flusher.open_reserve();
    let mut full = 0;
    // The reserve is closed again whenever twice its size is free.
    loop {
        full = fill(&mut harness, full);
        if !harness.flusher.open_reserve() {
            break;
        }
    }
    assert_eq!(values(&harness.store), 8, "reads go on");
    let Harness {
        dir,
        options,
        store,
        writer,
        flusher,
        ..
    } = harness;
    drop((store, writer, flusher));
    let opened = Store::open(&crate::harness::store_dir(dir.path()), &options).expect("it opens");
    assert!(opened.position > 0 && opened.position < full);
    assert_eq!(values(&opened.store), 8);
}

#[test]
fn a_map_that_is_too_large_is_reported_as_a_lack_of_address_space() {
    let dir = tempfile::tempdir().expect("a directory");
    let options = Options {
        map_bytes: 1 << 60,
        ..tiny()
    };
    let refused = Store::open(dir.path(), &options).err().expect("refused");
    assert!(
        refused.to_string().contains("no address space"),
        "{refused}"
    );
}
