//! The queue of proposals. Any thread may push; the proposer takes one log entry's worth at a time.
//!
//! A full queue refuses nothing. It reports that, and the server then reads no further writes from
//! its clients. Another member forwards only a few megabytes at a time.
//!
//! A request whose caller has left is never taken out, whether for its first attempt or a later one.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use keystead_proto::internal::{Origin, Record};
use keystead_state::Refusal;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::applying::replies::Waiters;
use crate::callbacks::ReplySink;
use crate::config::ENTRY_BYTES;
use crate::proposing::block::Block;
use crate::proposing::priority::Priority;
use crate::status::{QueueDepth, Unit};

/// Requests in one log entry. The limit bounds the time that applying an entry takes on the core
/// thread.
const ENTRY_REQUESTS: usize = 512;
/// Requests of one priority at which the queue is full for that priority. At 50,000 requests per
/// second this is a third of a second of work.
const WAITING_REQUESTS: usize = 16 << 10;
const WAITING_BYTES: usize = 32 << 20;

/// The queue of proposals.
pub(crate) struct ProposalQueue {
    waiting: Mutex<Queued>,
    /// Set while the last entry is neither on this member's disk nor committed. The next one waits.
    in_flight: AtomicBool,
    /// Notified when the queue has work, or when the next entry may be proposed.
    pub(crate) wake: Notify,
    /// Whether the queue is full, for each priority.
    full: [AtomicBool; 3],
    /// Notified when the queue is no longer full for a priority.
    room: Notify,
    pub(crate) deadline: Duration,
}

#[derive(Default)]
struct Queued {
    batches: VecDeque<Batch>,
    /// The size of the batches' requests, for each priority.
    sizes: [Size; 3],
    closed: bool,
    block: Option<Block>,
}

#[derive(Clone, Copy, Default)]
struct Size {
    requests: usize,
    bytes: usize,
}

pub(crate) struct Batch {
    since: Instant,
    sink: Arc<dyn ReplySink>,
    pub(crate) requests: VecDeque<(u64, Record)>,
    /// If set, the batch may only be proposed by the leader of this term.
    term: Option<u64>,
    /// Set if another member forwarded the batch.
    forwarded: Option<ForwardId>,
}

/// Identifies a forwarded batch on the member that sent it.
#[derive(Clone, Copy)]
pub(crate) struct ForwardId {
    pub(crate) sender: u64,
    pub(crate) number: u64,
}

/// The requests for one log entry.
#[derive(Default)]
pub(crate) struct EntryDraft {
    pub(crate) records: Vec<Record>,
    pub(crate) origins: Vec<Origin>,
    pub(crate) waiters: Vec<Waiters>,
    /// The indexes of the first records of batches that only this term's leader may propose.
    pub(crate) term_bound: Vec<usize>,
}

impl ProposalQueue {
    pub(crate) fn new(deadline: Duration) -> Arc<Self> {
        Arc::new(Self {
            waiting: Mutex::default(),
            in_flight: AtomicBool::new(false),
            wake: Notify::new(),
            full: Default::default(),
            room: Notify::new(),
            deadline,
        })
    }

    /// Whether more requests of this priority may be pushed.
    pub(crate) fn has_room(&self, priority: Priority) -> bool {
        !self.full[priority as usize].load(Ordering::Relaxed)
    }

    /// Waits until more requests of this priority may be pushed.
    pub(crate) async fn room(&self, priority: Priority) {
        loop {
            let changed = self.room.notified();
            if self.has_room(priority) {
                return;
            }
            changed.await;
        }
    }

    /// Changes the queue, and publishes whether it is full afterwards.
    fn change<T>(&self, change: impl FnOnce(&mut Queued) -> T) -> T {
        let mut waiting = self.waiting.lock();
        let result = change(&mut waiting);
        debug_assert!(
            !waiting.batches.is_empty() || waiting.size_from(Priority::Bulk).requests == 0,
            "an empty queue counts requests"
        );
        for (size, full) in waiting.sizes.iter().zip(&self.full) {
            let is_full = size.requests >= WAITING_REQUESTS || size.bytes >= WAITING_BYTES;
            if full.load(Ordering::Relaxed) != is_full {
                full.store(is_full, Ordering::Relaxed);
                self.room.notify_waiters();
            }
        }
        result
    }

    /// Queues `requests`. If the queue is closed, refuses them by a call to `sink`.
    pub(crate) fn push(&self, sink: &Arc<dyn ReplySink>, requests: Vec<(u64, Record)>) {
        self.push_batch(Batch::new(sink.clone(), requests));
    }

