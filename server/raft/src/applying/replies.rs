//! The proposals that wait for one log entry. Each gets exactly one response.
//!
//! The proposer creates a [`Replies`] for each entry. The first of these events sends the
//! responses: the entry is applied, the proposal is refused or times out, or the value is dropped.
//! Each proposal has its own time limit, so older ones can time out while newer ones keep waiting.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use keystead_state::{Outcome, Refusal};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::callbacks::ReplySink;

/// The tokens of consecutive records that one sink proposed in one call.
pub(crate) struct Waiters {
    /// When their time limit began.
    pub(crate) since: Instant,
    pub(crate) sink: Arc<dyn ReplySink>,
    pub(crate) tokens: Vec<u64>,
}

impl Waiters {
    /// Responds to all of them with the same refusal.
    pub(crate) fn refuse(self, refusal: &Refusal) {
        self.sink.deliver(
            self.tokens
                .into_iter()
                .map(|token| (token, Err(refusal.clone())))
                .collect(),
        );
    }
}

/// Consecutive records of an entry. A part stays after a timeout, so that later ones keep their
/// position.
pub(crate) struct Part {
    pub(crate) record_count: usize,
    /// `None` once the waiters have timed out.
    pub(crate) waiters: Option<Waiters>,
}

/// The results for one sink.
type SinkReplies = (Arc<dyn ReplySink>, Vec<(u64, Outcome)>);

/// The waiters of one entry, in the order of its records.
pub(crate) struct Replies(Mutex<Vec<Part>>);

impl Replies {
    pub(crate) fn to(waiters: impl IntoIterator<Item = Waiters>) -> Arc<Self> {
        let parts = waiters.into_iter().map(|waiters| Part {
            record_count: waiters.tokens.len(),
            waiters: Some(waiters),
        });
        Arc::new(Self(Mutex::new(parts.collect())))
    }

    /// Whether all waiters got a response.
    pub(crate) fn are_delivered(&self) -> bool {
        self.0.lock().iter().all(|part| part.waiters.is_none())
    }

    /// Whether the caller of every record still waits.
    pub(crate) fn are_all_awaited(&self) -> bool {
        let is_awaited = |it: &Waiters| !it.tokens.iter().any(|token| it.sink.is_abandoned(*token));
        let parts = self.0.lock();
        parts
            .iter()
            .all(|part| part.waiters.as_ref().is_some_and(is_awaited))
    }

    /// Responds to each record with its outcome, in one call per sink.
    pub(crate) fn deliver(&self, outcomes: Vec<Outcome>) {
        let mut outcomes = outcomes.into_iter();
        let mut by_sink: Vec<SinkReplies> = Vec::new();
        for Part {
            record_count,
            waiters,
        } in self.take()
        {
            let outcomes = outcomes.by_ref().take(record_count);
            let Some(Waiters { sink, tokens, .. }) = waiters else {
                outcomes.for_each(drop);
                continue;
            };
            let replies = tokens.into_iter().zip(outcomes);
            match by_sink
                .iter_mut()
                .find(|(known, _)| Arc::ptr_eq(known, &sink))
            {
                Some((_, responded)) => responded.extend(replies),
                None => by_sink.push((sink, replies.collect())),
            }
        }

        for (sink, responded) in by_sink {
            sink.deliver(responded);
        }
    }

    /// Responds to all remaining waiters with the same refusal.
    pub(crate) fn refuse(&self, refusal: &Refusal) {
        for waiters in self.take().into_iter().filter_map(|part| part.waiters) {
            waiters.refuse(refusal);
        }
    }

    /// Removes the waiters that are older than `deadline`. The caller must respond to them.
    pub(crate) fn take_overdue(&self, now: Instant, deadline: Duration) -> Vec<Waiters> {
        let is_overdue = |it: &mut Waiters| now.duration_since(it.since) > deadline;
        let mut parts = self.0.lock();
        parts
            .iter_mut()
            .filter_map(|part| part.waiters.take_if(is_overdue))
            .collect()
    }

    /// Removes all parts. The caller must respond to their waiters.
    pub(crate) fn take(&self) -> Vec<Part> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl Drop for Replies {
    fn drop(&mut self) {
        self.refuse(&Refusal::Stopped);
    }
}

/// The sink of a caller that awaits a single proposal.
pub(crate) struct OneReply {
    response: Mutex<Option<oneshot::Sender<Outcome>>>,
    is_withdrawn: AtomicBool,
}

impl OneReply {
    /// Returns the result of the record that `propose` proposes with the sink. Dropping the future
    /// abandons the record.
    pub(crate) async fn to(propose: impl FnOnce(&Arc<dyn ReplySink>)) -> Outcome {
        Self::until(propose, std::future::pending()).await
    }

    /// Like [`to`](Self::to), but abandons the record when `withdrawn` completes, and still returns
    /// its result.
    pub(crate) async fn until(
        propose: impl FnOnce(&Arc<dyn ReplySink>),
        withdrawn: impl Future<Output = ()>,
    ) -> Outcome {
        let (response, mut responded) = oneshot::channel();
        let reply = Arc::new(Self {
            response: Mutex::new(Some(response)),
            is_withdrawn: AtomicBool::new(false),
        });
        // Only consensus keeps the sink, so that the wait ends if consensus drops it.
        let proposed = Arc::downgrade(&reply);
        propose(&(reply as Arc<dyn ReplySink>));

        let outcome = tokio::select! {
            biased;
            outcome = &mut responded => outcome,
            () = withdrawn => {
                if let Some(reply) = proposed.upgrade() {
                    reply.is_withdrawn.store(true, Ordering::Relaxed);
                }
                responded.await
            }
        };
        outcome.unwrap_or(Err(Refusal::Stopped))
    }
}

impl ReplySink for OneReply {
    fn deliver(&self, replies: Vec<(u64, Outcome)>) {
        let response = self.response.lock().take();
        if let (Some(response), Some((_, outcome))) = (response, replies.into_iter().next()) {
            // The caller may have stopped waiting.
            response.send(outcome).ok();
        }
    }

    fn is_abandoned(&self, _token: u64) -> bool {
        let response = self.response.lock();
        self.is_withdrawn.load(Ordering::Relaxed)
            || response.as_ref().is_none_or(oneshot::Sender::is_closed)
    }
}
