//! Damaged files: an incomplete last batch is dropped, and any other damage is refused with its
//! file and offset. No input makes the log panic or allocate without limit.

use std::path::PathBuf;
use std::sync::Arc;

use proptest::prelude::*;

use super::super::batch::{HEADER_BYTES, Header, SECTOR_BYTES};
use super::super::record::{Malformed, Records, descriptions, put_truncate};
use super::super::{OpenError, segment};
use super::memory::{Image, Memory};
use super::model::{Model, RandomStep, Step, adapt, submit};
use super::{Recovered, Wal, append, entry, id, open, options, settle};

/// A log with one batch per step, and the model after each step.
struct Written {
    image: Image,
    models: Vec<Model>,
    batches: Vec<Batch>,
}

/// The location of a batch.
#[derive(Clone, Debug)]
struct Batch {
    file: String,
    offset: usize,
    /// The size without padding.
    used: usize,
    header: Header,
}

fn written(random_steps: &[RandomStep]) -> Written {
    let files = Memory::default();
    let (steps, models) = adapt(random_steps, &Model::default());
    let (wal, _) = open(&files);
    for step in &steps {
        match step {
            Step::Append(entries) => append(&wal, entries.clone()),
            step => submit(&wal, step, || ()).expect("accepted"),
        }
        settle(&wal);
    }
    drop(wal);
    let image = files.image();
    let batches = batches(&image);
    Written {
        image,
        models,
        batches,
    }
}

/// The batches in the files, in the order in which they were written. Old batches in recycled
/// segments are skipped.
fn batches(image: &Image) -> Vec<Batch> {
    let mut batches = Vec::new();
    for (file, bytes) in image {
        for offset in (0..bytes.len()).step_by(SECTOR_BYTES as usize) {
            let Some((header, _)) = Header::decode(&bytes[offset..]) else {
                continue;
            };
            if Some(header.segment) == segment::number(file) {
                let used =
                    HEADER_BYTES + header.records_len as usize + header.payloads_len as usize;
                batches.push(Batch {
                    file: file.clone(),
                    offset,
                    used,
                    header,
                });
            }
        }
    }
    batches.sort_by_key(|batch| batch.header.sequence);
    batches
}

fn try_open(image: &Image) -> Result<(Wal, Recovered), OpenError> {
    Wal::open(Arc::new(Memory::of(image)), options())
}

fn holds(image: &Image) -> Model {
    let (wal, recovered) = try_open(image).expect("an incomplete batch is not damage");
    Model::of(&wal, recovered.vote)
}

const THREE_SEGMENTS: [RandomStep; 9] = [
    RandomStep::Vote(40),
    RandomStep::Append {
        entries: 2,
        len: 600,
    },
    RandomStep::Append {
        entries: 1,
        len: 300,
    },
    RandomStep::Append {
        entries: 3,
        len: 700,
    },
    RandomStep::Truncate(4),
    RandomStep::Append {
        entries: 2,
        len: 900,
    },
    RandomStep::Append {
        entries: 1,
        len: 2_000,
    },
    RandomStep::Vote(41),
    RandomStep::Append {
        entries: 3,
        len: 250,
    },
];

#[test]
fn a_last_batch_cut_at_any_byte_is_dropped_and_overwritten() {
    let Written {
        image,
        models,
        batches,
    } = written(&THREE_SEGMENTS);
    let (whole, before) = (&models[models.len() - 1], &models[models.len() - 2]);
    let last = batches.last().expect("there are batches");
    for cut in 0..=last.used {
        for stale in [0, 0xa5] {
            let mut torn = image.clone();
            let file = torn.get_mut(&last.file).expect("the file");
            let end = last.offset + last.used.next_multiple_of(SECTOR_BYTES as usize);
            // The rest of the batch may be zeros or old data.
            file[last.offset + cut..end].fill(stale);
            let found = holds(&torn);
            assert!(found == *before || found == *whole, "cut at {cut}");
            assert!(cut > 80 || found == *before, "cut at {cut}");
            let files = Memory::of(&torn);
            let next = found.last().map_or(1, |last| last.index + 1);
            append(&open(&files).0, vec![entry(9, next, 400)]);
            let (wal, recovered) = open(&files);
            assert_eq!(recovered.last, Some(id(9, next)), "cut at {cut}");
            assert_eq!(
                wal.read(next..next + 1, 0).expect("read"),
                [entry(9, next, 400)]
            );
        }
    }
}

