//! Passes one shard's writes to consensus and their outcomes back to the clients.
//!
//! ```text
//! connections ─► queue ──(one batch per round of ready connections)──► Consensus
//! connections ◄─ slots ◄──(one wake per log entry)── ReplyBox ◄── core thread
//! ```
//!
//! No single request costs an allocation or a wake-up across threads. The services use it on the
//! shard's own thread.
//!
//! A write is abandoned when its call is cancelled or passes its deadline. Consensus asks the
//! `ReplyBox` about that each time it is about to propose or forward the write.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use bytes::Bytes;
use keystead_proto::internal::Record;
use keystead_raft::ReplySink;
use keystead_state::{Outcome, Refusal, Reply};
use parking_lot::Mutex;
use slab::Slab;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::header::Headers;
use super::local_member::LocalMember;
use crate::error::GrpcStatus;
use crate::metrics::ShardMetrics;
use crate::net::Responder;
use crate::net::grpc::framed;
use crate::threads::task::spawn_local;

/// How often to respond to calls that have passed their deadlines. Clients and consensus check the
/// deadlines themselves, so this only frees memory.
const DEADLINES_INTERVAL: Duration = Duration::from_millis(250);

/// The writes of one shard.
pub struct Proposals {
    member: Arc<LocalMember>,
    metrics: Arc<ShardMetrics>,
    queue: RefCell<Vec<(u64, Record)>>,
    /// Notified when the queue is no longer empty.
    filled: Notify,
    /// The calls that wait for the outcomes of their records. A record's token is the index of its
    /// slot, which stays in use until consensus has responded. It is empty once the call has ended.
    slots: RefCell<Slab<Option<Responder>>>,
    replies: Arc<ReplyBox>,
    /// Wakes [`ReplyBox::cancelled`].
    on_cancel: Waker,
}

/// What the shard shares with the core thread.
#[derive(Default)]
struct ReplyBox {
    /// The outcomes that the core thread has delivered.
    outcomes: Mutex<Vec<(u64, Outcome)>>,
    delivered: Notify,
    /// When the caller of each proposal stops waiting, indexed by the token of the proposal.
    deadlines: Mutex<Vec<Option<Instant>>>,
    /// Notified when a client may have cancelled a waiting call.
    cancelled: Notify,
}

impl ReplyBox {
    fn set_deadline(&self, token: usize, deadline: Option<Instant>) {
        let mut deadlines = self.deadlines.lock();
        if deadlines.len() <= token {
            deadlines.resize(token + 1, None);
        }
        deadlines[token] = deadline;
    }
}

impl Wake for ReplyBox {
    fn wake(self: Arc<Self>) {
        self.cancelled.notify_one();
    }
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

    fn is_abandoned(&self, token: u64) -> bool {
        let deadline = self.deadlines.lock()[token as usize];
        deadline.is_some_and(|deadline| deadline <= Instant::now())
    }
}

impl Proposals {
    /// Starts the shard's two tasks. They run as long as its runtime.
    pub(crate) fn start(member: Arc<LocalMember>, metrics: Arc<ShardMetrics>) -> Rc<Self> {
        let replies = Arc::new(ReplyBox::default());
        let proposals = Rc::new(Self {
            member,
            metrics,
            queue: RefCell::default(),
            filled: Notify::new(),
            slots: RefCell::default(),
            on_cancel: replies.clone().into(),
            replies,
        });

        spawn_local(proposals.clone().propose_batches());
        spawn_local(proposals.clone().dispatch());
        proposals
    }

    /// Proposes `record` and sends its outcome to `responder`, unless the call is already cancelled.
    pub fn submit(&self, record: Record, mut responder: Responder, deadline: Option<Instant>) {
        if is_cancelled(&mut responder, &self.on_cancel) {
            return responder.refuse(&GrpcStatus::cancelled());
        }
        let token = self.slots.borrow_mut().insert(Some(responder));
        self.replies.set_deadline(token, deadline);
        let pending = self.slots.borrow().len();
        self.metrics.pending_proposals.set(pending as u64);

        let mut queue = self.queue.borrow_mut();
        queue.push((token as u64, record));
        if queue.len() == 1 {
            self.filled.notify_one();
        }
    }

    /// Proposes the queued records. The first record wakes this task. It runs after all connections
    /// that were ready at that time, so their records share the batch. It also ends the abandoned
    /// calls.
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
                () = self.replies.cancelled.notified() => self.end_abandoned_calls(),
                _ = deadlines.tick(), if is_waiting => self.end_abandoned_calls(),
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
            let Some(mut responder) = slot.flatten() else {
                continue;
            };
            // The response would otherwise wake `on_cancel`.
            let _ = is_cancelled(&mut responder, Waker::noop());
            match outcome {
                Err(Refusal::Timeout) if self.replies.is_abandoned(token) => {
                    responder.refuse(&GrpcStatus::deadline_exceeded());
                }
                outcome => respond(&self.member.headers, responder, outcome),
            }
        }

        let pending = self.slots.borrow().len();
        self.metrics.pending_proposals.set(pending as u64);
    }

    fn end_abandoned_calls(&self) {
        for (token, slot) in self.slots.borrow_mut().iter_mut() {
            if let Some(responder) = slot.take_if(|_| self.replies.is_abandoned(token as u64)) {
                responder.refuse(&GrpcStatus::deadline_exceeded());
            } else if let Some(responder) = slot.take_if(|it| is_cancelled(it, &self.on_cancel)) {
                self.replies.set_deadline(token, Some(Instant::now()));
                responder.refuse(&GrpcStatus::cancelled());
            }
        }
    }
}

/// Whether the client has cancelled the call. If not, `waker` is woken when it does.
fn is_cancelled(responder: &mut Responder, waker: &Waker) -> bool {
    responder
        .poll_closed(&mut Context::from_waker(waker))
        .is_ready()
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
