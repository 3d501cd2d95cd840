//! How far a run searches. The short run takes the same seed each time and small loops, and fails
//! only if a rule is broken. The long run (`KEYSTEAD_TEST_LONG`) takes new seeds and long loops,
//! and also fails if something that it looks for never happened.

use std::env;
use std::time::{SystemTime, UNIX_EPOCH};

/// The seed of every short run.
const FIXED_SEED: u64 = 13;

/// Whether this is the long run.
pub fn is_long() -> bool {
    env::var_os("KEYSTEAD_TEST_LONG").is_some()
}

/// The seed of the run's random choices, printed. `KEYSTEAD_SEED` replays one.
pub fn seed() -> u64 {
    if is_long() {
        fresh_seed()
    } else {
        seed_or(FIXED_SEED)
    }
}

/// Like [`seed`], but new in the short run too.
pub fn fresh_seed() -> u64 {
    let clock = SystemTime::now().duration_since(UNIX_EPOCH);
    seed_or(clock.expect("the clock is past 1970").as_millis() as u64)
}

fn seed_or(default: u64) -> u64 {
    let seed = number("KEYSTEAD_SEED").unwrap_or(default);
    println!("KEYSTEAD_SEED={seed}");
    seed
}

/// How many times a loop runs: what the variable says, or else `short` or `long`.
pub fn times(variable: &str, short: u64, long: u64) -> u64 {
    number(variable).unwrap_or(if is_long() { long } else { short })
}

fn number(variable: &str) -> Option<u64> {
    let given = env::var(variable).ok()?;
    Some(given.parse().expect("the variable holds a number"))
}
