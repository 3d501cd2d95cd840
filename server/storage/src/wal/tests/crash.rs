//! Power cuts: opens every state that a disk may be in after a cut at any call, and compares it
//! with the model.
//!
//! Of an unsynced write, any subset of sectors may be on disk. Of unsynced renames, the first ones
//! may be, in order.

use std::collections::BTreeMap;

use fastrand::Rng;

use super::super::batch::SECTOR_BYTES;
use super::memory::{Event, Fault, Image, Memory, write};
use super::model::{Model, RandomStep, Step, adapt, submit};
use super::{Wal, open, options, settle};

/// A disk with a volatile cache, rebuilt from recorded calls.
#[derive(Clone, Default)]
struct Disk {
    names: BTreeMap<String, usize>,
    /// Changes of names since the last directory sync, in order.
    renaming: Vec<Event>,
    files: Vec<Vec<u8>>,
    /// Sectors written since the last sync of their file, in order.
    dirty: Vec<Sector>,
}

#[derive(Clone)]
struct Sector {
    file: usize,
    offset: u64,
    bytes: Vec<u8>,
    /// Whether the sector belongs to the last write.
    newest: bool,
}

impl Disk {
    fn of(image: &Image) -> Disk {
        let names = image.keys().cloned().zip(0..).collect();
        Disk {
            names,
            files: image.values().cloned().collect(),
            ..Disk::default()
        }
    }

    fn apply(&mut self, event: &Event) {
        match event {
            Event::Create { file, .. } => {
                self.files
                    .resize((*file + 1).max(self.files.len()), Vec::new());
                self.renaming.push(event.clone());
            }
            Event::Rename { .. } | Event::Unlink { .. } => self.renaming.push(event.clone()),
            Event::SyncDir => {
                for event in std::mem::take(&mut self.renaming) {
                    rename(&mut self.names, &event);
                }
            }
            Event::Write {
                file,
                offset,
                bytes,
            } => {
                self.dirty
                    .iter_mut()
                    .for_each(|sector| sector.newest = false);
                for (at, bytes) in (0..).zip(bytes.chunks(SECTOR_BYTES as usize)) {
                    let offset = offset + at * SECTOR_BYTES;
                    self.dirty.push(Sector {
                        file: *file,
                        offset,
                        bytes: bytes.to_vec(),
                        newest: true,
                    });
                }
            }
            Event::Sync { file } => {
                for sector in self.dirty.extract_if(.., |sector| sector.file == *file) {
                    write(&mut self.files[sector.file], sector.offset, &sector.bytes);
                }
            }
            Event::SyncFailed { file } => self.dirty.retain(|sector| sector.file != *file),
            Event::Acknowledged(_) => {}
        }
    }

    /// The disk's contents if `keeps` selects the unsynced sectors that survive, and the first
    /// `renamed` changes of names do.
    fn cut(&self, renamed: usize, keeps: &dyn Fn(usize, &Sector) -> bool) -> Image {
        let mut files = self.files.clone();
        for (_, sector) in self
            .dirty
            .iter()
            .enumerate()
            .filter(|(at, sector)| keeps(*at, sector))
        {
            write(&mut files[sector.file], sector.offset, &sector.bytes);
        }
        let mut names = self.names.clone();
        self.renaming[..renamed]
            .iter()
            .for_each(|event| rename(&mut names, event));
        names
            .into_iter()
            .map(|(name, file)| (name, files[file].clone()))
            .collect()
    }

    /// Possible states after a cut: with all unsynced data, with none, with the last write cut at
    /// each sector from either end, and with random subsets.
    fn states(&self, random: &mut Rng) -> Vec<Image> {
        let mut states = Vec::new();
        let newest = self.dirty.iter().filter(|sector| sector.newest).count();
        let older = self.dirty.len() - newest;
        for renamed in 0..=self.renaming.len() {
            states.push(self.cut(renamed, &|_, _| true));
            if self.dirty.is_empty() {
                continue;
            }
            states.push(self.cut(renamed, &|_, _| false));
            for torn in 1..newest {
                states.push(self.cut(renamed, &|at, _| at < older + torn));
                states.push(self.cut(renamed, &|at, _| at < older || at >= older + torn));
            }
            for _ in 0..6 {
                let seed = random.u64(..);
                states.push(self.cut(renamed, &|at, _| Rng::with_seed(seed ^ at as u64).bool()));
            }
        }
        states
    }
}

