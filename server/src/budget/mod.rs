//! The memory budget: one limit for all requests, responses and events in flight.
//!
//! The budget has four pools of fixed size, so that no kind of traffic starves another. A call that
//! holds memory from one pool waits only for a later pool, in the order requests, events,
//! responses. So calls cannot deadlock, and a client that stops sending or reading loses its memory
//! when others need it ([`Stall`]).
//!
//! Small messages never wait for the budget, and need no synchronization between threads.
//!
//! Each part of the memory budget is a pool with one wait queue (`pool.rs`). Calls that fit
//! overtake the first one, but shrink to an eighth of the pool once only they are in its way. A
//! reservation travels with the message's bytes, and is released when the socket has accepted the
//! last of them.
//!
//! 1. A stream starts with a small flow-control window (`net/frames/stream_windows.rs`). A larger
//!    message gets the full window only after it has reserved memory for its whole length
//!    (`net/request_budget.rs`). Every request that holds memory can therefore complete, however
//!    the client interleaves its frames.
//! 2. A read gets a response budget (`state/src/response_budget.rs`). If it needs more, it drops
//!    its rows, measures the rest without loading values, waits for that much memory and runs again
//!    (`service/budgeted_read.rs`).
//! 3. A write whose response may contain many rows first gets a dry run as a read
//!    (`state/src/costs/dry_run.rs`). Apply has a budget too. A record that exceeds it is still
//!    applied completely, and only its response is dropped.
//! 4. A watcher whose next revision is large waits for memory, or until another stream has encoded
//!    the same events (`watch/catch_up.rs`).
//! 5. Whenever the member holds memory while it waits for a client, `stall.rs` times the wait.

mod pool;
mod stall;

use keystead_state::Refusal;

pub use pool::{Pool, Reservation, Share};
pub(crate) use stall::Stall;

/// The smallest budget. Its pool for responses can hold the largest request of the default size.
pub const MIN_BYTES: usize = 16 << 20;
/// A response up to this size never waits.
pub(crate) const SMALL_RESPONSE_BYTES: usize = 32 << 10;
/// How often a gRPC response is in memory while it is built: as rows and as a message.
pub(crate) const GRPC_COPIES: usize = 2;
/// How often a response is in memory on its way to JSON. The text of a short key takes most of that.
pub(crate) const JSON_COPIES: usize = 8;

/// What a member needs beside the budget and the index: its code, recent and unflushed rows, and
/// the log's buffers.
const BASE_BYTES: u64 = 128 << 20;
/// What a waiting call takes beside its message, for its stream, headers and task.
const CALL_BYTES: usize = 2 << 10;
/// How many large calls can wait at once. The memory for waiting calls, divided by this, is the size
/// of a small request.
const WAITING_CALLS: usize = 4096;
/// gRPC's clients accept no larger message.
const GRPC_MAX_BYTES: usize = i32::MAX as usize - (1 << 20);

/// The budget of a member. Its clones share the memory.
#[derive(Clone, Debug)]
pub struct Budget {
    /// Large requests, from their first byte until they get a response.
    pub(crate) requests: Pool,
    /// Calls that wait, with what has arrived of their requests. Nothing waits for this part.
    pub(crate) waiting: Pool,
    /// Responses, from the read of their data until they are sent.
    pub(crate) responses: Pool,
    /// Watch events, until they are sent.
    pub(crate) events: Pool,
    max_message_bytes: usize,
}

/// The budget of a member that may use `memory_bytes`. The rest is for the index, the allocator and
/// the cache of the store.
pub(crate) fn default_bytes(memory_bytes: u64) -> usize {
    let bytes = (memory_bytes.saturating_sub(BASE_BYTES) / 2).max(memory_bytes / 4);
    usize::try_from(bytes).unwrap_or(usize::MAX).max(MIN_BYTES)
}

impl Budget {
    /// Divides `bytes`. Whatever they are, one request of `max_message_bytes` can be written, read
    /// and watched.
    pub fn new(bytes: usize, max_message_bytes: usize) -> Self {
        Self {
            requests: Pool::new(bytes / 8),
            waiting: Pool::new(bytes / 8),
            responses: Pool::new(bytes / 2),
            events: Pool::new(bytes / 4),
            max_message_bytes,
        }
    }

    /// The parts, with their names in the metrics.
    pub(crate) fn parts(&self) -> [(&'static str, &Pool); 4] {
        [
            ("requests", &self.requests),
            ("waiting", &self.waiting),
            ("answers", &self.responses),
            ("events", &self.events),
        ]
    }

    /// A client may send this much of a request before the member has memory for it.
    pub(crate) fn small_request_bytes(&self) -> usize {
        (self.waiting.limit_bytes() / WAITING_CALLS).clamp(4 << 10, 32 << 10)
    }

    /// The largest response, if it is in memory `copies` times while it is built.
    pub(crate) fn largest_response_bytes(&self, copies: usize) -> usize {
        let bytes = (self.responses.limit_bytes() / copies).max(self.max_message_bytes);
        bytes.min(GRPC_MAX_BYTES)
    }

    /// The most previous values that a watcher can get with one revision. They are in memory twice
    /// while they are encoded.
    pub(crate) fn largest_revision_bytes(&self) -> usize {
        let bytes = (self.events.limit_bytes() / 2).max(self.max_message_bytes);
        bytes.min(GRPC_MAX_BYTES / 2)
    }

    /// Counts a large call that must wait while it holds `bytes`. The last eighth of the places is
    /// kept for small calls.
    ///
    /// # Errors
    /// [`Refusal::TooManyRequests`].
    pub(crate) fn place_for_large(&self, bytes: usize) -> Result<Share, Refusal> {
        if self.waiting.used_bytes() > self.waiting.limit_bytes() / 8 * 7 {
            self.waiting.count_refusal();
            return Err(Refusal::TooManyRequests);
        }
        self.place_for_small(bytes)
    }

    /// Counts a small call that must wait while it holds `bytes`.
    ///
    /// # Errors
    /// [`Refusal::TooManyRequests`].
    pub(crate) fn place_for_small(&self, bytes: usize) -> Result<Share, Refusal> {
        self.waiting.try_take(bytes + CALL_BYTES).ok_or_else(|| {
            self.waiting.count_refusal();
            Refusal::TooManyRequests
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_follows_the_memory() {
        for (memory_mib, budget_mib) in [(32, 16), (128, 32), (384, 128), (8192, 4032)] {
            assert_eq!(default_bytes(memory_mib << 20), budget_mib << 20);
        }
    }

    #[test]
    fn small_calls_find_a_place_when_large_ones_do_not() {
        let budget = Budget::new(MIN_BYTES, 0);
        let large: Vec<_> = std::iter::from_fn(|| budget.place_for_large(4096).ok()).collect();
        assert!(large.len() > 100);
        assert!(budget.place_for_small(100).is_ok());
    }
}
