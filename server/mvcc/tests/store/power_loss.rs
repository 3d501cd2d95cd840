//! Power failures: a file system under the store drops everything that was not synced, also file
//! names. The tests are skipped, with a message, on machines that cannot mount a FUSE file system.

use bytes::Bytes;
use keystead_harness::is_long;
use keystead_lossyfs::{Errno, Fault, LossyFs};
use keystead_mvcc::{Opened, Query, Read, Store};
use tempfile::TempDir;

use crate::harness::tiny;

/// The seed decides which unsynced sectors and names survive a power failure. These seeds include
/// cases where all, none and some survive.
const SEEDS: u64 = 24;

/// Mounts the disk at a directory and runs `then`. `None` if mounting is not possible.
fn mounted<T>(disk: &LossyFs, at: &TempDir, then: impl FnOnce() -> T) -> Option<T> {
    let mounted = match disk.mount(at.path()) {
        Ok(mounted) => mounted,
        Err(error) => {
            keystead_harness::skip(&format!("this machine mounts no FUSE file system: {error}"));
            return None;
        }
    };
    let done = then();
    mounted.unmount().expect("no file is open");
    Some(done)
}

fn flush_one(opened: &mut Opened, key: &[u8], position: u64) {
    let mut txn = opened.writer.begin();
    txn.put(key, b"value", 0);
    txn.finish();
    opened.writer.seal(position, Bytes::new());
    opened.flusher.flush(position).expect("flushed");
}

fn holds(store: &Store, key: &[u8]) -> bool {
    let query = Query {
        key,
        ..Query::default()
    };
    store.read(&query).expect("readable").count == 1
}

#[test]
#[ignore = "needs FUSE"]
fn flushed_data_survives_a_power_failure_even_in_a_new_store() {
    for seed in 0..SEEDS {
        let at = tempfile::tempdir().expect("a directory");
        let (disk, dir) = (LossyFs::default(), at.path().to_owned());
        let flushed = mounted(&disk, &at, || {
            let mut opened = Store::open(&dir, &tiny()).expect("a new store");
            flush_one(&mut opened, b"first", 1);
        });
        if flushed.is_none() {
            return;
        }
        disk.cut(seed);
        mounted(&disk, &at, || {
            let mut opened = Store::open(&dir, &tiny()).expect("the store opens");
            assert!(holds(&opened.store, b"first"), "seed {seed}");
            opened.flusher.defragment().expect("defragmented");
            flush_one(&mut opened, b"second", 2);
        });
        disk.cut(seed + 1);
        mounted(&disk, &at, || {
            let opened = Store::open(&dir, &tiny()).expect("the store opens");
            assert!(holds(&opened.store, b"first") && holds(&opened.store, b"second"));
        });
    }
}

#[test]
#[ignore = "needs FUSE"]
fn a_first_start_interrupted_by_a_power_failure_can_be_repeated() {
    let at = tempfile::tempdir().expect("a directory");
    let dir = at.path().to_owned();
    let per_operation = if is_long() { SEEDS } else { 3 };
    for (after, seed) in (0..).map(|number| (number / per_operation, number % SEEDS)) {
        let disk = LossyFs::default();
        disk.fail(Some(Fault {
            after,
            errno: Errno::EIO,
            lasting: true,
        }));
        let Some(cut_short) = mounted(&disk, &at, || Store::open(&dir, &tiny()).is_err()) else {
            return;
        };
        if !cut_short {
            assert!(after > 10, "opening takes more operations than {after}");
            return;
        }
        disk.cut(seed);
        mounted(&disk, &at, || {
            if let Err(error) = Store::open(&dir, &tiny()) {
                panic!("seed {seed}, cut at operation {after}: {error}");
            }
        });
    }
}

#[test]
#[ignore = "needs FUSE"]
fn a_flush_that_is_retried_after_an_io_error_is_logged_and_needs_no_dropped_page() {
    let at = tempfile::tempdir().expect("a directory");
    let mut outcomes = Vec::new();
    for after in 0.. {
        let disk = LossyFs::default();
        disk.drop_pages_of_failed_syncs();
        let log = tempfile::NamedTempFile::new().expect("a file");
        let logger = tracing_subscriber::fmt().with_writer(log.reopen().expect("opens"));
        let _logging = tracing::subscriber::set_default(logger.finish());
        let flush = || {
            let mut opened = Store::open(at.path(), &tiny()).expect("a new store");
            flush_one(&mut opened, b"first", 1);
            let mut txn = opened.writer.begin();
            txn.put(b"second", &[7; 20_000], 0);
            txn.finish();
            opened.writer.seal(2, Bytes::new());
            let failing = disk.operations() + after;
            disk.fail(Some(Fault {
                after,
                errno: Errno::EIO,
                lasting: false,
            }));
            (opened.flusher.flush(2).is_ok(), disk.operations() > failing)
        };
        let Some((is_flushed, was_hit)) = mounted(&disk, &at, flush) else {
            return;
        };
        if !was_hit {
            break;
        }
        let log = std::fs::read_to_string(&log).expect("readable");
        assert!(log.contains("(os error 5)"), "operation {after}: {log}");
        disk.cut(after);
        mounted(&disk, &at, || {
            let store = Store::open(at.path(), &tiny()).expect("opens").store;
            assert!(holds(&store, b"first"), "operation {after}");
            assert!(holds(&store, b"second") || !is_flushed, "operation {after}");
        });
        outcomes.push(is_flushed);
    }
    // The writes of the pages and their sync are retried. The write of the meta page is not.
    outcomes.dedup();
    assert_eq!(outcomes, [true, false]);
}
