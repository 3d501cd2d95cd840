//! A simple model of a log, and random operations that run on both the model and a log.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestRunner;

use super::super::{Entry, EntryId, Options, Wal, WalError};
use super::memory::Memory;
use super::{done, entry, id, open, options, settle};

/// An operation that changes the log.
#[derive(Clone, Debug)]
pub(super) enum Step {
    Append(Vec<Entry>),
    Truncate(Option<u64>),
    Purge(EntryId),
    Vote(Bytes),
}

/// The contents of a log.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct Model {
    pub vote: Option<Bytes>,
    pub purged: Option<EntryId>,
    pub entries: BTreeMap<u64, Entry>,
}

/// Short, so that failures are easy to compare.
impl fmt::Debug for Model {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "vote {:?}, purged {:?}, entries", self.vote, self.purged)?;
        let mut entries = self.entries.values();
        entries.try_for_each(|Entry { id, payload }| {
            write!(f, " {}.{}:{}", id.term, id.index, payload.len())
        })
    }
}

impl Model {
    pub(super) fn last(&self) -> Option<EntryId> {
        self.entries
            .values()
            .next_back()
            .map(|entry| entry.id)
            .or(self.purged)
    }

    pub(super) fn apply(&mut self, step: &Step) {
        match step {
            Step::Append(entries) => {
                self.entries
                    .extend(entries.iter().map(|entry| (entry.id.index, entry.clone())));
            }
            Step::Truncate(None) => self.entries.clear(),
            Step::Truncate(Some(last_kept)) => drop(self.entries.split_off(&(last_kept + 1))),
            Step::Purge(upto) => {
                self.entries = self.entries.split_off(&(upto.index + 1));
                self.purged = Some(*upto);
            }
            Step::Vote(vote) => self.vote = Some(vote.clone()),
        }
    }

    /// The contents of an open log, read through its methods.
    pub(super) fn of(wal: &Wal, vote: Option<Bytes>) -> Model {
        let entries = wal.read(0..u64::MAX, usize::MAX).expect("read");
        let entries = entries
            .into_iter()
            .map(|entry| (entry.id.index, entry))
            .collect();
        Model {
            vote,
            purged: wal.purged(),
            entries,
        }
    }
}

/// Passes the step to the log. `acknowledge` is called when the step is durable.
pub(super) fn submit(
    wal: &Wal,
    step: &Step,
    acknowledge: impl FnOnce() + Send + 'static,
) -> Result<(), WalError> {
    let done = Box::new(move |result: std::io::Result<()>| {
        if result.is_ok() {
            acknowledge();
        }
    });
    match step {
        Step::Append(entries) => wal.append(entries.clone(), done),
        Step::Vote(vote) => wal.save_vote(vote.clone(), done),
        Step::Truncate(last_kept) => wal
            .truncate_after(*last_kept)
            .and_then(|()| wal.barrier(done)),
        Step::Purge(upto) => wal.purge(*upto).and_then(|()| wal.barrier(done)),
    }
}

/// A random step, before it is adapted to the log's contents.
#[derive(Clone, Copy, Debug)]
pub(super) enum RandomStep {
    Append {
        entries: u64,
        len: usize,
    },
    /// Removes this many sixteenths of the entries from the end.
    Truncate(u64),
    /// Purges this many sixteenths of the entries. More than sixteen purges beyond the last entry.
    Purge(u64),
    Vote(u8),
}

impl RandomStep {
    pub(super) fn adapt(self, model: &Model, term: u64) -> Option<Step> {
        let next = model.last().map_or(1, |last| last.index + 1);
        let held = model.entries.len() as u64;
        match self {
            RandomStep::Append { entries, len } => Some(Step::Append(
                (next..next + entries)
                    .map(|index| entry(term, index, len))
                    .collect(),
            )),
            RandomStep::Truncate(_) if held == 0 => None,
            RandomStep::Truncate(share) => {
                Some(Step::Truncate((next - 1).checked_sub(held * share / 16)))
            }
            RandomStep::Purge(share) if share > 16 => Some(Step::Purge(id(term, next + share))),
            RandomStep::Purge(_) if held == 0 => None,
            RandomStep::Purge(share) => model
                .entries
                .values()
                .nth((held * share / 16) as usize)
                .map(|it| Step::Purge(it.id)),
            RandomStep::Vote(vote) => Some(Step::Vote(vec![vote; usize::from(vote % 32)].into())),
        }
    }
}

