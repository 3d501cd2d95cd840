//! Separates the cost of an operation from a member's background work.
//!
//! Timers and growing buffers only add to a count, so the cheapest of several short windows has the
//! least noise. If even the fastest window is slow, the ceiling rises by what timers do in that
//! time. A busy machine can thus hide a small regression, but not fail the test. Work that is done
//! for fewer than half of the operations goes unnoticed.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// The operations in one window. The member's last steps for one may fall into the next window,
/// which rounding hides.
const WINDOW: u64 = 8;
/// The windows that are always measured. The first ones also warm the member up.
const MIN_WINDOWS: usize = 10;
/// The windows after which a cost above its ceiling is final.
const MAX_WINDOWS: usize = 300;

/// A running member, with two counters of its work.
pub trait Meter {
    /// The names of the counters.
    const FIGURES: [&str; 2];
    /// A generous bound on what an idle member adds to each counter in a second.
    const IDLE_PER_SEC: [f64; 2];

    /// The member's address for clients.
    fn address(&self) -> SocketAddr;

    /// Returns the counts since the previous call.
    fn take(&mut self) -> [Count; 2];
}

/// A counter's increase during one window.
#[derive(Default)]
pub struct Count {
    pub total: u64,
    /// The total by the name of the system call. Empty for allocations.
    pub parts: BTreeMap<String, u64>,
    /// How much of the total may be background work.
    pub tolerance: u64,
}

impl Count {
    pub fn exceeds(&self, ceiling: u64) -> bool {
        per_operation(self.total.saturating_sub(self.tolerance)) > ceiling
    }
}

impl fmt::Display for Count {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", per_operation(self.total))?;
        for (name, &count) in &self.parts {
            write!(out, ", {name} {:.1}", count as f64 / WINDOW as f64)?;
        }
        Ok(())
    }
}

fn per_operation(total: u64) -> u64 {
    (total + WINDOW / 2) / WINDOW
}

/// Repeats the operation, one at a time, and returns the lowest count of each figure.
pub async fn cheapest<M: Meter>(
    meter: &mut M,
    ceilings: [u64; 2],
    mut operation: impl AsyncFnMut(),
) -> [Count; 2] {
    let mut lowest = [(); 2].map(|()| Count {
        total: u64::MAX,
        ..Count::default()
    });
    let mut fastest = Duration::MAX;
    meter.take();
    for window in 1..=MAX_WINDOWS {
        let began = Instant::now();
        for _ in 0..WINDOW {
            operation().await;
        }
        let counts = meter.take();
        fastest = fastest.min(began.elapsed());
        for ((lowest, count), idle_per_sec) in lowest.iter_mut().zip(counts).zip(M::IDLE_PER_SEC) {
            if count.total < lowest.total {
                *lowest = count;
            }
            lowest.tolerance = (idle_per_sec * fastest.as_secs_f64()) as u64;
        }
        let fits = |(count, ceiling): (&Count, u64)| !count.exceeds(ceiling);
        if window >= MIN_WINDOWS && lowest.iter().zip(ceilings).all(fits) {
            break;
        }
    }
    lowest
}
