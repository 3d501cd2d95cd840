//! Runs many seeds, each in its own process, so that runs can't influence each other and a hanging
//! run can be killed.

use std::env;
use std::io::Read as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::Arguments;
use crate::coverage::Coverage;

/// The time for one run. Generous, because the machine may be busy.
const TIMEOUT: Duration = Duration::from_secs(600);
/// Fewer runs need not reach every situation.
const ENOUGH_RUNS: usize = 40;

/// The combined results of all runs.
#[derive(Default)]
struct Total {
    coverage: Coverage,
    simulated_ms: u64,
    failed: Vec<u64>,
}

/// Runs the fixed and random seeds that the arguments ask for. Returns whether all runs passed and
/// reached every situation together.
pub fn run(arguments: &Arguments) -> bool {
    let (fixed, fresh) = (arguments.fixed, arguments.fresh);
    let mut seeds: Vec<u64> = (1..=fixed).collect();
    let mut random = fastrand::Rng::with_seed(keystead_harness::fresh_seed());
    let new: Vec<u64> = (0..fresh)
        .map(|_| random.u64(1_000..1_000_000_000))
        .collect();
    println!("fixed seeds 1 to {fixed}; fresh seeds {new:?}");
    seeds.extend(new);
    let began = Instant::now();
    let total = Mutex::new(Total::default());
    let next = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..arguments.jobs.max(1) {
            scope.spawn(|| {
                while let Some(seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let mode = if arguments.pairs { "--pairs " } else { "" };
                    let flags = format!("{mode}--seed {seed}");
                    let output = run_process(&flags);
                    let mut total = total.lock();
                    add_result(*seed, &flags, output, &mut total);
                    if arguments.stop && !total.failed.is_empty() {
                        break;
                    }
                }
            });
        }
    });
    let total = total.into_inner();
    let counts = total.coverage.counts();
    let reached: Vec<String> = counts
        .iter()
        .map(|(name, count)| format!("{} {count}", name.replace('_', " ")))
        .collect();
    println!("reached: {}", reached.join(", "));
    let missed = if seeds.len() >= ENOUGH_RUNS {
        total.coverage.missed(arguments.pairs)
    } else {
        Vec::new()
    };
    for name in &missed {
        println!("MISSED: no run reached {}", name.replace('_', " "));
    }
    println!(
        "simulation: {} seeds, {} s of simulated time in {} s: {} failed",
        seeds.len(),
        total.simulated_ms / 1000,
        began.elapsed().as_secs(),
        total.failed.len()
    );
    total.failed.is_empty() && missed.is_empty()
}

/// Runs a seed in its own process. Returns what it printed, as an error if the run failed.
fn run_process(flags: &str) -> Result<String, String> {
    let fail = |error: std::io::Error| error.to_string();
    let mut child = Command::new(env::current_exe().map_err(fail)?)
        .args(flags.split(' '))
        .stdout(Stdio::piped())
        .spawn()
        .map_err(fail)?;
    let mut stdout = child.stdout.take().ok_or("no output")?;
    let reader = thread::spawn(move || {
        let mut output = String::new();
        stdout.read_to_string(&mut output).map(|_| output)
    });
    let deadline = Instant::now() + TIMEOUT;
    let status = loop {
        match child.try_wait().map_err(fail)? {
            Some(status) => break Some(status),
            None if Instant::now() > deadline => {
                child.kill().map_err(fail)?;
                child.wait().map_err(fail)?;
                break None;
            }
            None => thread::sleep(Duration::from_millis(20)),
        }
    };
    let output = reader.join().map_err(|_| "reading the output failed")?;
    let output = output.map_err(fail)?;
    match status {
        Some(status) if status.success() => Ok(output),
        Some(status) => Err(format!("{output}{status}")),
        None => Err(format!(
            "{output}the run did not end within {} s",
            TIMEOUT.as_secs()
        )),
    }
}

fn add_result(seed: u64, flags: &str, output: Result<String, String>, total: &mut Total) {
    let output = match output {
        Ok(output) => output,
        Err(output) => {
            println!(
                "seed {seed} FAILED:\n{output}\n    cargo run -p keystead-simulation -- {flags} --verbose"
            );
            total.failed.push(seed);
            output
        }
    };
    for (name, count) in output
        .split_whitespace()
        .filter_map(|word| word.split_once('='))
    {
        let Ok(count) = count.parse() else { continue };
        match name {
            "simulated_ms" => total.simulated_ms += count,
            name => total.coverage.add(name, count),
        }
    }
}
