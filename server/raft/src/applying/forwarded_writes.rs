//! Writes that clients sent to this member while another member is the leader. They are forwarded
//! to the leader's log, and the client gets its response when this member applies them.
//!
//! Every forwarded batch has a number that is stored with it in the log. This member recognises its
//! batch by that number when it applies the entry, even if the leader fails before it responds. The
//! results are the same on every member.
//!
//! A leader accepts a batch only in the term for which it was sent. Once an entry of a later term
//! is applied here, a pending batch of an earlier term can no longer be committed. Its outcome is
//! still unknown: a snapshot may have replaced the entry that contains it.

use std::collections::BTreeMap;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher as _;
use std::sync::Arc;

use keystead_proto::internal::Origin;
use keystead_state::{Outcome, Refusal};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::applying::replies::Replies;

/// The forwarded batches without a response.
pub(crate) struct ForwardedWrites {
    sender: u64,
    sent: Mutex<Sent>,
}

#[derive(Default)]
struct Sent {
    last_number: u64,
    /// The batches by number.
    batches: BTreeMap<u64, Batch>,
}

struct Batch {
    /// The term of the leader to which the batch was sent.
    term: u64,
    replies: Arc<Replies>,
    /// Closes its channel when the batch is dropped.
    _under_way: oneshot::Sender<()>,
}

impl ForwardedWrites {
    /// The sender id is random, so that batches of an earlier run of the process are not mistaken
    /// for new ones.
    pub(crate) fn of(member_id: u64) -> Self {
        Self {
            // `RandomState` is seeded with the system's random numbers.
            sender: RandomState::new().hash_one(member_id),
            sent: Mutex::default(),
        }
    }

    /// The id that marks this process's batches in the log.
    pub(crate) fn sender(&self) -> u64 {
        self.sender
    }

    /// Registers a batch. Returns its number, and a receiver that resolves once the batch needs no
    /// more responses.
    pub(crate) fn begin(&self, term: u64, replies: Arc<Replies>) -> (u64, oneshot::Receiver<()>) {
        let (_under_way, finished) = oneshot::channel();
        let mut sent = self.sent.lock();
        sent.last_number += 1;
        let number = sent.last_number;
        let batch = Batch {
            term,
            replies,
            _under_way,
        };
        sent.batches.insert(number, batch);
        (number, finished)
    }

    /// Removes a batch that did not enter any log, and returns its waiters.
    pub(crate) fn take_back(&self, number: u64) -> Option<Arc<Replies>> {
        let batch = self.sent.lock().batches.remove(&number)?;
        Some(batch.replies)
    }

    /// Responds to this member's batches in an applied entry.
    pub(crate) fn applied(&self, origins: &[Origin], outcomes: &mut [Outcome]) {
        for origin in origins.iter().filter(|origin| origin.sender == self.sender) {
            let Some(replies) = self.take_back(origin.number) else {
                continue;
            };

            let first = origin.first as usize;
            let ours = outcomes.get_mut(first..first + origin.count as usize);
            let ours = ours.unwrap_or_default().iter_mut();
            let taken = ours.map(|outcome| std::mem::replace(outcome, Err(Refusal::Stopped)));
            replies.deliver(taken.collect());
        }
    }

    /// Refuses the batches for earlier terms, after an entry of `term` was applied.
    pub(crate) fn term_applied(&self, term: u64) {
        let late = {
            let mut sent = self.sent.lock();
            let mut late = Vec::new();
            sent.batches.retain(|_, batch| {
                let is_late = batch.term < term;
                if is_late {
                    late.push(batch.replies.clone());
                }
                !is_late
            });
            late
        };

        for replies in late {
            replies.refuse(&Refusal::LeaderLost);
        }
    }

    /// Removes batches whose waiters were all completed, for example by a timeout.
    pub(crate) fn forget_completed(&self) {
        let mut sent = self.sent.lock();
        sent.batches
            .retain(|_, batch| !batch.replies.are_delivered());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::applying::replies::Waiters;
    use crate::callbacks::ReplySink;
    use keystead_state::Reply;
    use tokio::sync::oneshot::error::TryRecvError;

    #[derive(Default)]
    struct RecordingSink(Mutex<Vec<(u64, Outcome)>>);

    impl ReplySink for RecordingSink {
        fn deliver(&self, replies: Vec<(u64, Outcome)>) {
            self.0.lock().extend(replies);
        }
    }

    fn waiting(told: &Arc<RecordingSink>, tokens: &[u64]) -> Arc<Replies> {
        Replies::to([Waiters {
            since: tokio::time::Instant::now(),
            sink: told.clone(),
            tokens: tokens.to_vec(),
        }])
    }

    fn done(revision: i64) -> Outcome {
        Ok(Reply::Done { revision })
    }

    #[test]
    fn a_batch_gets_a_response_once_with_its_own_part_of_the_entry() {
        let (forwards, told) = (ForwardedWrites::of(1), Arc::new(RecordingSink::default()));
        let (number, mut finished) = forwards.begin(3, waiting(&told, &[7, 8]));
        assert_eq!(finished.try_recv(), Err(TryRecvError::Empty));
        let origin = |sender, first| Origin {
            sender,
            number,
            first,
            count: 2,
        };
        let origins = [
            origin(forwards.sender() ^ 1, 0),
            origin(forwards.sender(), 1),
        ];
        let outcomes = || [done(1), done(2), Err(Refusal::KeyNotFound), done(4)];
        forwards.applied(&origins, &mut outcomes());
        forwards.applied(&origins, &mut outcomes());
        let expected = [(7, done(2)), (8, Err(Refusal::KeyNotFound))];
        assert_eq!(*told.0.lock(), expected);
        assert_eq!(finished.try_recv(), Err(TryRecvError::Closed));
    }

    #[test]
    fn only_batches_for_earlier_terms_are_refused_when_a_term_begins() {
        let (forwards, told) = (ForwardedWrites::of(1), Arc::new(RecordingSink::default()));
        forwards.begin(3, waiting(&told, &[1]));
        let (later, _) = forwards.begin(4, waiting(&told, &[2]));
        forwards.term_applied(3);
        assert_eq!(*told.0.lock(), []);
        forwards.term_applied(4);
        assert_eq!(*told.0.lock(), [(1, Err(Refusal::LeaderLost))]);
        assert!(forwards.take_back(later).is_some());
    }

    #[test]
    fn each_run_of_a_member_has_another_sender_id() {
        assert_ne!(
            ForwardedWrites::of(1).sender(),
            ForwardedWrites::of(1).sender()
        );
    }
}
