//! Generated damage. A seed builds two equal stores, damages the files of one, and then uses both.
//! Each result of the damaged store must equal that of its twin, or be an error that reports
//! damage. `KEYSTEAD_DAMAGES` sets the number of seeds.
//!
//! LMDB may end the process on a damaged page, so the trials run in a subprocess.

mod member;
mod program;
mod results;
mod trial;

use std::collections::BTreeMap;
use std::env;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use keystead_harness::{is_long, seed, times};

const SEEDS: u64 = 400;
const LONG_SEEDS: u64 = 20_000;
/// A trial takes a fraction of a second, unless LMDB follows a cycle of pages.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(120);

const SUBPROCESS: &str = "damage::subprocess_that_runs_trials";
/// The environment variables that give the subprocess its directory and its seeds.
const DIR: &str = "KEYSTEAD_TEST_TRIALS_IN";
const FIRST_SEED: &str = "KEYSTEAD_TEST_TRIALS_FROM";
const END_SEED: &str = "KEYSTEAD_TEST_TRIALS_UNTIL";

#[test]
fn each_result_of_a_damaged_store_is_right_or_reports_the_damage() {
    let first = seed();
    let end = first + times("KEYSTEAD_DAMAGES", SEEDS, LONG_SEEDS);
    let mut summary = Summary {
        next: first,
        ..Summary::default()
    };
    while summary.next < end {
        summary.run_until(end);
    }

    println!("{:#?}", summary.outcomes);
    let failures = summary.failures;
    assert!(
        failures.is_empty(),
        "{} of {} trials failed; replay one with KEYSTEAD_DAMAGES=1 and its seed:\n{}",
        failures.len(),
        end - first,
        failures.join("\n")
    );
    if is_long() && end - first >= LONG_SEEDS {
        assert_eq!(summary.outcomes.len(), trial::OUTCOMES + 1);
    }
}

#[test]
#[ignore = "the test above runs it in a separate process"]
fn subprocess_that_runs_trials() {
    let variable = |name| env::var(name).expect("the test above sets it");
    let dir = PathBuf::from(variable(DIR));
    let [first, end] = [FIRST_SEED, END_SEED].map(|name| variable(name).parse().expect("a seed"));
    // End the line that the test runner has begun.
    println!();
    for seed in first..end {
        let outcome = trial::run(seed, &dir, |damage| println!("damage: {damage}"));
        println!("outcome: {outcome:?}");
        fs::remove_dir_all(&dir).expect("the stores are removed");
    }
}

#[derive(Default)]
struct Summary {
    /// The seed of the next trial.
    next: u64,
    outcomes: BTreeMap<String, u64>,
    failures: Vec<String>,
}

impl Summary {
    /// Runs trials in one subprocess, until the seed `end` or until that process dies.
    fn run_until(&mut self, end: u64) {
        // The trials would spend most of their time in syncs on a disk.
        let scratch = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        let scratch = scratch.expect("a directory");
        let (dir, log) = (scratch.path().join("stores"), scratch.path().join("log"));
        let mut process = Command::new(env::current_exe().expect("this test has a binary"))
            .args([SUBPROCESS, "--exact", "--ignored", "--nocapture"])
            .env(DIR, &dir)
            .env(FIRST_SEED, self.next.to_string())
            .env(END_SEED, end.to_string())
            .env("RUST_BACKTRACE", "0")
            .current_dir(scratch.path())
            .stdout(Stdio::piped())
            .stderr(File::create(&log).expect("a log file"))
            .spawn()
            .expect("the subprocess starts");

        let stdout = BufReader::new(process.stdout.take().expect("a pipe"));
        let (sender, lines) = channel();
        thread::spawn(move || stdout.lines().try_for_each(|line| sender.send(line)));
        let mut damage = None;
        loop {
            let line = match lines.recv_timeout(TRIAL_TIMEOUT) {
                Ok(line) => line.expect("a line of text"),
                Err(RecvTimeoutError::Timeout) => break process.kill().expect("it is killed"),
                Err(RecvTimeoutError::Disconnected) => break,
            };
            match line.split_once(": ") {
                Some(("damage", description)) => damage = Some(description.to_owned()),
                Some(("outcome", outcome)) => {
                    damage = None;
                    self.pass(outcome);
                }
                _ => {}
            }
        }

        let status = process.wait().expect("the subprocess has ended");
        if self.next == end {
            return;
        }
        let log = fs::read_to_string(log).expect("the log is readable");
        let damage = damage.unwrap_or_else(|| panic!("seed {} fails intact: {log}", self.next));
        if status.signal().is_some() && has_reported_fault(&log, &dir) {
            return self.pass("Crashed");
        }
        let cause = log.trim().replace('\n', " ");
        let failure = format!("KEYSTEAD_SEED={}: {damage}: {status}: {cause}", self.next);
        self.failures.push(failure);
        self.next += 1;
    }

    fn pass(&mut self, outcome: &str) {
        *self.outcomes.entry(outcome.to_owned()).or_default() += 1;
        self.next += 1;
    }
}

/// Whether a process that has died has left one line about damage, and the marker.
fn has_reported_fault(log: &str, dir: &Path) -> bool {
    let marker = member::crash_marker(&trial::damaged_dir(dir));
    log.lines().count() == 1 && log.contains("damaged") && marker.is_file()
}
