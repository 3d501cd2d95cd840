//! With `KEYSTEAD_TRACE`, prints each message that the simulated store receives or sends, with its
//! virtual time. Two runs with the same seed must print the same.

use std::env;
use std::sync::LazyLock;
use std::time::UNIX_EPOCH;

use keystead_harness::{is_long, seed};

use super::{assert_passed, isolated, test_binary};

const VARIABLE: &str = "KEYSTEAD_TRACE";
const PREFIX: &str = "trace: ";

/// Short tests that cover the three simulated networks, overload, and the time in keys and values.
/// The long run compares all tests.
const SAMPLE: [&str; 4] = [
    "simulation::availability::overload::a_rolling_restart_at_half_load_costs_no_session_and_one_dial_per_move",
    "simulation::barriers::barriers_keep_their_invariants",
    "simulation::line::closing_a_session_ends_only_the_calls_that_use_it",
    "simulation::outages::deadlines::callers_share_a_grant_but_each_has_its_own_deadline",
];

pub(in crate::simulation) fn record(method: &str, data: &[u8]) {
    static IS_ENABLED: LazyLock<bool> = LazyLock::new(|| env::var_os(VARIABLE).is_some());
    // Reading the clock advances it, and tracing must not change the run.
    let time = UNIX_EPOCH.elapsed().expect("it is past 1970");
    if *IS_ENABLED {
        println!("{PREFIX}{time:.3?} {method} {}", data.escape_ascii());
    }
}

#[test]
fn a_seed_always_gives_the_same_run() {
    let seed = seed();
    let tests = match is_long() {
        true => all_tests(),
        false => SAMPLE.map(String::from).into(),
    };
    for test in tests {
        let (first, second) = (trace(&test, seed), trace(&test, seed));
        for line in 0..first.len().max(second.len()) {
            assert_eq!(first.get(line), second.get(line), "line {line} of {test}");
        }
    }
}

#[test]
fn another_seed_gives_another_run() {
    let [.., test] = SAMPLE;
    assert_ne!(trace(test, 1), trace(test, 2));
}

fn all_tests() -> Vec<String> {
    let mut command = test_binary();
    let output = command.args(["--list", "--skip", "::replay::"]).output();
    let list = String::from_utf8(output.expect("the binary exists").stdout).expect("it is text");
    let names = list.lines().filter_map(|it| it.strip_suffix(": test"));
    let simulations = names.filter(|it| it.starts_with("simulation::"));
    let tests = Vec::from_iter(simulations.map(String::from));
    assert!(tests.len() > SAMPLE.len(), "{list}");
    tests
}

/// Runs `test` at the size of the short run.
fn trace(test: &str, seed: u64) -> Vec<String> {
    let mut command = isolated(test, seed);
    command.env(VARIABLE, "1").env_remove("KEYSTEAD_TEST_LONG");
    let output = command.output().expect("the binary exists");
    assert_passed(test, seed, &output);
    let stdout = String::from_utf8_lossy(&output.stdout);
    let lines = stdout.lines().filter_map(|it| it.strip_prefix(PREFIX));
    lines.map(String::from).collect()
}
