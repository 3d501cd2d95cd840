//! Counts the bytes of answers that a connection cannot send because its client does not read.
//! Above a limit, the connection accepts no further calls. A client that sends requests but never
//! reads therefore costs a bounded amount of memory.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::{Context, Waker};

use tokio::sync::Notify;

/// The number of unsent bytes at which a connection accepts no further calls. It has room for
/// several of the largest usual answers.
const LIMIT_BYTES: usize = 64 << 20;

/// The counter. A connection shares it with the answers that it is sending.
#[derive(Default)]
pub(crate) struct Backlog {
    bytes: Cell<usize>,
    /// The connection's task, while it waits for the count to fall.
    connection: RefCell<Option<Waker>>,
    /// Wakes calls that were accepted before their request was complete, and that now wait to be
    /// answered.
    calls: Notify,
}

/// Counts some bytes until it is dropped.
pub(super) struct Held {
    backlog: Rc<Backlog>,
    bytes: usize,
}

impl Backlog {
    /// Counts `bytes` until the returned value is dropped.
    pub(super) fn hold(self: &Rc<Self>, bytes: usize) -> Held {
        self.bytes.set(self.bytes.get() + bytes);
        Held {
            backlog: self.clone(),
            bytes,
        }
    }

    /// Whether the connection may accept another call. If not, its task is woken as soon as it may.
    pub(super) fn has_room(&self, cx: &Context<'_>) -> bool {
        let room = !self.is_full();
        if !room {
            *self.connection.borrow_mut() = Some(cx.waker().clone());
        }
        room
    }

    /// Whether further answers must wait.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes.get() >= LIMIT_BYTES
    }

    /// Waits until another call may be answered.
    pub(crate) async fn room(&self) {
        while self.is_full() {
            self.calls.notified().await;
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        let left = self.backlog.bytes.get() - self.bytes;
        self.backlog.bytes.set(left);
        if left >= LIMIT_BYTES {
            return;
        }
        self.backlog.calls.notify_waiters();
        if let Some(waker) = self.backlog.connection.take() {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_an_answer_makes_room_for_calls() {
        let backlog = Rc::new(Backlog::default());
        let cx = Context::from_waker(Waker::noop());
        let held = backlog.hold(LIMIT_BYTES);
        assert!(!backlog.has_room(&cx));
        drop(held);
        assert!(backlog.has_room(&cx));
    }
}
