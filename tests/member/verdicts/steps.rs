//! Lets each step of a command fail in turn, and finds the runs that claim a false success.

use std::process::Output;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

/// The time limit of a command that should not reach it.
const PATIENCE: Duration = Duration::from_secs(60);
/// The first time limit of a command whose step fails. It doubles while it passes before that step.
const FIRST_LIMIT: Duration = Duration::from_millis(250);
/// A request that is made more often is a poll, whose later repetitions add nothing.
const MAX_REPETITIONS: usize = 3;

/// What happens to a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Error,
    Hang,
    /// What it asks for is not found.
    Nothing,
}

pub(super) const ALL_FAULTS: &[Fault] = &[Fault::Error, Fault::Hang, Fault::Nothing];

/// The steps of one run of a command. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Steps(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    taken: Vec<String>,
    plan: Option<Plan>,
    limit: Option<Duration>,
    is_healed: bool,
    has_ended: bool,
}

/// The fault affects a step from its `number`-th repetition on, so that a retry does not hide it.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub step: String,
    pub number: usize,
    pub fault: Fault,
}

/// How one run has ended.
pub(super) struct Trial {
    pub output: Output,
    /// Whether success was true. It means nothing after a failure.
    pub is_true: bool,
}

impl Steps {
    /// Records a step, and returns its fault.
    pub(crate) fn take(&self, step: &str) -> Option<Fault> {
        if !self.state().has_ended {
            self.state().taken.push(step.to_owned());
        }
        let plan = self.plan().filter(|it| it.step == step && self.has_hit());
        plan.map(|it| it.fault).filter(|_| !self.state().is_healed)
    }

    /// Stops recording. A fault that has happened stays, also for the command that finds the truth.
    pub(super) fn end(&self) {
        self.state().has_ended = true;
    }

    /// Lets all later steps succeed.
    pub(crate) fn heal(&self) {
        self.state().is_healed = true;
    }

    pub(super) fn plan(&self) -> Option<Plan> {
        self.state().plan.clone()
    }

    /// Whether the planned fault has happened.
    pub(super) fn has_hit(&self) -> bool {
        let State { taken, plan, .. } = &*self.state();
        let count = |plan: &Plan| taken.iter().filter(|it| **it == plan.step).count();
        plan.as_ref().is_some_and(|it| count(it) >= it.number)
    }

    /// The option that limits the time of the command.
    pub(super) fn timeout_option(&self) -> String {
        let limit = self.state().limit.unwrap_or(PATIENCE);
        format!("--command-timeout={}ms", limit.as_millis())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread has panicked")
    }
}

impl Trial {
    /// Calls `is_true` only after a success.
    pub(super) fn of(output: Output, is_true: impl FnOnce() -> bool) -> Trial {
        let is_true = output.status.success() && is_true();
        Trial { output, is_true }
    }

    /// The lines that say what is not known.
    fn reservations(&self) -> Vec<String> {
        let errors = String::from_utf8_lossy(&self.output.stderr);
        let is_one = |line: &&str| line.starts_with("Not checked:") || line.starts_with("Warning:");
        errors.lines().filter(is_one).map(str::to_owned).collect()
    }
}

/// Runs one trial after the other.
#[track_caller]
pub(super) fn sweep(faults: &[Fault], run: impl Fn(&Steps) -> Trial) {
    let plans = plans(faults, &run);
    judge(
        plans
            .iter()
            .map(|plan| (plan, attempt(plan, &run)))
            .collect(),
    );
}

/// For trials that share nothing, and mostly wait.
#[track_caller]
pub(super) fn sweep_at_once(faults: &[Fault], run: impl Fn(&Steps) -> Trial + Sync) {
    let (plans, run) = (plans(faults, &run), &run);
    judge(thread::scope(|scope| {
        let start = |plan| scope.spawn(move || (plan, attempt(plan, run)));
        let running = Vec::from_iter(plans.iter().map(start));
        Vec::from_iter(running.into_iter().map(|it| it.join().expect("a trial")))
    }));
}

/// Learns the steps from a run without a fault, which must succeed without reservations.
#[track_caller]
fn plans(faults: &[Fault], run: &impl Fn(&Steps) -> Trial) -> Vec<Plan> {
    let steps = Steps::default();
    let control = run(&steps);
    let is_clean = control.is_true && control.reservations().is_empty();
    assert!(is_clean, "without a fault: {:?}", control.output);

    let (taken, mut plans) = (steps.state().taken.clone(), Vec::new());
    for (index, step) in taken.iter().enumerate() {
        let number = taken[..=index].iter().filter(|it| *it == step).count();
        let faults = faults.iter().filter(|_| number <= MAX_REPETITIONS);
        plans.extend(faults.map(|&fault| Plan {
            step: step.clone(),
            number,
            fault,
        }));
    }
    plans
}

/// `None` if the command has succeeded without the step, as when it chose another member.
fn attempt(plan: &Plan, run: &impl Fn(&Steps) -> Trial) -> Option<Trial> {
    let mut limit = FIRST_LIMIT;
    loop {
        let steps = Steps::default();
        steps.state().plan = Some(plan.clone());
        steps.state().limit = Some(limit);
        let trial = run(&steps);
        if steps.has_hit() {
            return Some(trial);
        }
        if trial.is_true {
            return None;
        }
        limit *= 2;
        assert!(limit < PATIENCE, "before {plan:?}: {:?}", trial.output);
    }
}

#[track_caller]
fn judge(trials: Vec<(&Plan, Option<Trial>)>) {
    let (planned, mut false_successes) = (trials.len(), Vec::new());
    let trials = Vec::from_iter(
        trials
            .into_iter()
            .filter_map(|(plan, it)| Some((plan, it?))),
    );
    for (plan, trial) in &trials {
        if trial.output.status.success() && !trial.is_true && trial.reservations().is_empty() {
            false_successes.push(format!("{plan:?}: {:?}", trial.output));
        }
    }
    println!("{} of {planned} faults have happened", trials.len());
    assert!(false_successes.is_empty(), "{}", false_successes.join("\n"));
    let has_failed = trials.iter().any(|(_, it)| !it.output.status.success());
    assert!(has_failed, "no fault has had any effect");
}
