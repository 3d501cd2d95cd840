use futures::FutureExt as _;
use keystead_proto::internal::RecordKind;
use keystead_state::{Outcome, Reply};

use super::*;
use crate::applying::replies::Replies;

#[derive(Default)]
struct RecordingSink(Mutex<Vec<(u64, Outcome)>>);

impl ReplySink for RecordingSink {
    fn deliver(&self, replies: Vec<(u64, Outcome)>) {
        self.0.lock().extend(replies);
    }
}

fn record(size: usize) -> Record {
    Record {
        kind: RecordKind::Put.into(),
        payload: vec![0; size].into(),
        ..Default::default()
    }
}

fn sizes(queue: &Arc<ProposalQueue>) -> Option<Vec<usize>> {
    let (draft, _) = queue.take(1, Priority::Bulk)?;
    Some(
        draft
            .records
            .iter()
            .map(|record| record.payload.len())
            .collect(),
    )
}

#[test]
fn an_entry_is_limited_by_requests_and_bytes_and_a_large_request_gets_its_own() {
    let queue = ProposalQueue::new(Duration::from_secs(1));
    let sink: Arc<dyn ReplySink> = Arc::new(RecordingSink::default());
    let large = ENTRY_BYTES + 1;
    let push = |requests| queue.push(&sink, requests);
    push((0..600).map(|token| (token, record(1))).collect());
    push(vec![
        (600, record(large)),
        (601, record(large)),
        (602, record(2)),
    ]);
    push(vec![(603, record(ENTRY_BYTES - 2)), (604, record(1))]);
    let expected = [
        vec![1; 512],
        vec![1; 88],
        vec![large],
        vec![large],
        vec![2, ENTRY_BYTES - 2],
        vec![1],
    ];
    for entry in expected {
        assert_eq!(sizes(&queue), Some(entry));
    }
    assert_eq!(sizes(&queue), None);
    let (requests, bytes) = queue.depth();
    assert_eq!(
        (requests.depth, bytes.depth, queue.is_empty()),
        (0, 0, true)
    );
}

#[test]
fn the_next_entry_waits_until_the_last_permit_is_dropped() {
    let queue = ProposalQueue::new(Duration::from_secs(1));
    let sink: Arc<dyn ReplySink> = Arc::new(RecordingSink::default());
    queue.push(&sink, vec![(0, record(1))]);
    let (_, permit) = queue.take(1, Priority::Bulk).unwrap();
    queue.push(&sink, vec![(1, record(2))]);
    let copy = permit.clone();
    drop(permit);
    assert_eq!(sizes(&queue), None);
    drop(copy);
    assert_eq!(sizes(&queue), Some(vec![2]));
}

#[test]
fn a_permit_that_was_released_at_the_commit_does_not_release_the_next_one() {
    let queue = ProposalQueue::new(Duration::from_secs(1));
    let sink: Arc<dyn ReplySink> = Arc::new(RecordingSink::default());
    let next = || {
        queue.push(&sink, vec![(0, record(1))]);
        queue.take(1, Priority::Bulk).map(|(_, permit)| permit)
    };
    let first = next().unwrap();
    first.release();
    let _second = next().unwrap();
    drop(first);
    assert!(next().is_none());
}

#[test]
fn a_leaders_own_requests_are_proposed_in_its_term_or_refused() {
    for (term, refused) in [(3, false), (4, true)] {
        let queue = ProposalQueue::new(Duration::from_secs(1));
        let told = Arc::new(RecordingSink::default());
        let sink: Arc<dyn ReplySink> = told.clone();
        queue.push_in_term(&sink, vec![(7, record(1))], 3);
        assert_eq!(
            queue.take(term, Priority::Bulk).is_none(),
            refused,
            "term {term}"
        );
        let refusals = if refused {
            vec![(7, Err(Refusal::NoLeader))]
        } else {
            vec![]
        };
        assert_eq!(*told.0.lock(), refusals, "term {term}");
    }
}

#[test]
fn overdue_dropped_and_late_requests_are_refused() {
    let queue = ProposalQueue::new(Duration::from_secs(1));
    let told = Arc::new(RecordingSink::default());
    let sink: Arc<dyn ReplySink> = told.clone();
    queue.push(&sink, vec![(7, record(1)), (8, record(1))]);
    assert!(queue.take_overdue(Instant::now()).is_empty());
    for waiters in queue.take_overdue(Instant::now() + Duration::from_secs(2)) {
        waiters.refuse(&Refusal::Timeout);
    }
    queue.push(&sink, vec![(9, record(1))]);
    let (draft, _) = queue.take(1, Priority::Bulk).unwrap();
    drop(Replies::to(draft.waiters));
    queue.close();
    queue.push(&sink, vec![(10, record(1))]);
    let expected = [
        (7, Err(Refusal::Timeout)),
        (8, Err(Refusal::Timeout)),
        (9, Err(Refusal::Stopped)),
        (10, Err(Refusal::Stopped)),
    ];
    assert_eq!(*told.0.lock(), expected);
}

