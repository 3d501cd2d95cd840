//! Deterministic simulation: clusters of three and five members of keystead-raft in one thread and
//! simulated time.
//!
//! ```text
//!  seeds ──► one process per seed ──► run ──► turmoil: hosts, clock, network
//!                                      │        member: the real crate, its store in a directory, its log on `disk`
//!                                      │        load, leases: the member's clients
//!                                      ├─ faults: chooses faults; network, link_faults and disk inject them
//!                                      └─ world: the state of all hosts; rules: the safety rules, checked during the run
//! ```
//!
//! A seed determines a run completely. `cargo run -p keystead-simulation -- --seed N` repeats it,
//! and `--verbose` logs every event. `round_trips` has no faults: it counts what each operation of a
//! whole member waits for.
//!
//! | Component | Simulation |
//! |---|---|
//! | Threads | Tasks; blocking loops wait through `server/storage/src/blocking.rs` |
//! | Network | turmoil: partitions, delays, limited bandwidth, slow lookups, stalls, refused and broken connections, one-way loss; no duplicates, as in TCP |
//! | Log disk | Slow syncs, errors, a full disk, and power failures that keep random unsynced sectors |
//! | Store | Real LMDB, since it commits durably within one step; compacted and defragmented while members lag |
//! | Randomness | The process overrides `getrandom`; a test runs one seed twice to verify determinism |
//! | Lease clocks | Drift of up to 5 %, and forward jumps that must not count |
//! | Members | Joins, promotions, removals, address changes, stops and crashes |

mod auto_start;
mod bandwidth;
mod coverage;
mod disk;
mod fault_pairs;
mod faults;
mod forwarded_writes;
mod lasting_fault;
mod leases;
mod link_faults;
mod load;
mod log_capture;
mod lost_leader;
mod member;
mod network;
mod new_leader;
mod overlapping_reads;
mod plan;
mod round_trips;
mod rules;
mod run;
mod scenario;
mod seeds;
mod sick_member;
mod slowness;
mod world;

use std::process::ExitCode;

use clap::Parser;

use plan::{Cases, Plan};

/// Simulates clusters under faults and checks safety rules.
#[derive(Parser)]
pub(crate) struct Arguments {
    /// Run only this seed.
    #[arg(long)]
    seed: Option<u64>,
    /// Log every event of the run.
    #[arg(long, requires = "seed")]
    verbose: bool,
    /// Simulate the start mode `auto` instead of a cluster under faults.
    #[arg(long, requires = "seed")]
    auto_start: bool,
    /// Simulate two lasting faults and an operator's action instead.
    #[arg(long, conflicts_with = "auto_start")]
    pub(crate) pairs: bool,
    /// Simulate reads on a new leader that does not know the last commit instead.
    #[arg(long, requires = "seed", conflicts_with_all = ["auto_start", "pairs"])]
    new_leader: bool,
    /// Simulate overlapping reads on a distant follower instead.
    #[arg(long, requires = "seed", conflicts_with_all = ["auto_start", "pairs", "new_leader"])]
    overlapping_reads: bool,
    /// Simulate elections while forwarded writes have no response instead.
    #[arg(long, requires = "seed")]
    #[arg(conflicts_with_all = ["auto_start", "pairs", "new_leader", "overlapping_reads"])]
    forwarded_writes: bool,
    /// Count the round trips and syncs of each operation instead.
    #[arg(long, exclusive = true)]
    round_trips: bool,
    /// The number of fixed seeds to run, starting with 1.
    #[arg(long, default_value_t = 50)]
    pub(crate) fixed: u64,
    /// The number of random seeds to run.
    #[arg(long, default_value_t = 10)]
    pub(crate) fresh: u64,
    /// Stop after the first failed seed.
    #[arg(long)]
    pub(crate) stop: bool,
    /// The number of seeds to run at the same time.
    #[arg(long, default_value_t = 2)]
    pub(crate) jobs: usize,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let passed = match arguments.seed {
        Some(seed) if arguments.auto_start => run_auto_start(seed, arguments.verbose),
        Some(seed) => run_seed(seed, &arguments),
        None if arguments.round_trips => round_trips::run(),
        None => Ok(seeds::run(&arguments)),
    };
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("keystead-simulation: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run_auto_start(seed: u64, verbose: bool) -> anyhow::Result<bool> {
    keystead_randomness::seed(seed);
    let violations = auto_start::run(&Plan::of(seed), run::directory()?.path(), verbose);
    for violation in &violations {
        println!("violation with --auto-start --seed {seed}: {violation}");
    }
    Ok(violations.is_empty())
}

/// Runs one seed. Returns whether it kept all rules.
fn run_seed(seed: u64, arguments: &Arguments) -> anyhow::Result<bool> {
    keystead_randomness::seed(seed);
    let mut plan = Plan::of(seed);
    if arguments.pairs {
        plan.cases = Cases::FaultPair;
    } else if arguments.new_leader {
        (plan.cases, plan.members) = (Cases::NewLeader, new_leader::MEMBERS);
    } else if arguments.overlapping_reads {
        plan.cases = Cases::OverlappingReads;
    } else if arguments.forwarded_writes {
        plan.cases = Cases::ForwardedWrites;
    }
    let report = run::run(plan, arguments.verbose)?;
    for violation in &report.violations {
        println!("violation: {violation}");
    }
    let counts = report.coverage.counts().into_iter();
    let counts: Vec<String> = counts
        .map(|(name, count)| format!("{name}={count}"))
        .collect();
    println!(
        "seed={seed} members={} simulated_ms={} trace={:016x} {}",
        report.members,
        report.simulated_ms,
        report.trace,
        counts.join(" ")
    );
    Ok(report.violations.is_empty())
}