fn rename(names: &mut BTreeMap<String, usize>, event: &Event) {
    match event {
        Event::Create { file, name } => drop(names.insert(name.clone(), *file)),
        Event::Unlink { name } => drop(names.remove(name)),
        Event::Rename { from, to } => {
            let file = names
                .remove(from)
                .expect("it was there when it was renamed");
            names.insert(to.clone(), file);
        }
        _ => {}
    }
}

fn random_steps(random: &mut Rng, count: usize) -> Vec<RandomStep> {
    let random_step = |next: u64| match next % 9 {
        0 => RandomStep::Truncate(next >> 8 & 15),
        1 | 2 => RandomStep::Purge(8 + (next >> 8) % 9),
        3 => RandomStep::Vote(next as u8),
        4 => RandomStep::Append {
            entries: 1,
            len: 6_000,
        },
        _ => RandomStep::Append {
            entries: 1 + (next >> 8) % 3,
            len: (next >> 16) as usize % 1500,
        },
    };
    (0..count)
        .map(|_| random_step(random.u64(..) >> 1))
        .collect()
}

/// Runs the steps and closes the log. Waits after each group of steps.
fn run(files: &Memory, steps: &[Step], group: usize) {
    let (wal, _) = open(files);
    submit_all(&wal, files, steps, group);
}

fn submit_all(wal: &Wal, files: &Memory, steps: &[Step], group: usize) {
    for (at, step) in steps.iter().enumerate() {
        let marking = files.clone();
        if submit(wal, step, move || marking.acknowledged(at + 1)).is_err() {
            return;
        }
        if at % group == 0 && wal.failure().is_none() {
            let (done, wait) = super::done();
            let _ended = wal.barrier(done).map(|()| wait());
        }
    }
}

/// Opens the state after a cut. It must match the model after some step that is not earlier than
/// the last acknowledged one.
fn check(image: &Image, acknowledged: usize, models: &[Model]) -> usize {
    let files = Memory::of(image);
    let (wal, recovered) =
        Wal::open(std::sync::Arc::new(files), options()).expect("a cut is not damage");
    let found = Model::of(&wal, recovered.vote);
    let at = models[acknowledged..]
        .iter()
        .position(|model| *model == found);
    let expected = &models[acknowledged];
    acknowledged + at.unwrap_or_else(|| {
        panic!(
            "after step {acknowledged}: {found:?}, expected {expected:?} or later of {models:#?}"
        )
    })
}

/// Checks every possible state after each call. Returns their number, and a sample of states with
/// their models.
fn check_all(
    start: &Image,
    trace: &[Event],
    models: &[Model],
    random: &mut Rng,
) -> (usize, Vec<(Image, Model)>) {
    let mut disk = Disk::of(start);
    let (mut acknowledged, mut count) = (0, 0);
    let mut sample = Vec::new();
    // Many cuts leave the same bytes, which are opened only once.
    let mut checked = BTreeMap::new();
    for event in trace {
        disk.apply(event);
        if let Event::Acknowledged(step) = event {
            acknowledged = *step;
            checked.clear();
        }
        for image in disk.states(random) {
            let known = checked.entry(image.clone());
            let at = *known.or_insert_with(|| check(&image, acknowledged, models));
            count += 1;
            if random.u64(..).is_multiple_of(64) {
                sample.push((image, models[at].clone()));
            }
        }
    }
    (count, sample)
}

