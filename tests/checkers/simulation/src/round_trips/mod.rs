//! Counts the round trips between members, and the syncs, that each operation waits for.
//!
//! Three whole members and the real client run in virtual time, where computing is free. In one
//! cluster only the links between members take time, and in another only the syncs of the log. A
//! call's duration, divided by that delay, is its count. It is measured on the leader and on a
//! follower, for one caller and for many that arrive at random times.

mod bounds;
mod cluster;
mod operations;

use std::time::Duration;

use anyhow::{Context as _, Result};
use futures::future::try_join_all;

use bounds::{Bound, TABLE};
use cluster::{DELAY, Delayed, Place};
use operations::{Caller, Operation};

const SEED: u64 = 1;
const CALLERS: [u32; 2] = [1, 64];
/// The callers arrive within this time, so that most find earlier calls in progress.
const ARRIVALS: Duration = DELAY.saturating_mul(4);

/// Prints each count with its minimum and its bound. Returns whether all are within these.
pub fn run() -> Result<bool> {
    keystead_randomness::seed(SEED);
    keystead_raft::simulation::enter();
    keystead_client::background::use_runtime_of_this_thread();

    let mut passed = true;
    for delayed in [Delayed::Links, Delayed::Syncs] {
        println!("{delayed}, for 1 and 64 callers: measured (minimum to bound)");
        passed &= cluster::run(SEED, delayed, async move |callers| {
            check_table(delayed, callers).await
        })?;
    }
    Ok(passed)
}

async fn check_table(delayed: Delayed, places: [(Place, Caller); 2]) -> Result<bool> {
    let mut random = fastrand::Rng::with_seed(SEED);
    let mut passed = true;
    for row in &TABLE {
        if row.operation == Operation::Login {
            places[0].1.enable_authentication().await?;
        }
        let mut line = format!("  {:<18}", format!("{:?}", row.operation));
        for (place, caller) in &places {
            line += &format!(" | {place:?}");
            for callers in CALLERS {
                let count = mean_count(caller, row.operation, callers, &mut random).await;
                let count = count.with_context(|| format!("{:?}", row.operation))?;
                let Bound { minimum, limit } = row.bound(delayed, *place, callers);
                line += &format!("  {count:.2} ({minimum:.1} to {limit:.2})");
                // A count below the minimum means that a wait is missing, or is not measured.
                if !(minimum..=limit).contains(&count) {
                    line += " FAILED";
                    passed = false;
                }
            }
        }
        println!("{line}");
    }
    Ok(passed)
}

async fn mean_count(
    caller: &Caller,
    operation: Operation,
    callers: u32,
    random: &mut fastrand::Rng,
) -> Result<f64> {
    // The members finish what the previous calls have left, such as the release of locks.
    tokio::time::sleep(3 * DELAY).await;
    let calls = (0..callers).map(|_| {
        let spread = if callers == 1 { 0.0 } else { random.f64() };
        caller.measure(operation, ARRIVALS.mul_f64(spread))
    });
    let total: Duration = try_join_all(calls).await?.into_iter().sum();
    Ok(total.div_duration_f64(DELAY * callers))
}
