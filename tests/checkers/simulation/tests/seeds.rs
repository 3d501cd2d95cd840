//! Runs sets of seeds. Their output is not captured, so that the test prints the seeds, the
//! coverage and, for a failed seed, the command that repeats it.

use std::process::{Command, ExitStatus};

use keystead_harness::{is_long, skip_unless_long, times};

const SIMULATION: &str = env!("CARGO_BIN_EXE_keystead-simulation");

fn simulate(arguments: &[&str]) -> ExitStatus {
    let status = Command::new(SIMULATION).args(arguments).status();
    status.expect("the simulation is built with its tests")
}

#[test]
fn a_seed_always_gives_the_same_run() {
    let seeds: &[&str] = if is_long() { &["3", "4"] } else { &["4"] };
    for &seed in seeds {
        let run = || {
            let output = Command::new(SIMULATION).args(["--seed", seed]).output();
            String::from_utf8(output.expect("the simulation is built").stdout)
                .expect("the output is text")
        };
        let first = run();
        assert!(first.contains(" trace="), "{first}");
        assert_eq!(run(), first);
    }
}

/// `tests/checkers/failpoints/run` requires that this test fails while certain bugs are enabled.
#[test]
fn a_few_seeds_keep_the_rules() {
    let seeds = times("KEYSTEAD_SIMULATION_SEEDS", 3, 8).to_string();
    assert!(simulate(&["--fixed", &seeds, "--fresh", "0", "--stop"]).success());
}

#[test]
fn a_healthy_majority_serves_under_pairs_of_faults() {
    let fresh = if is_long() { "200" } else { "0" };
    assert!(simulate(&["--pairs", "--fixed", "6", "--fresh", fresh]).success());
}

#[test]
fn a_new_leader_reads_what_only_its_predecessor_knew_to_be_committed() {
    for seed in 1..=4 {
        assert!(simulate(&["--new-leader", "--seed", &seed.to_string()]).success());
    }
}

#[test]
fn overlapping_reads_see_every_write_that_was_acknowledged_before_them() {
    for seed in 1..=4 {
        assert!(simulate(&["--overlapping-reads", "--seed", &seed.to_string()]).success());
    }
}

/// The leader has a connection for the log from an earlier term, and its first append is lost.
#[test]
fn a_member_gets_the_log_soon_after_its_host_has_lost_power() {
    for seed in ["202566025", "258957457", "723458917"] {
        assert!(simulate(&["--seed", seed]).success());
    }
}

#[test]
fn every_operation_stays_within_its_round_trips_and_syncs() {
    assert!(simulate(&["--round-trips"]).success());
}

#[test]
fn forwarded_writes_reach_the_next_leader_only_if_they_were_never_committed() {
    for seed in 1..=4 {
        assert!(simulate(&["--forwarded-writes", "--seed", &seed.to_string()]).success());
    }
}

#[test]
fn members_in_the_start_mode_auto_form_one_cluster_and_heal_it() {
    let seeds = times("KEYSTEAD_SIMULATION_SEEDS", 2, 200);
    for seed in 1..=seeds {
        assert!(simulate(&["--auto-start", "--seed", &seed.to_string()]).success());
    }
}

#[test]
#[ignore = "only in the long run"]
fn many_seeds_keep_the_rules_and_reach_every_situation() {
    if skip_unless_long() {
        return;
    }
    assert!(simulate(&["--fixed", "50", "--fresh", "1000"]).success());
}