#[test]
fn after_any_power_cut_all_acknowledged_steps_are_there_and_no_other_data_is_changed() {
    let mut total = 0;
    let seeds = keystead_harness::times("KEYSTEAD_WAL_SEEDS", 2, 6);
    let required = 1_700 * seeds as usize;
    // Some seeds write little, so further ones make up for them.
    for (done, seed) in (0..2 * seeds).zip(keystead_harness::seed()..) {
        if done >= seeds && total > required {
            break;
        }
        println!("seed {seed}");
        let mut random = Rng::with_seed(seed);
        let (steps, models) = adapt(&random_steps(&mut random, 40), &Model::default());
        let files = Memory::default();
        run(&files, &steps, 1 + seed as usize % 4);
        let (count, sample) = check_all(&Image::new(), &files.trace(), &models, &mut random);
        total += count;
        // A second cut, after the log continued from the state of the first one.
        for (image, model) in sample.iter().take(25) {
            let (steps, models) = adapt(&random_steps(&mut random, 6), model);
            let files = Memory::of(image);
            run(&files, &steps, 2);
            total += check_all(image, &files.trace(), &models, &mut random).0;
        }
    }
    println!("{total} states");
    assert!(total > required, "only {total} states were checked");
}

#[test]
fn a_failed_call_acknowledges_nothing_and_loses_no_acknowledged_step() {
    let mut random = Rng::with_seed(keystead_harness::seed());
    let (steps, models) = adapt(&random_steps(&mut random, 30), &Model::default());
    let files = Memory::default();
    run(&files, &steps, 3);
    let calls = files.calls();
    let mut failures = 0;
    for (after, once) in (0..calls).flat_map(|after| [(after, true), (after, false)]) {
        let kind = if after % 2 == 0 {
            std::io::ErrorKind::Other
        } else {
            std::io::ErrorKind::PermissionDenied
        };
        let files = Memory::default();
        files.fail(Fault { after, once, kind });
        let (wal, _) = open(&files);
        submit_all(&wal, &files, &steps, 3);
        failures += usize::from(wal.failure().is_some());
        drop(wal);
        let acknowledged = |event: &Event| {
            if let Event::Acknowledged(step) = event {
                Some(*step)
            } else {
                None
            }
        };
        let acknowledged = files
            .trace()
            .iter()
            .filter_map(acknowledged)
            .next_back()
            .unwrap_or(0);

        let mut disk = Disk::default();
        files.trace().iter().for_each(|event| disk.apply(event));
        for image in disk.states(&mut random) {
            check(&image, acknowledged, &models);
        }
        // After a failed sync, a new process on the same machine still sees the cached pages.
        // Everything that it recovers must also survive a power cut.
        files.heal();
        let (wal, recovered) = open(&files);
        let found = Model::of(&wal, recovered.vote);
        drop(wal);
        let mut disk = Disk::default();
        files.trace().iter().for_each(|event| disk.apply(event));
        let left = check(
            &disk.cut(disk.renaming.len(), &|_, _| false),
            acknowledged,
            &models,
        );
        assert_eq!(models[left], found, "call {after} failed, once: {once}");
        let is_rename = |event: &&Event| matches!(event, Event::Rename { .. });
        let unsynced = disk.renaming.iter().find(is_rename);
        assert!(unsynced.is_none(), "the log relies on {unsynced:?}");
    }
    assert!(
        failures > calls,
        "only {failures} of {calls} calls shut the log"
    );
}

#[test]
fn a_log_that_cannot_prepare_a_segment_reports_that_before_it_needs_one() {
    let files = Memory::default();
    files.fail(Fault {
        after: 0,
        once: false,
        kind: std::io::ErrorKind::Other,
    });
    let (wal, _) = open(&files);
    let began = std::time::Instant::now();
    while wal.failure().is_none() {
        assert!(began.elapsed().as_secs() < 60, "the failure stays hidden");
        std::thread::yield_now();
    }
}

#[test]
fn a_log_without_space_for_its_next_segment_waits_and_can_be_closed() {
    let full = Fault {
        after: 0,
        once: false,
        kind: std::io::ErrorKind::StorageFull,
    };
    for heals in [true, false] {
        let files = Memory::default();
        files.fail(full);
        let (wal, _) = open(&files);
        while !wal.lacks_space() {
            std::thread::yield_now();
        }
        let (done, wait) = super::done();
        wal.append(vec![super::entry(1, 1, 10)], done)
            .expect("queued");
        if heals {
            files.heal();
            assert!(wait().is_ok());
            assert!(!wal.lacks_space() && wal.failure().is_none());
        } else {
            wal.close();
            assert!(wait().is_err(), "the log was closed while the entry waited");
        }
    }
}