/// Adapts the steps one after the other. Also returns the model before the first step and after
/// each one.
pub(super) fn adapt(random_steps: &[RandomStep], start: &Model) -> (Vec<Step>, Vec<Model>) {
    let mut model = start.clone();
    let (mut steps, mut models) = (Vec::new(), vec![model.clone()]);
    let first_term = start.last().map_or(0, |last| last.term) + 1;
    for (term, random_step) in (first_term..).zip(random_steps) {
        let Some(step) = random_step.adapt(&model, term) else {
            continue;
        };
        model.apply(&step);
        steps.push(step);
        models.push(model.clone());
    }
    (steps, models)
}

pub(super) fn random_step() -> impl Strategy<Value = RandomStep> {
    prop_oneof![
        8 => (1..6u64, 0..1500usize).prop_map(|(entries, len)| RandomStep::Append { entries, len }),
        1 => (1..3u64, 4_000..20_000usize).prop_map(|(entries, len)| RandomStep::Append { entries, len }),
        2 => (0..17u64).prop_map(RandomStep::Truncate),
        4 => (8..17u64).prop_map(RandomStep::Purge),
        1 => (17..20u64).prop_map(RandomStep::Purge),
        2 => any::<u8>().prop_map(RandomStep::Vote),
    ]
}

/// A batch and the cache each hold at most one entry, a few, or all.
fn any_options() -> impl Strategy<Value = Options> {
    let bytes = || select(&[2, 2 << 10, 1 << 20]);
    (bytes(), bytes()).prop_map(|(batch_bytes_max, recent_bytes_max)| Options {
        batch_bytes_max,
        recent_bytes_max,
        ..options()
    })
}

#[test]
fn a_log_matches_the_model_through_restarts_and_recycling() {
    let recycled = AtomicU64::new(0);
    let program = proptest::collection::vec(
        (
            proptest::collection::vec(random_step(), 1..40),
            any::<bool>(),
            any_options(),
        ),
        1..6,
    );
    let mut runner = TestRunner::new(ProptestConfig {
        cases: 150,
        failure_persistence: None,
        ..Default::default()
    });
    let ran = runner.run(&program, |sessions| {
        let files = Memory::default();
        let mut model = Model::default();
        for (random_steps, wait_for_each, options) in sessions {
            let (wal, recovered) = Wal::open(Arc::new(files.clone()), options).expect("open");
            prop_assert_eq!(&Model::of(&wal, recovered.vote), &model);
            prop_assert_eq!(recovered.last, model.last());
            let (steps, models) = adapt(&random_steps, &model);
            for (step, model) in steps.iter().zip(&models[1..]) {
                submit(&wal, step, || ()).expect("accepted");
                if wait_for_each {
                    settle(&wal);
                }
                prop_assert_eq!(wal.last(), model.last());
                prop_assert_eq!(&Model::of(&wal, model.vote.clone()), model);
            }
            settle(&wal);
            model = models.last().cloned().unwrap_or_default();
            prop_assert_eq!(wal.synced_index(), model.last().map(|last| last.index));
            recycled.fetch_add(wal.counters().segments_recycled, Relaxed);
        }
        Ok(())
    });
    ran.expect("the log and the model agree");
    assert!(
        recycled.load(Relaxed) > 500,
        "only {recycled:?} segments were recycled: the test misses its point"
    );
}

#[test]
fn operations_queued_together_keep_their_order() {
    let files = Memory::default();
    let (wal, _) = open(&files);
    let random_steps = [
        RandomStep::Append {
            entries: 5,
            len: 100,
        },
        RandomStep::Vote(3),
        RandomStep::Truncate(8),
        RandomStep::Append {
            entries: 5,
            len: 200,
        },
        RandomStep::Purge(4),
        RandomStep::Vote(9),
        RandomStep::Truncate(16),
        RandomStep::Append {
            entries: 1,
            len: 300,
        },
    ];
    let (steps, models) = adapt(&random_steps, &Model::default());
    let (first, wait) = done();
    wal.barrier(first).expect("barrier");
    for step in &steps {
        submit(&wal, step, || ()).expect("accepted");
    }
    wait().expect("durable");
    drop(wal);
    let (wal, recovered) = open(&files);
    assert_eq!(Some(&Model::of(&wal, recovered.vote)), models.last());
}
