//! The proposals that wait for one log entry. Each gets exactly one response.
//!
//! The proposer creates a [`Replies`] for each entry. The first of these events sends the
//! responses: the entry is applied, the proposal is refused or times out, or the value is dropped.

use std::sync::Arc;

use keystead_state::{Outcome, Refusal};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::callbacks::ReplySink;

/// The tokens of consecutive records that one sink proposed in one call.
pub(crate) struct Waiters {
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

/// The results for one sink.
type SinkReplies = (Arc<dyn ReplySink>, Vec<(u64, Outcome)>);

/// The waiters of one entry, in the order of its records. Empty once they got a response.
#[derive(Default)]
pub(crate) struct Replies(Mutex<Vec<Waiters>>);

impl Replies {
    pub(crate) fn to(waiters: Vec<Waiters>) -> Arc<Self> {
        Arc::new(Self(Mutex::new(waiters)))
    }

    /// Whether all waiters got a response.
    pub(crate) fn are_delivered(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Responds to each record with its outcome, in one call per sink.
    pub(crate) fn deliver(&self, outcomes: Vec<Outcome>) {
        let mut outcomes = outcomes.into_iter();
        let mut by_sink: Vec<SinkReplies> = Vec::new();
        for Waiters { sink, tokens } in self.take() {
            let replies = tokens.into_iter().zip(outcomes.by_ref());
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
        for waiters in self.take() {
            waiters.refuse(refusal);
        }
    }

    /// Removes the remaining waiters. The caller must respond to them.
    pub(crate) fn take(&self) -> Vec<Waiters> {
        std::mem::take(&mut *self.0.lock())
    }
}

impl Drop for Replies {
    fn drop(&mut self) {
        self.refuse(&Refusal::Stopped);
    }
}

/// The sink of a caller that awaits a single proposal.
pub(crate) struct OneReply(Mutex<Option<oneshot::Sender<Outcome>>>);

impl OneReply {
    /// Returns the result of the record that `propose` proposes with the sink.
    pub(crate) async fn to(propose: impl FnOnce(&Arc<dyn ReplySink>)) -> Outcome {
        let (response, responded) = oneshot::channel();
        let sink: Arc<dyn ReplySink> = Arc::new(Self(Mutex::new(Some(response))));
        propose(&sink);
        drop(sink);
        responded.await.unwrap_or(Err(Refusal::Stopped))
    }
}

impl ReplySink for OneReply {
    fn deliver(&self, replies: Vec<(u64, Outcome)>) {
        let response = self.0.lock().take();
        if let (Some(response), Some((_, outcome))) = (response, replies.into_iter().next()) {
            // The caller may have stopped waiting.
            response.send(outcome).ok();
        }
    }
}