#[test]
fn an_incomplete_batch_stays_invalid_if_its_missing_sector_reappears() {
    let Written {
        image,
        models,
        batches,
    } = written(&THREE_SEGMENTS);
    let last = batches.last().expect("there are batches");
    let sector = SECTOR_BYTES as usize;
    let missing = last.offset + last.used - 1 - (last.offset + last.used - 1) % sector;
    assert!(
        missing > last.offset,
        "the batch must be longer than its header's sector"
    );
    let mut torn = image.clone();
    torn.get_mut(&last.file).expect("the file")[missing..missing + sector].fill(0);
    let files = Memory::of(&torn);
    drop(open(&files));
    let mut back = files.image();
    let whole = &image[&last.file][missing..missing + sector];
    back.get_mut(&last.file).expect("the file")[missing..missing + sector].copy_from_slice(whole);
    assert_eq!(holds(&back), models[models.len() - 2]);
}

#[test]
fn a_file_truncated_in_its_last_batch_can_be_opened() {
    let Written {
        image,
        models,
        batches,
    } = written(&THREE_SEGMENTS);
    let last = batches.last().expect("there are batches");
    for cut in (0..last.used).step_by(7) {
        let mut short = image.clone();
        short
            .get_mut(&last.file)
            .expect("the file")
            .truncate(last.offset + cut);
        assert_eq!(holds(&short), models[models.len() - 2], "cut at {cut}");
    }
}

#[test]
fn a_damaged_batch_before_a_newer_one_is_refused_with_its_location() {
    let Written { image, batches, .. } = written(&THREE_SEGMENTS);
    assert!(batches.last().expect("batches").header.segment >= 3);
    for batch in &batches[..batches.len() - 1] {
        for at in (0..batch.used).step_by(5) {
            let mut damaged = image.clone();
            damaged.get_mut(&batch.file).expect("the file")[batch.offset + at] ^= 0x10;
            match try_open(&damaged).map(|(_, recovered)| recovered) {
                Err(OpenError::Corrupt { file, offset, .. }) => {
                    assert_eq!(
                        (file, offset),
                        (PathBuf::from(&batch.file), batch.offset as u64)
                    );
                }
                other => panic!("{batch:?}, byte {at}: {other:?}"),
            }
        }
    }
}

#[test]
fn a_missing_segment_is_refused() {
    let Written { image, .. } = written(&THREE_SEGMENTS);
    for number in [1, 2] {
        let mut without = image.clone();
        without.remove(&segment::name(number)).expect("the segment");
        assert!(
            matches!(try_open(&without), Err(OpenError::Corrupt { .. })),
            "{number}"
        );
    }
}

#[test]
fn a_log_of_a_later_version_is_refused() {
    let Written {
        mut image, batches, ..
    } = written(&[RandomStep::Vote(3)]);
    let later = Header {
        version: 2,
        ..batches[0].header
    };
    image.get_mut(&batches[0].file).expect("the file")[..HEADER_BYTES]
        .copy_from_slice(&later.encode().0);
    assert!(matches!(
        try_open(&image),
        Err(OpenError::Version {
            found: 2,
            known: 1,
            ..
        })
    ));
}

