//! The limits of the queue, of batches, of the cache and of single reads and writes.

use std::io::IoSlice;
use std::sync::{Arc, mpsc};

use super::super::files::fill_with_zeros;
use super::super::segment::Segment;
use super::super::segment_reader::SegmentReader;
use super::super::{Disk, Files, Options, Wal, WalError};
use super::memory::{Event, Image, Memory};
use super::{append, done, entry, id, open, options, settle};

/// The payload of an entry that counts as 100 bytes in the queue and in a batch.
const PAYLOAD_BYTES: usize = 36;

fn open_with(options: Options) -> (Wal, Memory) {
    let files = Memory::default();
    let (wal, _) = Wal::open(Arc::new(files.clone()), options).unwrap();
    (wal, files)
}

/// Stalls the writer until the result is dropped.
fn stall(wal: &Wal) -> mpsc::Sender<()> {
    let ((resume, resumed), (stalled, wait)) = (mpsc::channel(), done());
    let block = Box::new(move |result| {
        stalled(result);
        resumed.recv().ok();
    });
    wal.barrier(block).unwrap();
    wait().unwrap();
    resume
}

fn enqueue(wal: &Wal, index: u64) -> Result<(), WalError> {
    wal.append(vec![entry(1, index, PAYLOAD_BYTES)], Box::new(drop))
}

#[test]
fn a_full_queue_refuses_entries_but_an_empty_one_takes_any_size() {
    let (wal, _) = open_with(Options {
        queue_bytes_max: 300,
        ..options()
    });
    let stalled = stall(&wal);
    (0..3).for_each(|index| enqueue(&wal, index).unwrap());
    assert!(matches!(
        enqueue(&wal, 3),
        Err(WalError::QueueFull { queued_bytes: 300 })
    ));
    wal.save_vote("vote".into(), Box::new(drop)).unwrap();
    assert_eq!((wal.queued_bytes(), wal.queue_limit_bytes()), (368, 300));
    assert_eq!(wal.synced_index(), None);

    drop(stalled);
    settle(&wal);
    assert_eq!(wal.queued_bytes(), 0);
    append(&wal, vec![entry(1, 3, 1000)]);
}

#[test]
fn batches_join_small_appends_and_split_large_ones() {
    for (batch_bytes_max, batches) in [(2, 6), (200, 3), (299, 3), (300, 2), (600, 1)] {
        let (wal, _) = open_with(Options {
            batch_bytes_max,
            ..options()
        });
        let stalled = stall(&wal);
        (0..6).for_each(|index| enqueue(&wal, index).unwrap());
        drop(stalled);
        settle(&wal);
        assert_eq!(wal.counters().batches, batches, "{batch_bytes_max}");

        append(
            &wal,
            (6..12).map(|it| entry(1, it, PAYLOAD_BYTES)).collect(),
        );
        assert_eq!(wal.counters().batches, 2 * batches, "{batch_bytes_max}");
        assert_eq!(wal.durations().syncs.count(), 2 * batches);
    }
}

#[test]
fn a_vote_may_have_256_bytes() {
    let (wal, files) = open_with(options());
    let save = |len| wal.save_vote(vec![1; len].into(), Box::new(drop));
    assert!(matches!(save(257), Err(WalError::TooLarge { .. })));
    save(256).unwrap();

    crate::blocking::drive(wal.closed());
    assert!(matches!(save(1), Err(WalError::Closed)));
    assert_eq!(open(&files).1.vote.unwrap().len(), 256);
}

#[test]
fn the_newest_payloads_stay_in_memory_up_to_their_limit() {
    let (wal, _) = open_with(Options {
        recent_bytes_max: 300,
        ..options()
    });
    let first_cached = || (0..9).find(|first| wal.read_recent(*first..9, usize::MAX).is_some());
    append(&wal, (0..6).map(|index| entry(1, index, 100)).collect());
    assert_eq!(first_cached(), Some(3));

    wal.truncate_after(Some(3)).unwrap();
    wal.purge(id(1, 0)).unwrap();
    append(&wal, (4..7).map(|index| entry(2, index, 100)).collect());
    assert_eq!(first_cached(), Some(4));
    assert_eq!(
        [199, 200].map(|max| wal.read(1..9, max).unwrap().len()),
        [1, 2]
    );
}

