//! A client's watch stream. The watch service holds one per call.

use std::rc::Rc;
use std::task::{Context, Poll};

use super::create::Create;
use super::history::History;
use super::hub::Hub;
use super::hub_state::StreamState;
use super::key_range::KeyRange;
use super::queued_messages::Messages;

/// A stream of watchers. Dropping it cancels them and discards the messages not yet taken.
pub struct Stream<H: History> {
    hub: Rc<Hub<H>>,
    slot: u32,
}

impl<H: History> Hub<H> {
    /// Opens a stream without watchers.
    pub fn open(self: &Rc<Self>) -> Stream<H> {
        let mut core = self.core.borrow_mut();
        let slot = core.streams.insert(StreamState::default()) as u32;
        core.metrics.streams.set(core.streams.len() as u64);
        drop(core);
        Stream {
            hub: self.clone(),
            slot,
        }
    }
}

impl<H: History> Stream<H> {
    /// Creates a watcher. The stream sends the response, which may be a refusal.
    pub async fn create(&self, create: &Create<'_>) {
        self.hub.wait_until_current().await;
        self.hub.core.borrow_mut().create(self.slot, create);
    }

    /// Refuses to create a watcher. The stream sends `reason` to the client.
    pub async fn refuse(&self, reason: &'static str) {
        self.hub.wait_until_current().await;
        self.hub.core.borrow_mut().refuse(self.slot, reason);
    }

    /// Cancels a watcher. An unknown id gets no response.
    pub async fn cancel(&self, id: i64) {
        self.hub.wait_until_current().await;
        self.hub.core.borrow_mut().cancel(self.slot, id);
    }

    /// Sends progress if all watchers of the stream are current.
    pub async fn progress(&self) {
        self.hub.wait_until_current().await;
        self.hub.core.borrow_mut().progress(self.slot);
    }

    /// Sends progress to the watchers that asked for it at intervals.
    pub fn tick(&self) {
        self.hub.core.borrow_mut().tick(self.slot);
    }

    /// The number of the stream's watchers.
    pub fn watchers(&self) -> usize {
        let core = self.hub.core.borrow();
        core.streams[self.slot as usize].watchers.len()
    }

    /// Calls `check` with the range of each watcher, until it fails.
    ///
    /// # Errors
    /// The first error of `check`.
    pub fn check_ranges<E>(&self, check: impl Fn(&KeyRange) -> Result<(), E>) -> Result<(), E> {
        let core = self.hub.core.borrow();
        let mut slots = core.streams[self.slot as usize].watchers.values();
        slots.try_for_each(|slot| check(core.registry.range(*slot)))
    }

    /// Whether messages wait to be taken.
    pub fn has_queued(&self) -> bool {
        let core = self.hub.core.borrow();
        core.streams[self.slot as usize].send_buffer.size_bytes() > 0
    }

    /// Whether a watcher was cancelled because this member cannot read its history.
    pub fn has_failed_read(&self) -> bool {
        self.hub.core.borrow().streams[self.slot as usize].has_failed_read
    }

    /// Whether the stream has room for the response to another request. The service stops reading
    /// requests from a client that does not read its responses.
    pub fn has_room(&self) -> bool {
        self.hub.core.borrow().has_room(self.slot)
    }

    /// Takes the queued messages, each with gRPC's prefix. If there are none, it reads one round of
    /// history for the watchers that are behind. If none is behind or the round waits for the disk
    /// or for memory, the task sleeps until there is more to do.
    pub fn poll_take(&self, cx: &mut Context<'_>) -> Poll<Messages> {
        let mut core = self.hub.core.borrow_mut();
        if let Some(messages) = core.take(self.slot) {
            return Poll::Ready(messages);
        }
        let is_reading = core.catch_up(self.slot, cx).is_pending();
        if let Some(messages) = core.take(self.slot) {
            return Poll::Ready(messages);
        }
        let stream = &mut core.streams[self.slot as usize];
        if is_reading || stream.behind.is_empty() {
            match &mut stream.waker {
                Some(waker) => waker.clone_from(cx.waker()),
                none => *none = Some(cx.waker().clone()),
            }
        } else {
            cx.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Takes the messages with which the stream ends: the queued ones, and progress for the
    /// watchers that asked for it.
    pub fn take_last(&self) -> Option<Messages> {
        let mut core = self.hub.core.borrow_mut();
        core.last_tick(self.slot);
        core.take(self.slot)
    }

    /// Waits for the next messages.
    pub async fn take(&self) -> Messages {
        std::future::poll_fn(|cx| self.poll_take(cx)).await
    }
}

impl<H: History> Drop for Stream<H> {
    fn drop(&mut self) {
        self.hub.core.borrow_mut().close(self.slot);
    }
}
