//! Counts the response bytes that a connection cannot send because its client does not read.
//! Above a limit, the connection accepts no further calls. A client that sends requests but never
//! reads therefore costs a bounded amount of memory.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::{Context, Waker};

use tokio::sync::Notify;

use crate::budget::{Budget, Share};

/// The number of unsent bytes at which a connection accepts no further calls. It has room for
/// several of the largest usual responses.
const LIMIT_BYTES: usize = 64 << 20;
/// The limit of a connection that has added to its backlog while the member's budget for responses
/// was exceeded.
const TIGHT_LIMIT_BYTES: usize = 1 << 20;

/// Counts the bytes of a connection's backlog. The connection shares it with the responses that it is sending.
pub(crate) struct Backlog {
    pub(super) budget: Budget,
    bytes: Cell<usize>,
    limit_bytes: Cell<usize>,
    /// The socket takes no more.
    is_blocked: Cell<bool>,
    /// The small responses that h2 has taken since then.
    unwritten: RefCell<Option<Share>>,
    /// The connection's task, while it waits for the count to fall.
    connection: RefCell<Option<Waker>>,
    /// Wakes calls that were accepted before their request was complete, and that now wait to get
    /// a response.
    calls: Notify,
}

/// Counts some bytes until it is dropped.
pub(super) struct Held {
    backlog: Rc<Backlog>,
    bytes: usize,
}

impl Backlog {
    pub(super) fn new(budget: Budget) -> Rc<Self> {
        Rc::new(Self {
            budget,
            bytes: Cell::default(),
            limit_bytes: Cell::new(LIMIT_BYTES),
            is_blocked: Cell::default(),
            unwritten: RefCell::default(),
            connection: RefCell::default(),
            calls: Notify::new(),
        })
    }

    /// Counts `bytes` until the returned value is dropped.
    pub(super) fn hold(self: &Rc<Self>, bytes: usize) -> Held {
        self.add(bytes);
        Held {
            backlog: self.clone(),
            bytes,
        }
    }

    /// Counts `bytes` that h2 has taken, if the socket is blocked.
    pub(super) fn count_if_blocked(&self, bytes: usize) {
        if self.is_blocked.get() {
            let mut unwritten = self.unwritten.borrow_mut();
            let unwritten = unwritten.get_or_insert_with(|| self.budget.responses.charge(0));
            unwritten.resize(unwritten.bytes() + bytes);
            self.add(bytes);
        }
    }

    /// Notes whether the socket has refused the last write.
    pub(super) fn set_blocked(&self, is_blocked: bool) {
        self.is_blocked.set(is_blocked);
        if !is_blocked && let Some(written) = self.unwritten.take() {
            self.remove(written.bytes());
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

    /// Whether further responses must wait.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes.get() >= self.limit_bytes.get()
    }

    /// Waits until another call may get a response.
    pub(crate) async fn room(&self) {
        while self.is_full() {
            self.calls.notified().await;
        }
    }

    fn add(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() + bytes);
        if self.budget.responses.is_exceeded() {
            self.limit_bytes.set(TIGHT_LIMIT_BYTES);
        }
    }

    fn remove(&self, bytes: usize) {
        self.bytes.set(self.bytes.get() - bytes);
        if !self.budget.responses.is_exceeded() {
            self.limit_bytes.set(LIMIT_BYTES);
        }
        if self.is_full() {
            return;
        }
        self.calls.notify_waiters();
        if let Some(waker) = self.connection.take() {
            waker.wake();
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.backlog.remove(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_a_response_makes_room_for_calls() {
        let backlog = Backlog::new(Budget::new(1 << 30, 0));
        let cx = Context::from_waker(Waker::noop());
        let held = backlog.hold(LIMIT_BYTES);
        assert!(!backlog.has_room(&cx));
        drop(held);
        assert!(backlog.has_room(&cx));
    }
}
