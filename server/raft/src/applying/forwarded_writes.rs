//! Writes that clients sent to this member while another member is the leader. They are forwarded
//! to the leader's log, and the client gets its response when this member applies them.
//!
//! Every forwarded batch has a number that is stored with it in the log. This member recognises its
//! batch by that number when it applies the entry, even if the leader fails before it responds. The
//! results are the same on every member.
//!
//! A leader accepts a batch only in the term for which it was sent. Once an entry of a later term
//! is applied here, a pending batch of an earlier term can no longer be committed. If this member
//! has seen every entry up to there, the batch was never committed, and the next leader may have it.
//! After a snapshot its outcome is unknown, because the snapshot may contain its effects.

use std::collections::BTreeMap;
use std::collections::hash_map::RandomState;
use std::hash::BuildHasher as _;
use std::sync::Arc;

use keystead_proto::internal::{Origin, Record};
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

/// Records, and the waiters for their results in the same order.
pub(crate) struct Writes {
    pub(crate) records: Vec<Record>,
    pub(crate) replies: Arc<Replies>,
}

struct Batch {
    /// The term of the leader to which the batch was sent.
    term: u64,
    writes: Writes,
    /// Set if the batch may be in a committed entry that this member has not seen.
    may_be_missed: bool,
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
    pub(crate) fn begin(&self, term: u64, writes: Writes) -> (u64, oneshot::Receiver<()>) {
        let (_under_way, finished) = oneshot::channel();
        let mut sent = self.sent.lock();
        sent.last_number += 1;
        let number = sent.last_number;
        let batch = Batch {
            term,
            writes,
            may_be_missed: false,
            _under_way,
        };
        sent.batches.insert(number, batch);
        (number, finished)
    }

    /// Removes a batch. The caller must respond to its waiters, or queue them again.
    pub(crate) fn take_back(&self, number: u64) -> Option<Writes> {
        let batch = self.sent.lock().batches.remove(&number)?;
        Some(batch.writes)
    }

    /// Responds to this member's batches in an applied entry.
    pub(crate) fn applied(&self, origins: &[Origin], outcomes: &mut [Outcome]) {
        for origin in origins.iter().filter(|origin| origin.sender == self.sender) {
            let Some(Writes { replies, .. }) = self.take_back(origin.number) else {
                continue;
            };

            let first = origin.first as usize;
            let ours = outcomes.get_mut(first..first + origin.count as usize);
            let ours = ours.unwrap_or_default().iter_mut();
            let taken = ours.map(|outcome| std::mem::replace(outcome, Err(Refusal::Stopped)));
            replies.deliver(taken.collect());
        }
    }

    /// Notes that this member does not see some committed entries, as when a snapshot replaces them.
    /// It must be called before a later term counts as applied.
    pub(crate) fn entries_missed(&self) {
        for batch in self.sent.lock().batches.values_mut() {
            batch.may_be_missed = !failpoint!(ForwardAfterSnapshot);
        }
    }

    /// Whether a batch that was sent before `term` is still pending.
    pub(crate) fn has_batch_before(&self, term: u64) -> bool {
        let sent = self.sent.lock();
        let oldest = sent.batches.values().next();
        oldest.is_some_and(|batch| batch.term < term)
    }

    /// Removes the batches for earlier terms, after an entry of `term` was applied. Returns those
    /// that were never committed, oldest first, and refuses those whose outcome is unknown.
    pub(crate) fn term_applied(&self, term: u64) -> Vec<Writes> {
        let (unknown, uncommitted): (Vec<_>, Vec<_>) = {
            let mut sent = self.sent.lock();
            let (late, current): (BTreeMap<_, _>, _) = std::mem::take(&mut sent.batches)
                .into_iter()
                .partition(|(_, batch)| batch.term < term);
            sent.batches = current;
            late.into_values().partition(|batch| batch.may_be_missed)
        };

        for batch in unknown {
            batch.writes.replies.refuse(&Refusal::LeaderLost);
        }
        uncommitted.into_iter().map(|batch| batch.writes).collect()
    }

    /// Removes batches whose waiters were all completed, for example by a timeout.
    pub(crate) fn forget_completed(&self) {
        let mut sent = self.sent.lock();
        sent.batches
            .retain(|_, batch| !batch.writes.replies.are_delivered());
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

    fn waiting(told: &Arc<RecordingSink>, tokens: &[u64]) -> Writes {
        let records = vec![Record::default(); tokens.len()];
        let replies = Replies::to([Waiters {
            since: tokio::time::Instant::now(),
            sink: told.clone(),
            tokens: tokens.to_vec(),
        }]);
        Writes { records, replies }
    }

    fn tokens_of(batches: Vec<Writes>) -> Vec<u64> {
        let parts = batches.iter().flat_map(|it| it.replies.take());
        parts.flat_map(|it| it.waiters.unwrap().tokens).collect()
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
    fn only_batches_for_earlier_terms_return_when_a_term_begins() {
        let (forwards, told) = (ForwardedWrites::of(1), Arc::new(RecordingSink::default()));
        forwards.begin(3, waiting(&told, &[1]));
        forwards.begin(3, waiting(&told, &[2]));
        let (later, _) = forwards.begin(4, waiting(&told, &[3]));
        assert!(forwards.term_applied(3).is_empty());
        assert!(forwards.has_batch_before(4));

        assert_eq!(tokens_of(forwards.term_applied(4)), [1, 2]);
        assert!(!forwards.has_batch_before(4));
        assert_eq!(*told.0.lock(), []);
        assert!(forwards.take_back(later).is_some());
    }

    #[test]
    fn a_batch_that_was_sent_before_a_snapshot_is_refused_when_a_term_begins() {
        let (forwards, told) = (ForwardedWrites::of(1), Arc::new(RecordingSink::default()));
        forwards.begin(3, waiting(&told, &[1]));
        forwards.entries_missed();
        forwards.begin(3, waiting(&told, &[2]));

        assert_eq!(tokens_of(forwards.term_applied(4)), [2]);
        assert_eq!(*told.0.lock(), [(1, Err(Refusal::LeaderLost))]);
    }

    #[test]
    fn each_run_of_a_member_has_another_sender_id() {
        assert_ne!(
            ForwardedWrites::of(1).sender(),
            ForwardedWrites::of(1).sender()
        );
    }
}
