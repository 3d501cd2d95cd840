//! Passes one shard's writes to consensus and their outcomes back to the clients.
//!
//! ```text
//! connections ─► queue ──(one batch per round of ready connections)──► Consensus
//! connections ◄─ slots ◄──(one wake per log entry)── ReplyBox ◄── core thread
//! ```
//!
//! No single request costs an allocation or a wake-up across threads. The services use it on the
//! shard's own thread.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use keystead_proto::internal::Record;
use keystead_raft::ReplySink;
use keystead_state::{Outcome, Refusal, Reply};
use parking_lot::Mutex;
use slab::Slab;
use tokio::sync::Notify;

use super::header::Headers;
use super::local_member::LocalMember;
use crate::error::GrpcStatus;
use crate::metrics::ShardMetrics;
use crate::net::Responder;
use crate::net::grpc::framed;
use crate::threads::task::spawn_local;

/// How often to check the clients' deadlines. Clients also check them, so this only frees memory.
const DEADLINES_INTERVAL: Duration = Duration::from_millis(250);

/// The writes of one shard.
pub struct Proposals {
    member: Arc<LocalMember>,
    metrics: Arc<ShardMetrics>,
    queue: RefCell<Vec<(u64, Record)>>,
    /// Notified when the queue is no longer empty.
    filled: Notify,
    slots: RefCell<Slab<Slot>>,
    replies: Arc<ReplyBox>,
}

/// A client's call that waits for the outcome of a record. The record's token is the index of its
/// slot. The slot stays in use until consensus has responded.
struct Slot {
    /// None if the client's deadline has passed and it got that response.
    responder: Option<Responder>,
    deadline: Option<Instant>,
}

/// The outcomes that the core thread has delivered to the shard.
#[derive(Default)]
struct ReplyBox {
    outcomes: Mutex<Vec<(u64, Outcome)>>,
    delivered: Notify,
}

impl ReplySink for ReplyBox {
    fn deliver(&self, replies: Vec<(u64, Outcome)>) {
        let mut outcomes = self.outcomes.lock();
        if outcomes.is_empty() {
            *outcomes = replies;
        } else {
            outcomes.extend(replies);
        }
        drop(outcomes);
        self.delivered.notify_one();
    }
}

impl Proposals {
    /// Starts the shard's two tasks. They run as long as its runtime.
    pub(crate) fn start(member: Arc<LocalMember>, metrics: Arc<ShardMetrics>) -> Rc<Self> {
        let proposals = Rc::new(Self {
            member,
            metrics,
            queue: RefCell::default(),
            filled: Notify::new(),
            slots: RefCell::default(),
            replies: Arc::default(),
        });

        spawn_local(proposals.clone().propose_batches());
        spawn_local(proposals.clone().dispatch());
        proposals
    }

    /// Proposes `record` and sends its outcome to `responder`.
    pub fn submit(&self, record: Record, responder: Responder, timeout: Option<Duration>) {
        let deadline = timeout.map(|timeout| Instant::now() + timeout);
        let token = self.slots.borrow_mut().insert(Slot {
            responder: Some(responder),
            deadline,
        });
        let pending = self.slots.borrow().len();
        self.metrics.pending_proposals.set(pending as u64);

        let mut queue = self.queue.borrow_mut();
        queue.push((token as u64, record));
        if queue.len() == 1 {
            self.filled.notify_one();
        }
    }

    /// Proposes the queued records. The first record wakes this task. It runs after all connections
    /// that were ready at that time, so their records share the batch. While calls wait, it also
    /// checks their deadlines.
    async fn propose_batches(self: Rc<Self>) {
        let sink: Arc<dyn ReplySink> = self.replies.clone();
        let mut deadlines = self.member.consensus.cadence().interval(DEADLINES_INTERVAL);
        loop {
            let is_waiting = !self.slots.borrow().is_empty();
            tokio::select! {
                biased;
                () = self.filled.notified() => {
                    // The next batch is likely to be as long as this one.
                    let batch = self.queue.replace_with(|it| Vec::with_capacity(it.len()));
                    self.member.consensus.propose(&sink, batch);
                }
                _ = deadlines.tick(), if is_waiting => self.time_out(Instant::now()),
            }
        }
    }

    async fn dispatch(self: Rc<Self>) {
        loop {
            self.replies.delivered.notified().await;
            self.respond_to_all();
        }
    }

    fn respond_to_all(&self) {
        let outcomes = std::mem::take(&mut *self.replies.outcomes.lock());
        for (token, outcome) in outcomes {
            let slot = self.slots.borrow_mut().try_remove(token as usize);
            if let Err(refusal) = &outcome {
                self.metrics.note_refusal(refusal);
                if matches!(refusal, Refusal::ResponseDropped { .. }) {
                    self.member.budget.responses.count_refusal();
                }
            }
            if let Some(responder) = slot.and_then(|slot| slot.responder) {
                respond(&self.member.headers, responder, outcome);
            }
        }

        let pending = self.slots.borrow().len();
        self.metrics.pending_proposals.set(pending as u64);
    }

    fn time_out(&self, now: Instant) {
        for (_, slot) in self.slots.borrow_mut().iter_mut() {
            if slot.deadline.is_some_and(|deadline| deadline <= now)
                && let Some(responder) = slot.responder.take()
            {
                responder.refuse(&GrpcStatus::deadline_exceeded());
            }
        }
    }
}

fn respond(headers: &Headers, responder: Responder, outcome: Outcome) {
    if let Ok(Reply::LeaseGrant(granted)) = &outcome {
        responder.note_grant(granted.id);
    }
    match outcome {
        Ok(response) => responder.respond(encode(headers, response)),
        Err(refusal) => responder.refuse(&refusal.into()),
    }
}

/// Encodes the state's response with its complete header and gRPC's prefix.
fn encode(headers: &Headers, response: Reply) -> Bytes {
    macro_rules! complete {
        ($message:ident) => {{
            headers.complete(&mut $message.header);
            framed(&$message)
        }};
    }
    match response {
        Reply::Put(mut message) => complete!(message),
        Reply::DeleteRange(mut message) => complete!(message),
        Reply::Txn(mut message) => complete!(message),
        Reply::Compaction(mut message) => complete!(message),
        Reply::LeaseGrant(mut message) => complete!(message),
        Reply::LeaseRevoke(mut message) => complete!(message),
        Reply::Alarm(mut message) => complete!(message),
        Reply::Authenticate(mut message) => complete!(message),
        // No client request gets this response.
        Reply::Done { revision } => framed(&headers.at(revision)),
    }
}