    /// Like `push`, for requests that only this member may propose, and only as the leader of
    /// `term`.
    pub(crate) fn push_in_term(
        &self,
        sink: &Arc<dyn ReplySink>,
        requests: Vec<(u64, Record)>,
        term: u64,
    ) {
        let batch = Batch {
            term: Some(term),
            ..Batch::new(sink.clone(), requests)
        };
        self.push_batch(batch);
    }

    /// Like `push`, for a batch that another member forwarded to the leader of `term`.
    pub(crate) fn push_forwarded(
        &self,
        sink: Arc<dyn ReplySink>,
        records: Vec<Record>,
        (term, forwarded): (u64, ForwardId),
    ) {
        let requests = (0..).zip(records).collect();
        let batch = Batch {
            term: Some(term),
            forwarded: Some(forwarded),
            ..Batch::new(sink, requests)
        };
        self.push_batch(batch);
    }

    fn push_batch(&self, mut batch: Batch) {
        let (blocked, pushed) =
            self.change(|it| (batch.take_blocked(it.block), it.push_back(batch)));
        if let Some((batch, refusal)) = blocked {
            batch.into_waiters().refuse(&refusal);
        }
        if let Err(refused) = pushed {
            return refused.refuse(&Refusal::Stopped);
        }
        if !self.in_flight.load(Ordering::SeqCst) {
            self.wake.notify_one();
        }
    }

    /// Refuses the records that `block` covers from now on, including those that wait.
    pub(crate) fn set_block(&self, block: Option<Block>) {
        for (batch, refusal) in self.change(|waiting| waiting.set_block(block)) {
            batch.into_waiters().refuse(&refusal);
        }
    }

    /// Puts batches back to the front of the queue after a failed attempt that certainly commits
    /// nothing.
    pub(crate) fn put_back(&self, batches: Vec<Batch>) {
        self.change(|waiting| {
            for batch in batches.into_iter().rev() {
                waiting.count(&batch);
                waiting.batches.push_front(batch);
            }
        });
        self.wake.notify_one();
    }

    /// The queue's length, in requests and in bytes.
    pub(crate) fn depth(&self) -> (QueueDepth, QueueDepth) {
        let waiting = self.waiting.lock().size_from(Priority::Bulk);
        let depth = |unit, depth: usize, limit: usize| QueueDepth {
            name: "proposals",
            unit,
            depth: depth as u64,
            limit: limit as u64,
        };
        (
            depth(Unit::Entries, waiting.requests, WAITING_REQUESTS),
            depth(Unit::Bytes, waiting.bytes, WAITING_BYTES),
        )
    }

    /// Refuses new requests. Those in the queue are still proposed.
    pub(crate) fn close(&self) {
        self.waiting.lock().closed = true;
        self.wake.notify_one();
    }

    /// Takes the requests for one entry, of priority `least` or more. Returns `None` until the
    /// permit of the previous entry is released.
    pub(crate) fn take(
        self: &Arc<Self>,
        term: u64,
        least: Priority,
    ) -> Option<(EntryDraft, Arc<InFlight>)> {
        if self.in_flight.load(Ordering::SeqCst) {
            return None;
        }
        let meant =
            |term_bound: Option<u64>| term_bound.is_none_or(|term_bound| term_bound == term);
        let batches = self.take_batches(least, meant)?;
        self.in_flight.store(true, Ordering::SeqCst);
        let mut draft = EntryDraft::default();
        let requests = batches.iter().map(|batch| batch.requests.len());
        draft.records.reserve_exact(requests.sum());
        batches.into_iter().for_each(|batch| draft.add(batch));
        Some((draft, Arc::new(InFlight(Mutex::new(Some(self.clone()))))))
    }

    /// Takes the requests for one message to the leader. Requests that only this member may propose
    /// are refused.
    pub(crate) fn take_forward(&self, least: Priority) -> Option<Vec<Batch>> {
        self.take_batches(least, |term_bound| term_bound.is_none())
    }

    /// Takes the next entry's batches for which `meant` returns true for their term. Refuses the
    /// others, and the abandoned requests.
    fn take_batches(
        &self,
        least: Priority,
        meant: impl Fn(Option<u64>) -> bool,
    ) -> Option<Vec<Batch>> {
        loop {
            let mut taken = self.change(|waiting| waiting.next_entry(least));
            if taken.is_empty() {
                return None;
            }
            for batch in taken.extract_if(.., |batch| !meant(batch.term)) {
                batch.into_waiters().refuse(&Refusal::NoLeader);
            }
            taken.retain_mut(|batch| {
                if let Some(abandoned) = batch.take_abandoned() {
                    abandoned.into_waiters().refuse(&Refusal::Timeout);
                }
                !batch.requests.is_empty()
            });
            if !taken.is_empty() {
                return Some(taken);
            }
        }
    }