#[test]
fn old_batches_in_recycled_segments_are_never_read_as_new_ones() {
    let files = Memory::default();
    let (mut stale_seen, mut recycled) = (0, 0);
    for round in 0..60 {
        let (wal, recovered) = open(&files);
        let first = recovered.last.map_or(1, |last| last.index + 1);
        for index in first..first + 5 {
            append(&wal, vec![entry(1, index, 500 + 10 * round)]);
        }
        wal.purge(id(1, first + 3)).expect("purge");
        settle(&wal);
        recycled += wal.counters().segments_recycled;
        drop(wal);
        let image = files.image();
        for (name, bytes) in &image {
            let headers = bytes
                .chunks(SECTOR_BYTES as usize)
                .filter_map(Header::decode);
            stale_seen += headers
                .filter(|(header, _)| segment::name(header.segment) != *name)
                .count();
        }
        let (_, recovered) = try_open(&image).expect("opens");
        let marks = (recovered.purged, recovered.last);
        assert_eq!(marks, (Some(id(1, first + 3)), Some(id(1, first + 4))));
    }
    assert!(
        recycled > 20 && stale_seen > 100,
        "{recycled} recycled, {stale_seen} stale batches"
    );
}

#[test]
fn a_payload_that_looks_like_a_batch_is_not_read_as_one() {
    let Written { image, batches, .. } = written(&[RandomStep::Vote(1)]);
    // Everything in the header is plausible except the log's random id.
    let forged = Header {
        log: 8,
        sequence: 900,
        generation: 9,
        ..batches[0].header
    };
    let mut payload = vec![0; 3 * SECTOR_BYTES as usize];
    for at in (0..payload.len() - HEADER_BYTES).step_by(8) {
        payload[at..at + HEADER_BYTES].copy_from_slice(&forged.encode().0);
    }
    let files = Memory::of(&image);
    let (wal, _) = open(&files);
    append(
        &wal,
        vec![super::Entry {
            id: id(1, 1),
            payload: payload.into(),
        }],
    );
    drop(wal);
    let mut torn = files.image();
    let last = self::batches(&torn).pop().expect("a batch");
    torn.get_mut(&last.file).expect("the file")[last.offset..last.offset + SECTOR_BYTES as usize]
        .fill(0);
    assert_eq!(try_open(&torn).expect("opens").1.last, None);
}

#[test]
fn a_header_with_any_sizes_allocates_no_memory() {
    let Written { image, batches, .. } = written(&[RandomStep::Vote(3)]);
    let sizes = [
        0,
        1,
        400,
        u64::from(u32::MAX),
        1 << 40,
        u64::MAX - 100,
        u64::MAX,
    ];
    for (records_len, payloads_len) in sizes.iter().flat_map(|a| sizes.map(|b| (*a as u32, b))) {
        let claims = Header {
            records_len,
            payloads_len,
            ..batches[0].header
        };
        let mut image = image.clone();
        image.get_mut(&batches[0].file).expect("the file")[..HEADER_BYTES]
            .copy_from_slice(&claims.encode().0);
        let _opened_or_refused = try_open(&image);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..Default::default() })]

    #[test]
    fn decoding_any_bytes_as_records_does_not_panic(bytes in proptest::collection::vec(0..7u8, 0..300)) {
        for record in Records(&bytes).flatten() {
            if let super::super::record::Record::Append { table, .. } = record {
                prop_assert!(descriptions(table).count() * 24 <= bytes.len());
            }
        }
    }

    #[test]
    fn a_log_with_overwritten_bytes_is_refused_or_matches_the_state_after_some_step(
        changes in proptest::collection::vec((any::<prop::sample::Index>(), any::<prop::sample::Index>(), any::<u8>(), 1..600usize), 1..4),
    ) {
        let Written { mut image, models, .. } = written(&THREE_SEGMENTS);
        for (file, at, byte, len) in changes {
            let file = image.values_mut().nth(file.index(3)).expect("three files");
            let from = at.index(file.len());
            let to = (from + len).min(file.len());
            file[from..to].fill(byte);
        }
        if let Ok((wal, recovered)) = try_open(&image) {
            prop_assert!(models.contains(&Model::of(&wal, recovered.vote)));
        }
    }
}

