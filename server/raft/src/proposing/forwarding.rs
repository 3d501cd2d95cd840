//! Which messages a follower may forward to the leader while earlier ones are unanswered.
//!
//! Two leave at once. Further ones wait for a turn (`overlap.rs`), and are bounded in number and in
//! bytes. Bulk may wait for the leader's flusher, and with it every request in the same message. So
//! beyond the first two, other requests leave in a message of their own, and one of those needs no
//! turn.

use super::priority::Priority;
use crate::overlap::Exchanges;

/// With two, one message can be processed while the next is collected.
const PROMPT_FORWARDS: usize = 2;
/// There is no turn while the unanswered messages hold this much. The leader queues them outside its
/// memory budget, and this member's reads and votes share their connection.
const OVERLAPPING_BYTES: usize = 4 << 20;

/// A forwarded message without a response.
pub(super) struct Forward {
    pub(super) bytes: usize,
    /// The least priority of the requests that it was allowed to carry.
    pub(super) least: Priority,
}

/// The least priority for each message that may leave now, in order. None is below `least`.
pub(super) fn admitted<T>(open: &Exchanges<Forward, T>, least: Priority) -> [Option<Priority>; 2] {
    if open.len() < PROMPT_FORWARDS {
        return [Some(least), None];
    }
    let is_turn = needs_turn(open) && open.is_due();
    let is_all_bulk = open.labels().all(|it| it.least == Priority::Bulk);
    [
        (is_turn || is_all_bulk).then_some(least.max(Priority::Normal)),
        is_turn.then_some(least),
    ]
}

/// Whether the next message needs a turn, and can get one before a response arrives.
pub(super) fn needs_turn<T>(open: &Exchanges<Forward, T>) -> bool {
    let bytes = open.labels().map(|it| it.bytes);
    open.len() >= PROMPT_FORWARDS && bytes.sum::<usize>() < OVERLAPPING_BYTES
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use futures::FutureExt as _;

    use super::Priority::{Bulk, Normal};
    use super::*;
    use crate::config::ENTRY_BYTES;
    use crate::overlap::MAX_EXCHANGES;

    /// Forwards bulk for ten seconds to a leader that does not respond.
    async fn stalled(bytes: usize) -> Exchanges<Forward, ()> {
        let mut open = Exchanges::new();
        for _ in 0..10_000 {
            if admitted(&open, Bulk).contains(&Some(Bulk)) {
                open.begin(Forward { bytes, least: Bulk }, pending().boxed());
            }
            tokio::time::advance(Duration::from_millis(1)).await;
        }
        open
    }

    #[tokio::test(start_paused = true)]
    async fn unanswered_messages_are_bounded_in_number_and_in_bytes() {
        assert_eq!(stalled(100).await.len(), MAX_EXCHANGES);
        assert_eq!(stalled(ENTRY_BYTES).await.len(), 4);
    }

    #[tokio::test(start_paused = true)]
    async fn one_message_without_bulk_overtakes_any_stalled_bulk() {
        for bytes in [100, ENTRY_BYTES] {
            let mut open = stalled(bytes).await;
            assert_eq!(admitted(&open, Bulk), [Some(Normal), None]);
            let least = Normal;
            open.begin(Forward { bytes, least }, pending().boxed());
            assert_eq!(admitted(&open, Bulk), [None, None]);
        }
    }
}
