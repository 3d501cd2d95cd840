//! Recognises a refused call that comes back.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};
use std::time::Duration;

use tokio::time::Instant;

/// The most calls that are remembered. Further ones count as repeats.
const MAX_CALLS: usize = 1 << 14;

/// The calls that a shard has just refused.
pub(super) struct Repeats {
    memory: Duration,
    seen_at: HashMap<u64, Instant>,
    pruned_at: Instant,
}

impl Repeats {
    pub(super) fn within(memory: Duration) -> Self {
        Self {
            memory,
            seen_at: HashMap::new(),
            pruned_at: Instant::now(),
        }
    }

    /// Notes a call, and returns whether an equal one is still remembered.
    pub(super) fn is_repeat(&mut self, call: impl Hash) -> bool {
        let (now, memory) = (Instant::now(), self.memory);
        if now - self.pruned_at > memory {
            self.seen_at.retain(|_, at| now - *at < memory);
            self.pruned_at = now;
        }
        let key = self.seen_at.hasher().hash_one(call);
        self.seen_at.len() >= MAX_CALLS
            || self
                .seen_at
                .insert(key, now)
                .is_some_and(|at| now - at < memory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn calls_are_remembered_for_a_time_and_up_to_a_limit() {
        let mut repeats = Repeats::within(Duration::from_secs(1));
        assert_eq!(
            ["a", "b", "a"].map(|it| repeats.is_repeat(it)),
            [false, false, true]
        );
        assert_eq!((0..).find(|it| repeats.is_repeat(it)), Some(MAX_CALLS - 2));
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(!repeats.is_repeat("a"));
    }
}