#[test]
fn only_a_newer_batch_of_the_same_log_after_the_end_proves_a_loss() {
    let Written {
        mut image, batches, ..
    } = written(&[RandomStep::Vote(1)]);
    for number in [2, 3] {
        image.insert(segment::name(number), vec![0; 2048]);
    }

    for (log, generation, sequence, segment, offset, lost_at) in [
        (7, 1, 3, 2, 0, Some((1, 512))),
        (7, 1, 3, 2, 1024, Some((2, 0))),
        (7, 1, 3, 3, 0, Some((2, 0))),
        (7, 1, 2, 2, 1024, None),
        (7, 0, 3, 2, 1024, None),
        (8, 1, 3, 2, 1024, None),
    ] {
        let stray = Header {
            log,
            generation,
            sequence,
            segment,
            ..batches[0].header
        };
        let mut image = image.clone();
        let file = image.get_mut(&segment::name(segment)).expect("the file");
        file[offset..offset + HEADER_BYTES].copy_from_slice(&stray.encode().0);

        let found = try_open(&image).err().map(|error| match error {
            OpenError::Corrupt { file, offset, .. } => (file, offset),
            other => panic!("{other}"),
        });
        let expected = lost_at.map(|(number, offset)| (segment::name(number).into(), offset));
        assert_eq!(found, expected, "{stray:?} at {offset}");
    }
}

#[test]
fn a_batch_that_cannot_begin_a_log_is_not_replayed() {
    let Written {
        mut image, batches, ..
    } = written(&[RandomStep::Vote(1)]);
    for (sequence, previous, segment, opens_segment) in [
        (0, 0, 1, true),
        (1, 9, 1, true),
        (1, 0, 2, true),
        (1, 0, 1, false),
    ] {
        let header = Header {
            sequence,
            previous,
            segment,
            opens_segment,
            ..batches[0].header
        };
        let file = image.get_mut(&batches[0].file).expect("the file");
        file[..HEADER_BYTES].copy_from_slice(&header.encode().0);
        assert_eq!(holds(&image), Model::default(), "{header:?}");
    }
}

#[test]
fn a_batch_whose_counter_would_overflow_is_refused() {
    let Written { image, batches, .. } = written(&[RandomStep::Vote(1)]);
    for (generation, sequence, segment) in [(u64::MAX, 1, 1), (1, u64::MAX, 2), (1, 1, u64::MAX)] {
        let header = Header {
            generation,
            sequence,
            segment,
            ..batches[0].header
        };
        let mut file = image[&batches[0].file].clone();
        file[..HEADER_BYTES].copy_from_slice(&header.encode().0);
        let error = try_open(&Image::from([(segment::name(segment), file)])).err();
        let error = error.expect("refused").to_string();
        assert!(error.contains("is too large"), "{header:?}: {error}");
    }
}

#[test]
fn a_truncation_after_an_impossible_index_is_malformed() {
    let mut bytes = Vec::new();
    put_truncate(&mut bytes, Some(u64::MAX));
    assert_eq!(Records(&bytes).next(), Some(Err(Malformed)));
}

#[test]
fn each_start_writes_a_new_generation_and_removes_an_unfinished_segment() {
    let files = Memory::default();
    for index in 0..3 {
        append(&open(&files).0, vec![entry(1, index, 1)]);
    }
    let mut image = files.image();
    let generations = batches(&image).into_iter().map(|it| it.header.generation);
    assert_eq!(Vec::from_iter(generations), [1, 2, 3]);

    // With a prepared segment, the log does not use the temporary name again.
    image.insert(segment::name(image.len() as u64 + 1), vec![0; 512]);
    image.insert("unfinished.tmp".into(), Vec::new());
    let files = Memory::of(&image);
    drop(open(&files));
    assert!(!files.image().contains_key("unfinished.tmp"));
}