    /// Whether the proposer must wake up.
    fn has_work(&self) -> bool {
        let waiting = self.waiting.lock();
        waiting.closed || !waiting.batches.is_empty()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.lock().batches.is_empty()
    }

    /// Whether the queue is closed and empty.
    pub(crate) fn is_done(&self) -> bool {
        let waiting = self.waiting.lock();
        waiting.closed && waiting.batches.is_empty()
    }

    /// Removes requests that waited longer than the deadline.
    pub(crate) fn take_overdue(&self, now: Instant) -> Vec<Waiters> {
        self.change(|waiting| waiting.overdue(now, self.deadline))
    }
}

impl Queued {
    /// Returns the batch's waiters if the queue is closed.
    fn push_back(&mut self, batch: Batch) -> Result<(), Waiters> {
        if self.closed {
            return Err(batch.into_waiters());
        }
        if !batch.requests.is_empty() {
            self.count(&batch);
            self.batches.push_back(batch);
        }
        Ok(())
    }

    fn set_block(&mut self, block: Option<Block>) -> Vec<(Batch, Refusal)> {
        let mut blocked = Vec::new();
        if std::mem::replace(&mut self.block, block) < block {
            self.batches.retain_mut(|batch| {
                blocked.extend(batch.take_blocked(block));
                !batch.requests.is_empty()
            });
        }
        blocked.iter().for_each(|(batch, _)| self.discount(batch));
        blocked
    }

    fn count(&mut self, batch: &Batch) {
        for (_, record) in &batch.requests {
            let size = &mut self.sizes[Priority::of(record) as usize];
            size.requests += 1;
            size.bytes += record.payload.len();
        }
    }

    fn discount(&mut self, batch: &Batch) {
        for (_, record) in &batch.requests {
            let size = &mut self.sizes[Priority::of(record) as usize];
            size.requests -= 1;
            size.bytes -= record.payload.len();
        }
    }

    /// The size of all requests of priority `least` or more.
    fn size_from(&self, least: Priority) -> Size {
        let sizes = &self.sizes[least as usize..];
        Size {
            requests: sizes.iter().map(|size| size.requests).sum(),
            bytes: sizes.iter().map(|size| size.bytes).sum(),
        }
    }

    fn next_entry(&mut self, least: Priority) -> Vec<Batch> {
        if self.size_from(least).requests == 0 {
            return Vec::new();
        }
        let taken = match least {
            Priority::Bulk => first_entry(&mut self.batches),
            _ => self.overtake(least),
        };
        taken.iter().for_each(|batch| self.discount(batch));
        taken
    }

    /// Takes an entry of the requests of priority `least` or more. Those that do not fit move to
    /// the front of the queue.
    fn overtake(&mut self, least: Priority) -> Vec<Batch> {
        let mut urgent = VecDeque::new();
        self.batches.retain_mut(|batch| {
            urgent.extend(batch.take_if(&|_, record| Priority::of(record) >= least));
            !batch.requests.is_empty()
        });
        let taken = first_entry(&mut urgent);
        for batch in urgent.into_iter().rev() {
            self.batches.push_front(batch);
        }
        taken
    }

    fn overdue(&mut self, now: Instant, deadline: Duration) -> Vec<Waiters> {
        let (overdue, in_time): (VecDeque<_>, _) = std::mem::take(&mut self.batches)
            .into_iter()
            .partition(|batch| now.duration_since(batch.since) > deadline);
        self.batches = in_time;
        overdue.iter().for_each(|batch| self.discount(batch));
        overdue.into_iter().map(Batch::into_waiters).collect()
    }
}

/// Takes as many requests from the front as fit into one entry.
fn first_entry(batches: &mut VecDeque<Batch>) -> Vec<Batch> {
    let mut taken: Vec<Batch> = Vec::new();
    let (mut count, mut bytes) = (0, 0);
    while let Some(batch) = batches.front_mut() {
        let whole =
            count + batch.requests.len() <= ENTRY_REQUESTS && bytes + batch.bytes() <= ENTRY_BYTES;
        // A forwarded batch has a single number, so it is never split. It always fits into an entry
        // of its own.
        if !whole && batch.forwarded.is_some() && count > 0 {
            break;
        }
        if whole || batch.forwarded.is_some() {
            count += batch.requests.len();
            bytes += batch.bytes();
            taken.extend(batches.pop_front());
            continue;
        }
        let mut fit = 0;
        for (_, record) in &batch.requests {
            let full = count == ENTRY_REQUESTS || bytes + record.payload.len() > ENTRY_BYTES;
            if full && count > 0 {
                break;
            }
            (fit, count) = (fit + 1, count + 1);
            bytes += record.payload.len();
        }
        if fit > 0 {
            taken.push(batch.cut(fit));
        }
        if batch.requests.is_empty() {
            batches.pop_front();
            continue;
        }
        break;
    }
    taken
}

