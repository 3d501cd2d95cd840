//! The write-ahead log. An input is a list of batches, each of which goes into the segment that its
//! header specifies. A log that opens must return its entries, and keep a further write.

#![no_main]

// Private source of the product, of which this target uses only a part.
#[allow(dead_code)]
#[path = "../../../../../server/storage/src/wal/record.rs"]
mod record;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, mpsc};

use keystead_checksum::crc32c;
use keystead_fuzz::{join, padded, split, without_padding, write_seeds};
// `record` imports `EntryId` from a module of this name.
use keystead_storage::wal as entry;
use keystead_storage::wal::{Disk, Entry, EntryId, OpenError, Options, Recovered, Wal};
use record::{ENTRY_BYTES, Record, Records, descriptions};

const SECTOR_BYTES: usize = 512;
const SEGMENT_BYTES: usize = 3 * SECTOR_BYTES;
const HEADER_BYTES: usize = 96;

// Offsets in the header of a batch; see docs/storage-format.md.
const HEADER_CRC: usize = 4;
const RECORDS_CRC: usize = 8;
const RECORDS_LENGTH: usize = 12;
const SEGMENT: usize = 40;
const PREVIOUS_CRC: usize = 56;
const RESERVED: usize = 88;

libfuzzer_sys::fuzz_target!(init: write_seeds(seeds), |input: &[u8]| {
    recover(input);
});

fn recover(input: &[u8]) -> Option<Vec<Entry>> {
    let dir = tempfile::tempdir().unwrap();
    for (number, bytes) in segments(input) {
        let file = dir.path().join(format!("{number:016x}.wal"));
        fs::write(file, padded(&bytes, SEGMENT_BYTES)).unwrap();
    }
    let (wal, _) = open(dir.path()).ok()?;
    let entries = wal.read(0..u64::MAX, usize::MAX).unwrap();
    vote(&wal, "last");
    drop(wal);

    let (wal, recovered) = match open(dir.path()) {
        // The write has taken a counter to its limit.
        Err(error) if error.to_string().contains("is too large") => return None,
        opened => opened.unwrap(),
    };
    assert_eq!(recovered.vote, Some("last".into()));
    assert_eq!(wal.read(0..u64::MAX, usize::MAX).unwrap(), entries);
    Some(entries)
}

fn segments(input: &[u8]) -> BTreeMap<u64, Vec<u8>> {
    let (mut segments, mut previous) = (BTreeMap::<_, Vec<u8>>::new(), 0);
    for batch in split(input) {
        let mut batch = padded(batch, SECTOR_BYTES);
        // The other batches stand for incomplete writes.
        if batch[RESERVED] == 0 {
            repair_records(&mut batch);
        }
        put(&mut batch, PREVIOUS_CRC, previous);
        previous = crc32c(&batch[RECORDS_CRC..HEADER_BYTES]);
        put(&mut batch, HEADER_CRC, previous);
        let number = u64::from_le_bytes(*batch[SEGMENT..].first_chunk().unwrap());
        segments.entry(number).or_default().append(&mut batch);
    }
    segments
}

/// Repairs the checksums of the payloads and the records, unless they exceed the batch.
fn repair_records(batch: &mut [u8]) -> Option<()> {
    let original = batch.to_vec();
    let length = u32::from_le_bytes(*batch[RECORDS_LENGTH..].first_chunk()?) as usize;
    let (records, mut payloads) = original[HEADER_BYTES..].split_at_checked(length)?;
    for record in Records(records) {
        let Ok(Record::Append { table, .. }) = record else {
            continue;
        };
        let mut end = table.as_ptr().addr() - original.as_ptr().addr();
        for entry in descriptions(table) {
            end += ENTRY_BYTES;
            let payload = payloads.split_off(..entry.len as usize);
            put(batch, end - 4, payload.map_or(0, crc32c));
        }
    }
    put(batch, RECORDS_CRC, crc32c(&batch[HEADER_BYTES..][..length]));
    Some(())
}

fn put(batch: &mut [u8], at: usize, crc: u32) {
    batch[at..at + 4].copy_from_slice(&crc.to_le_bytes());
}

fn open(dir: &Path) -> Result<(Wal, Recovered), OpenError> {
    let options = Options {
        segment_bytes: SEGMENT_BYTES as u64,
        log_id: 1,
        ..Options::default()
    };
    Wal::open(Arc::new(Disk::open(dir).unwrap()), options)
}

/// Returns when the vote and all earlier operations are durable.
fn vote(wal: &Wal, vote: &'static str) {
    let (done, result) = mpsc::channel();
    wal.save_vote(vote.into(), Box::new(move |it| done.send(it).unwrap()))
        .unwrap();
    result.recv().unwrap().unwrap();
}

/// A log after each of several runs, of which the later ones recycle segments.
fn seeds() -> Vec<Vec<u8>> {
    let dir = tempfile::tempdir().unwrap();
    let run = |term| {
        let (wal, _) = open(dir.path()).unwrap();
        let id = |index| EntryId {
            term,
            leader: 1,
            index,
        };
        let first = 2 * term;
        let entries = (first..first + 3).map(|index| Entry {
            id: id(index),
            payload: "payload".into(),
        });
        wal.append(entries.collect(), Box::new(drop)).unwrap();
        wal.truncate_after(Some(first + 1)).unwrap();
        wal.note_committed(id(first));
        wal.purge(id(first)).unwrap();
        vote(&wal, "vote");
        drop(wal);

        let seed = input_of(dir.path());
        assert_eq!(
            recover(&seed).expect("a seed is valid")[0].id,
            id(first + 1)
        );
        seed
    };
    (0..6).map(run).collect()
}

/// Each batch of a seed fits into a sector.
fn input_of(dir: &Path) -> Vec<u8> {
    let mut files = Vec::from_iter(fs::read_dir(dir).unwrap().map(|it| it.unwrap().path()));
    files.sort();
    let mut batches = Vec::new();
    for file in files {
        for sector in fs::read(&file).unwrap().chunks(SECTOR_BYTES) {
            // A recycled segment also has batches from before.
            if file.ends_with(format!("{:016x}.wal", sector[SEGMENT])) {
                batches.push(without_padding(sector).to_vec());
            }
        }
    }
    join(batches)
}
