//! The appends that were sent to one follower and are still in flight, and the log id that each response acknowledges.
//! A plain value without I/O.

use std::collections::VecDeque;

use crate::types::type_config::LogId;

/// Appends of one session that may be unanswered. Together with the byte limit, this bounds the memory that a slow follower
/// costs on both sides.
const WINDOW_APPENDS: usize = 64;
const WINDOW_BYTES: usize = 8 << 20;

/// The unanswered appends of one session.
#[derive(Default)]
pub(super) struct Window {
    /// The last log id and the size of each, oldest first.
    sent: VecDeque<(Option<LogId>, usize)>,
    bytes: usize,
    answered: u64,
}

impl Window {
    /// Whether every append was answered.
    pub(super) fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    /// Whether another append may be sent.
    pub(super) fn has_room(&self) -> bool {
        self.sent.len() < WINDOW_APPENDS && self.bytes < WINDOW_BYTES
    }

    /// Records an append. Once the follower has processed it, its log matches up to `last`.
    pub(super) fn sent(&mut self, last: Option<LogId>, bytes: usize) {
        self.sent.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// Records that the first `count` appends of the session were answered. Returns false if fewer were sent.
    pub(super) fn answered(&mut self, count: u64) -> bool {
        while self.answered < count {
            let Some((_, bytes)) = self.sent.pop_front() else {
                return false;
            };
            self.bytes -= bytes;
            self.answered += 1;
        }
        true
    }

    /// Returns the log id that openraft may treat as acknowledged after the answers counted so far, or `None` if it must not
    /// see an answer yet. `matched` is the log id in the last answer.
    ///
    /// openraft assumes that an answer acknowledges everything sent up to its log id, including a later request without
    /// entries that has the same log id. It would then date the quorum's acknowledgement too late, and a leader that was
    /// paused could answer a read with stale data. So an answer is held back while a later request with the same log id is
    /// unanswered.
    pub(super) fn acknowledged(&self, matched: Option<LogId>) -> Option<Option<LogId>> {
        if failpoint!(AcknowledgeSent)
            && let Some((last, _)) = self.sent.back()
        {
            return Some(*last);
        }
        let owed = self.sent.front().is_some_and(|(last, _)| *last <= matched);
        (!owed || failpoint!(AcknowledgeLater)).then_some(matched)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(index: u64) -> Option<LogId> {
        Some(LogId::new_term_index(1, index))
    }

    #[test]
    fn an_answer_acknowledges_only_the_appends_that_it_covers() {
        let mut window = Window::default();
        window.sent(id(5), 10);
        window.sent(id(6), 10);
        assert!(window.answered(1));
        assert_eq!(window.acknowledged(id(5)), Some(id(5)));
        assert!(window.answered(2));
        assert_eq!(window.acknowledged(id(6)), Some(id(6)));
        assert!(window.is_empty());
        assert!(!window.answered(3), "there is no third");
    }

    #[test]
    fn an_answer_is_held_back_while_a_later_request_with_the_same_log_id_is_unanswered() {
        let mut window = Window::default();
        window.sent(id(5), 10);
        window.sent(id(5), 0);
        assert!(window.answered(1));
        assert_eq!(window.acknowledged(id(5)), None);
        assert!(window.answered(2));
        assert_eq!(window.acknowledged(id(5)), Some(id(5)));
    }

    #[test]
    fn a_window_is_limited_by_count_and_by_bytes() {
        let mut window = Window::default();
        for index in 0..WINDOW_APPENDS as u64 {
            assert!(window.has_room());
            window.sent(id(index), 1);
        }
        assert!(!window.has_room());
        assert!(window.answered(1));
        assert!(window.has_room());
        window.sent(id(100), WINDOW_BYTES);
        assert!(window.answered(WINDOW_APPENDS as u64));
        assert!(!window.has_room());
    }
}