#[tokio::test(start_paused = true)]
async fn a_request_gets_its_own_result_after_older_ones_of_its_entry_have_timed_out() {
    let queue = ProposalQueue::new(Duration::from_secs(1));
    let told = Arc::new(RecordingSink::default());
    let sink: Arc<dyn ReplySink> = told.clone();
    queue.push(&sink, vec![(7, record(1)), (8, record(1))]);
    tokio::time::advance(queue.deadline).await;
    queue.push(&sink, vec![(9, record(1))]);
    let (draft, _) = queue.take(1, Priority::Bulk).unwrap();
    let replies = Replies::to(draft.waiters);

    for waiters in replies.take_overdue(Instant::now() + queue.deadline, queue.deadline) {
        waiters.refuse(&Refusal::Timeout);
    }
    assert!(!replies.are_delivered());
    let done = |revision| Ok(Reply::Done { revision });
    replies.deliver(vec![done(1), done(2), done(3)]);

    let expected = [
        (7, Err(Refusal::Timeout)),
        (8, Err(Refusal::Timeout)),
        (9, done(3)),
    ];
    assert_eq!(*told.0.lock(), expected);
}

fn deletion(size: usize) -> Record {
    Record {
        kind: RecordKind::DeleteRange.into(),
        ..record(size)
    }
}

#[test]
fn a_queue_that_is_full_of_puts_refuses_nothing_and_has_room_for_deletions() {
    let queue = ProposalQueue::new(Duration::from_secs(1));
    let told = Arc::new(RecordingSink::default());
    let sink: Arc<dyn ReplySink> = told.clone();
    queue.push(&sink, vec![(1, record(WAITING_BYTES))]);
    queue.push(&sink, vec![(2, record(1))]);
    assert!(told.0.lock().is_empty());
    assert!(queue.has_room(Priority::Normal));
    let mut room = std::pin::pin!(queue.room(Priority::Bulk));
    assert_eq!(room.as_mut().now_or_never(), None);
    assert_eq!(sizes(&queue), Some(vec![WAITING_BYTES]));
    assert_eq!(room.now_or_never(), Some(()));
}

#[test]
fn urgent_requests_overtake_those_that_wait_but_never_leave_their_forwarded_batch() {
    let queue = ProposalQueue::new(Duration::from_secs(1));
    let sink: Arc<dyn ReplySink> = Arc::new(RecordingSink::default());
    let own = Record {
        own: true,
        ..deletion(3)
    };
    queue.push(&sink, vec![(1, record(1)), (2, deletion(2)), (3, own)]);
    let forwarded = (
        1,
        ForwardId {
            sender: 1,
            number: 1,
        },
    );
    queue.push_forwarded(sink, vec![record(4), deletion(5)], forwarded);
    for (least, expected) in [
        (Priority::Essential, &[3][..]),
        (Priority::Normal, &[2]),
        (Priority::Normal, &[]),
        (Priority::Bulk, &[1, 4, 5]),
    ] {
        let records = queue
            .take(1, least)
            .map_or(Vec::new(), |(draft, _)| draft.records);
        let sizes: Vec<_> = records.iter().map(|record| record.payload.len()).collect();
        assert_eq!(sizes, expected, "{least:?}");
    }
}

#[test]
fn a_block_refuses_waiting_and_new_records_of_its_kinds_until_it_ends() {
    use RecordKind::{Alarm, DeleteRange, LeaseGrant, Put, Txn};
    let kinds = [Put, LeaseGrant, Txn, DeleteRange, Alarm];
    for (block, refused, refusal) in [
        (Block::Growth, 2, Refusal::NoSpace),
        (Block::Changes, 4, Refusal::Corrupt),
        (Block::All, 5, Refusal::Corrupt),
    ] {
        let queue = ProposalQueue::new(Duration::from_secs(1));
        let replies = Arc::new(RecordingSink::default());
        let sink: Arc<dyn ReplySink> = replies.clone();
        let records = kinds.map(|kind| Record {
            kind: kind.into(),
            ..record(0)
        });
        for next in [Some(block), None, None] {
            queue.push(&sink, (0..).zip(records.clone()).collect());
            queue.set_block(next);
        }
        let replies = replies.0.lock();
        assert!(
            replies
                .iter()
                .map(|it| it.0)
                .eq((0..refused).chain(0..refused))
        );
        assert!(
            replies
                .iter()
                .all(|it| it.1.as_ref().err() == Some(&refusal))
        );
        assert_eq!(queue.depth().0.depth, 15 - 2 * refused);
    }
}

/// The callers of odd tokens have left.
#[derive(Default)]
struct ImpatientSink(RecordingSink);

impl ReplySink for ImpatientSink {
    fn deliver(&self, replies: Vec<(u64, Outcome)>) {
        self.0.deliver(replies);
    }

    fn is_abandoned(&self, token: u64) -> bool {
        token % 2 == 1
    }
}

#[test]
fn an_abandoned_request_is_refused_instead_of_proposed_or_forwarded() {
    let queue = ProposalQueue::new(Duration::from_secs(1));
    let replies = Arc::new(ImpatientSink::default());
    let sink: Arc<dyn ReplySink> = replies.clone();
    let push = |tokens: &[u64]| {
        let requests = tokens.iter().map(|token| (*token, record(*token as usize)));
        queue.push(&sink, requests.collect());
    };

    push(&[1, 2, 3, 4]);
    assert_eq!(sizes(&queue), Some(vec![2, 4]));
    push(&[5]);
    assert!(queue.take_forward(Priority::Bulk).is_none());
    assert!(queue.is_empty());
    let refused = [1, 3, 5].map(|token| (token, Err(Refusal::Timeout)));
    assert_eq!(*replies.0.0.lock(), refused);
}
