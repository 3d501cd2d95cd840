//! Fits the member to the memory that it may use, and returns to the system what a burst has taken.
//!
//! Without trimming, each glibc arena retains two pages of a paginated list. Returning memory
//! immediately makes every such page fault again, which triples its time. mimalloc retains 50 %
//! more, and saves less than 5 % of the CPU.

use std::time::{Duration, Instant};

use tokio::task::spawn_blocking;

use crate::budget::Budget;
use crate::config::Config;

/// The allocator gets one heap for this much of the memory budget.
const BUDGET_PER_HEAP_BYTES: usize = 128 << 20;
/// How long freed memory stays ready for reuse. Taking it from the system again costs a page fault
/// for each page.
const TRIM_INTERVAL: Duration = Duration::from_secs(10);
/// Trimming delays allocations, so the pause after it is this many times as long, up to a limit.
const PAUSE_PER_TRIM: u32 = 100;
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// The heaps of ended threads are trimmed at least this often.
const THOROUGH_INTERVAL: Duration = Duration::from_secs(300);

/// Fits the configuration and the allocator to the memory that the member may use.
pub(super) fn plan(config: &mut Config) -> Budget {
    let memory_bytes = keystead_platform::memory_bytes();
    config.fit_to_memory(memory_bytes);
    let budget_bytes = config.memory_budget_bytes;
    tracing::info!(budget_bytes, memory_bytes, "the memory budget");
    keystead_platform::limit_heaps(budget_bytes / BUDGET_PER_HEAP_BYTES);
    keystead_platform::reuse_freed_memory();
    Budget::new(budget_bytes, config.max_message_bytes())
}

/// Returns freed memory to the system from time to time. Runs until it is dropped.
pub(super) async fn trim(budget: Budget) {
    let mut took = Duration::ZERO;
    let (mut was_sending, mut last_thorough) = (false, Instant::now());
    loop {
        tokio::time::sleep((took * PAUSE_PER_TRIM).clamp(TRIM_INTERVAL, LONGEST_PAUSE)).await;
        let began = Instant::now();

        // Trimming the heaps of ended threads starts many threads, so it needs a reason.
        let is_thorough = keystead_platform::has_thread_ended()
            || was_sending
            || last_thorough.elapsed() > THOROUGH_INTERVAL;
        was_sending = budget.responses.used_bytes() + budget.events.used_bytes() > 0;
        if is_thorough {
            last_thorough = began;
        }

        let trim = move || {
            if is_thorough {
                keystead_platform::trim_heaps_of_ended_threads();
            }
            keystead_platform::trim_heaps();
        };
        // Leases must not wait for it. This fails only when the member stops.
        spawn_blocking(trim).await.ok();
        took = began.elapsed();
    }
}
