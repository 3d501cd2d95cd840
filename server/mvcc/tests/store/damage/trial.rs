//! The trial of one seed.

use std::path::{Path, PathBuf};

use fastrand::Rng;
use keystead_harness::StoreFiles;

use super::member::Member;
use super::program::{Entry, Program, Step};
use super::results::{Comparison, assert_reports_damage};

/// How a trial has ended without a wrong result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// No result was affected.
    Harmless,
    /// Some results were errors.
    Reported,
    /// The store did not open.
    Refused,
    /// The store opened, and said that it differs from its manifest.
    Mismatch,
}

pub const OUTCOMES: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Running,
    Stopped,
    Killed,
}

pub fn damaged_dir(dir: &Path) -> PathBuf {
    dir.join("damaged")
}

/// Panics if a result is wrong. `announce` gets the description of the damage before the store is
/// used again.
pub fn run(seed: u64, dir: &Path, announce: impl Fn(&str)) -> Outcome {
    let mut random = Rng::with_seed(seed);
    let mut program = Program::new(random.fork());
    let options = program.options();
    let mut trial = Trial {
        damaged: Member::new(damaged_dir(dir), &options),
        twin: Member::new(dir.join("twin"), &options),
        random: random.fork(),
        has_failed: false,
        may_spread: false,
    };

    let mut files = StoreFiles::of(&trial.damaged.dir);
    let state = [State::Running, State::Stopped, State::Killed][random.usize(..3)];
    let mut steps = program.steps(random.usize(20..150));
    if state == State::Stopped {
        steps.extend([Step::Flush, Step::Checkpoint]);
    }
    for step in steps {
        trial.run(&step);
        if !matches!(step, Step::Apply(_)) {
            files.remember();
        }
    }
    assert!(!trial.has_failed, "an intact store reports damage");

    if state != State::Running {
        trial.damaged.kill();
    }
    let damage = files.damage(random.u64(..));
    announce(&format!("{state:?}, {damage}"));
    trial.may_spread = damage.contains("free list") || damage.contains("meta page");
    match trial.use_store(state, &mut program) {
        Err(outcome) => outcome,
        Ok(()) if trial.has_failed => Outcome::Reported,
        Ok(()) => Outcome::Harmless,
    }
}

struct Trial {
    damaged: Member,
    twin: Member,
    random: Rng,
    /// Whether the damaged store has returned an error.
    has_failed: bool,
    /// Whether the damage can make a later commit overwrite a page that is in use.
    may_spread: bool,
}

impl Trial {
    /// Ends early with an outcome after which a member would not serve.
    fn use_store(&mut self, state: State, program: &mut Program) -> Result<(), Outcome> {
        if state != State::Running {
            self.restart()?;
        }
        // In the other trials, a write is the first to meet the damage.
        let has_passed_scrub = self.random.bool() && self.scrub_and_read();

        let mut steps = program.steps(self.random.usize(..20));
        let compaction = Step::Apply(Entry::Compact(self.random.i64(0..30)));
        steps.extend([compaction, Step::Flush, Step::Compact(usize::MAX)]);
        for step in &steps {
            self.run(step);
        }
        assert!(
            !has_passed_scrub || !self.has_failed || self.may_spread,
            "the scrub has missed what a write has found"
        );
        self.compare();

        if self.random.bool() {
            self.run(&Step::Defragment);
        }
        self.restart()?;
        self.compare();
        Ok(())
    }

    fn restart(&mut self) -> Result<(), Outcome> {
        self.twin.start().expect("the twin opens");
        if let Err(error) = self.damaged.start() {
            assert_reports_damage("the start", &error);
            return Err(Outcome::Refused);
        }
        if !self.damaged.store().has_mismatch() {
            return Ok(());
        }

        // Its index may be wrong. The member serves only if no healthy majority remains, and the
        // store is never copied, even after a checkpoint has hidden the cause from the next start.
        self.run(&Step::Checkpoint);
        if self.damaged.start().is_ok() {
            assert!(self.damaged.store().export().is_err(), "it is exported");
            assert!(self.damaged.run(&Step::Defragment).is_err(), "it is copied");
        }
        Err(Outcome::Mismatch)
    }

    /// Returns whether the step has succeeded in the damaged store.
    fn run(&mut self, step: &Step) -> bool {
        self.twin.run(step).expect("the twin is intact");
        let failure = self.damaged.run(step).err();
        if let Some(error) = &failure {
            assert_reports_damage("a write", error);
            self.has_failed = true;
        }
        failure.is_none()
    }

    /// Returns whether the scrub has found nothing.
    fn scrub_and_read(&mut self) -> bool {
        let scrubbed = self.damaged.store().scrub();
        self.compare_by(|comparison| comparison.reads());
        match &scrubbed {
            Ok(_) => assert!(
                !self.has_failed,
                "the scrub has missed what a read has found"
            ),
            Err(error) => {
                assert_reports_damage("the scrub", error);
                self.has_failed = true;
            }
        }
        scrubbed.is_ok()
    }

    fn compare(&mut self) {
        let is_flushed = self.run(&Step::Flush);
        self.compare_by(|comparison| {
            comparison.reads();
            comparison.compaction_hashes();
            if is_flushed {
                comparison.exports();
            }
        });
    }

    fn compare_by(&mut self, compare: impl FnOnce(&mut Comparison<'_>)) {
        let mut comparison = Comparison {
            damaged: self.damaged.store(),
            twin: self.twin.store(),
            random: &mut self.random,
            has_failed: false,
        };
        compare(&mut comparison);
        self.has_failed |= comparison.has_failed;
    }
}