impl Batch {
    fn new(sink: Arc<dyn ReplySink>, requests: Vec<(u64, Record)>) -> Self {
        Self {
            since: Instant::now(),
            sink,
            requests: requests.into(),
            term: None,
            forwarded: None,
        }
    }

    /// Creates a batch from requests that were proposed before and must be queued again.
    pub(crate) fn requeued(waiters: Waiters, records: Vec<Record>) -> Self {
        Self {
            since: waiters.since,
            sink: waiters.sink,
            requests: waiters.tokens.into_iter().zip(records).collect(),
            term: None,
            forwarded: None,
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        let records = self.requests.iter();
        records.map(|(_, record)| record.payload.len()).sum()
    }

    /// Splits off the first `count` requests.
    fn cut(&mut self, count: usize) -> Self {
        let rest = self.requests.split_off(count);
        Self {
            requests: std::mem::replace(&mut self.requests, rest),
            sink: self.sink.clone(),
            ..*self
        }
    }

    /// Splits off the requests that `block` covers. A forwarded batch has passed its sender's
    /// block.
    fn take_blocked(&mut self, block: Option<Block>) -> Option<(Self, Refusal)> {
        let block = block.filter(|_| self.forwarded.is_none())?;
        Some((self.take_if(&|_, it| block.covers(it))?, block.refusal()))
    }

    /// Splits off the requests whose callers have left.
    fn take_abandoned(&mut self) -> Option<Self> {
        let sink = self.sink.clone();
        self.take_if(&|token, _| sink.is_abandoned(token) && !failpoint!(ProposeAbandoned))
    }

    /// Splits off the requests whose token and record pass `test`. A forwarded batch is taken whole
    /// or not at all.
    fn take_if(&mut self, test: &dyn Fn(u64, &Record) -> bool) -> Option<Self> {
        let passes = |(token, record): &(u64, Record)| test(*token, record);
        let can_take = match self.forwarded {
            Some(_) => self.requests.iter().all(passes),
            None => self.requests.iter().any(passes),
        };
        can_take.then(|| {
            let (requests, rest) = self.requests.drain(..).partition(passes);
            self.requests = rest;
            Self {
                requests,
                sink: self.sink.clone(),
                ..*self
            }
        })
    }

    fn into_waiters(self) -> Waiters {
        Waiters {
            since: self.since,
            tokens: self.requests.iter().map(|(token, _)| *token).collect(),
            sink: self.sink,
        }
    }

    /// The tokens that wait for this batch.
    pub(crate) fn waiters(&self) -> Waiters {
        Waiters {
            since: self.since,
            tokens: self.requests.iter().map(|(token, _)| *token).collect(),
            sink: self.sink.clone(),
        }
    }
}

impl EntryDraft {
    fn add(&mut self, batch: Batch) {
        if batch.term.is_some() {
            self.term_bound.push(self.records.len());
        }
        if let Some(ForwardId { sender, number }) = batch.forwarded {
            self.origins.push(Origin {
                sender,
                number,
                first: self.records.len() as u32,
                count: batch.requests.len() as u32,
            });
        }
        let mut tokens = Vec::with_capacity(batch.requests.len());
        for (token, record) in batch.requests {
            tokens.push(token);
            self.records.push(record);
        }
        self.waiters.push(Waiters {
            since: batch.since,
            sink: batch.sink,
            tokens,
        });
    }
}

/// Holds back the next entry until it is released or dropped.
pub(crate) struct InFlight(Mutex<Option<Arc<ProposalQueue>>>);

impl InFlight {
    /// Only the first call has an effect, because the next entry has a permit of its own.
    pub(crate) fn release(&self) {
        let Some(queue) = self.0.lock().take() else {
            return;
        };
        queue.in_flight.store(false, Ordering::SeqCst);
        // A push after this check wakes the proposer itself.
        if queue.has_work() {
            queue.wake.notify_one();
        }
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests;