#[test]
fn one_read_spans_at_most_a_megabyte_and_no_large_gap() {
    let (wal, files) = open_with(Options {
        first_segment_bytes: 2 << 20,
        segment_bytes: 2 << 20,
        recent_bytes_max: 0,
        ..options()
    });
    let mut entries = Vec::from_iter((0..6).map(|index| entry(1, index, 256 << 10)));
    append(&wal, entries.clone());
    wal.truncate_after(Some(4)).unwrap();
    entries[5] = entry(2, 5, 10);
    append(&wal, entries[5..].to_vec());

    assert!(wal.read(0..6, usize::MAX).unwrap() == entries);
    assert_eq!(files.take_reads(), [1 << 20, 256 << 10, 10]);
}

#[test]
fn recovery_reads_a_segment_through_a_buffer_of_limited_size() {
    const STEP: usize = 256 << 10;
    let bytes = Vec::from_iter(0..251).repeat(3000);
    let files = Memory::of(&Image::from([("segment".into(), bytes.clone())]));
    let segment = Segment {
        number: 1,
        file: files.open("segment").unwrap(),
        len: bytes.len() as u64,
    };

    let mut reader = SegmentReader::over(&segment);
    for (offset, len, read) in [
        (10, 5, Some(STEP)),
        (10, STEP, None),
        (STEP + 9, 2, Some(STEP)),
        (STEP + 8, 1, Some(STEP)),
        (0, STEP + 1, Some(STEP + 1)),
        (bytes.len() - 7, 7, Some(7)),
        (bytes.len() - 7, 8, None),
    ] {
        let found = reader.read(offset as u64, len as u64).unwrap();
        assert!(
            found == bytes.get(offset..offset + len),
            "{len} at {offset}"
        );
        assert_eq!(files.take_reads(), read.as_slice(), "{len} at {offset}");
    }
}

#[test]
fn a_segment_is_filled_in_small_writes_with_a_sync_every_two_megabytes() {
    let files = Memory::default();
    fill_with_zeros(&*files.create("segment").unwrap(), 512, 3 << 20).unwrap();
    assert_eq!(files.image()["segment"].len(), 3 << 20);

    let trace = files.trace();
    let writes = trace[1..].split(|event| matches!(event, Event::Sync { .. }));
    assert_eq!(Vec::from_iter(writes.map(<[_]>::len)), [32, 16, 0]);
}

#[test]
fn a_write_may_have_more_slices_than_one_system_call() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Disk::open(dir.path()).unwrap();
    let bytes = Vec::from_iter(0..251).repeat(20);
    let mut slices = Vec::from_iter(bytes.chunks(2).map(IoSlice::new));
    disk.create("file")
        .unwrap()
        .write_all_at(&mut slices, 3)
        .unwrap();
    assert_eq!(std::fs::read(disk.path("file")).unwrap()[3..], bytes);
}

#[test]
fn the_stored_bytes_reach_from_the_first_entry_to_the_last() {
    let (wal, _) = open_with(options());
    assert_eq!(wal.stored_bytes(), 0);

    // Each batch has 1024 bytes. The entries 2 and 9 do not begin a segment.
    (0..10).for_each(|index| append(&wal, vec![entry(1, index, 600)]));
    wal.purge(id(1, 1)).unwrap();
    assert_eq!(wal.stored_bytes(), 7 * 1024 + 600);
}

#[test]
fn only_an_idle_log_gets_an_extra_sync_and_it_does_not_grow() {
    let (wal, _) = open_with(options());
    let stalled = stall(&wal);
    enqueue(&wal, 0).unwrap();
    wal.sync_if_idle();
    assert_eq!(wal.queued_bytes(), 100);
    drop(stalled);
    settle(&wal);

    wal.sync_if_idle();
    settle(&wal);
    assert_eq!((wal.activity().ended(), wal.counters().batches), (2, 1));
}

#[test]
fn segments_keep_doubling_after_a_restart() {
    let (wal, files) = open_with(options());
    append(&wal, vec![entry(1, 0, 600)]);
    drop(wal);

    let (wal, _) = open(&files);
    (1..4).for_each(|index| append(&wal, vec![entry(1, index, 600)]));
    let sizes = Vec::from_iter(files.image().values().map(Vec::len));
    assert_eq!(sizes[..3], [1024, 2048, 4096]);
}