#[test]
fn a_log_without_space_to_remove_or_recycle_a_segment_does_so_later() {
    let files = Memory::default();
    let (wal, _) = open(&files);
    let entries = |indexes: std::ops::Range<u64>| indexes.map(|index| super::entry(1, index, 600));
    // The first round frees the small segments, which are removed, and the second one those that
    // are recycled.
    for first in [0, 30] {
        entries(first..first + 30).for_each(|entry| super::append(&wal, vec![entry]));
        let refused = files.refused_unlinks();
        files.set_directory_full(true);
        wal.purge(super::id(1, first + 28)).expect("queued");
        super::settle(&wal);
        let began = std::time::Instant::now();
        while files.refused_unlinks() == refused || !wal.lacks_space() {
            assert!(began.elapsed().as_secs() < 60, "{:?}", wal.failure());
            std::thread::yield_now();
        }
        files.set_directory_full(false);
    }
    entries(60..90).for_each(|entry| super::append(&wal, vec![entry]));
    assert!(wal.failure().is_none());
    drop(wal);
    let read = open(&files).0.read(0..u64::MAX, usize::MAX);
    assert_eq!(read.expect("readable"), Vec::from_iter(entries(59..90)));
}

#[test]
fn a_batch_larger_than_its_segment_waits_for_space_and_loses_nothing() {
    let full = Fault {
        after: 0,
        once: false,
        kind: std::io::ErrorKind::StorageFull,
    };
    let large = 3 * super::options().segment_bytes as usize;
    for heals in [true, false] {
        let files = Memory::default();
        let (wal, _) = open(&files);
        let (done, wait) = super::done();
        wal.append(vec![super::entry(1, 1, 10)], done)
            .expect("queued");
        assert!(wait().is_ok());
        // The next segment exists, so only its enlargement lacks space.
        while wal.counters().segments_created < 2 {
            std::thread::yield_now();
        }
        files.fail(full);
        let (done, wait) = super::done();
        wal.append(vec![super::entry(1, 2, large)], done)
            .expect("queued");
        while !wal.lacks_space() {
            std::thread::yield_now();
        }
        if heals {
            files.heal();
            assert!(wait().is_ok());
            assert!(wal.failure().is_none());
            wal.close();
        } else {
            wal.close();
            assert!(wait().is_err(), "the log was closed while the entry waited");
            files.heal();
        }
        let (wal, recovered) = open(&files);
        let last = 1 + u64::from(heals);
        assert_eq!(recovered.last, Some(super::id(1, last)));
        let read = wal.read(1..3, usize::MAX).expect("readable");
        assert_eq!(read.len() as u64, last);
        assert!(
            read.iter()
                .skip(1)
                .all(|entry| entry.payload.len() == large)
        );
        let (done, wait) = super::done();
        wal.append(vec![super::entry(1, last + 1, 10)], done)
            .expect("queued");
        assert!(wait().is_ok(), "the log continues");
    }
}

#[test]
fn after_a_failure_every_call_is_refused() {
    let files = Memory::default();
    let (wal, _) = open(&files);
    super::append(&wal, vec![super::entry(1, 1, 10)]);
    settle(&wal);
    files.fail(Fault {
        after: files.calls(),
        once: false,
        kind: std::io::ErrorKind::Other,
    });
    let (done, wait) = super::done();
    wal.append(vec![super::entry(1, 2, 10)], done)
        .expect("queued");
    assert!(wait().is_err());
    assert!(wal.failure().is_some());
    assert_eq!(wal.synced_index(), Some(1));
    let unused = || Box::new(|_| panic!("not called"));
    assert!(wal.append(vec![super::entry(1, 3, 10)], unused()).is_err());
    assert!(wal.save_vote("vote".into(), unused()).is_err());
    assert!(wal.barrier(unused()).is_err());
    assert!(wal.truncate_after(None).is_err());
    assert!(wal.purge(super::id(1, 1)).is_err());
}
