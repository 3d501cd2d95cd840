//! The appends that were sent to one follower and are still in flight. A plain value without I/O.

use std::collections::VecDeque;

/// Appends of one session that may be unanswered. Together with the byte limit, this bounds the
/// memory that a slow follower costs on both sides.
const WINDOW_APPENDS: usize = 64;
const WINDOW_BYTES: usize = 8 << 20;

/// The unanswered appends of one session.
#[derive(Default)]
pub(super) struct Window {
    /// The size of each, oldest first.
    sent: VecDeque<usize>,
    bytes: usize,
    responded: u64,
}

impl Window {
    /// Whether every append got a response.
    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    /// Whether another append may be sent.
    pub(super) fn has_room(&self) -> bool {
        self.sent.len() < WINDOW_APPENDS && self.bytes < WINDOW_BYTES
    }

    /// Records an append.
    pub(super) fn sent(&mut self, bytes: usize) {
        self.sent.push_back(bytes);
        self.bytes += bytes;
    }

    /// Records that the first `count` appends of the session got a response. Returns false if fewer
    /// were sent.
    pub(super) fn record_responses(&mut self, count: u64) -> bool {
        while self.responded < count {
            let Some(bytes) = self.sent.pop_front() else {
                return false;
            };
            self.bytes -= bytes;
            self.responded += 1;
        }
        debug_assert!(
            !self.is_empty() || self.bytes == 0,
            "an empty window counts bytes"
        );
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_acknowledges_only_the_appends_that_it_covers() {
        let mut window = Window::default();
        window.sent(10);
        window.sent(10);
        assert!(window.record_responses(1));
        assert!(!window.is_empty());
        assert!(window.record_responses(2));
        assert!(window.is_empty());
        assert!(!window.record_responses(3), "there is no third");
    }

    #[test]
    fn a_window_is_limited_by_count_and_by_bytes() {
        let mut window = Window::default();
        for _ in 0..WINDOW_APPENDS {
            assert!(window.has_room());
            window.sent(1);
        }
        assert!(!window.has_room());
        assert!(window.record_responses(1));
        assert!(window.has_room());
        window.sent(WINDOW_BYTES);
        assert!(window.record_responses(WINDOW_APPENDS as u64));
        assert!(!window.has_room());
    }
}
