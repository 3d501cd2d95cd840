//! Linearizable reads that wait until this member's applied state is current. All reads that arrive
//! in one turn of the shard wait in one task, and consensus confirms the leadership for all of them
//! together.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use keystead_state::Refusal;
use tokio::time::{Instant, sleep_until};

use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;
use crate::net::Responder;
use crate::net::grpc::Metadata;
use crate::threads::task::spawn_local;

/// Reads that may wait on one shard, as many as writes may wait for consensus. Further reads are
/// refused.
const MAX_READS: usize = 16 << 10;

/// The reads of one shard that have arrived in this turn.
pub(super) struct PendingReads {
    member: Arc<LocalMember>,
    arrived: RefCell<Vec<PendingRead>>,
    /// The reads that wait, of this turn and of earlier ones.
    count: Cell<usize>,
}

struct PendingRead {
    metadata: Metadata,
    responder: Responder,
    deadline: Instant,
    respond: Box<dyn FnOnce(Metadata, Responder)>,
}

impl PendingReads {
    pub(super) fn new(member: Arc<LocalMember>) -> Rc<Self> {
        Rc::new(Self {
            member,
            arrived: RefCell::default(),
            count: Cell::default(),
        })
    }

    /// Calls `respond` when the applied state is current. Refuses the read if that takes longer
    /// than the server or the client allows.
    pub(super) fn add(
        self: &Rc<Self>,
        metadata: Metadata,
        responder: Responder,
        respond: impl FnOnce(Metadata, Responder) + 'static,
    ) {
        if self.count.get() == MAX_READS {
            return responder.refuse(&Refusal::TooManyRequests.into());
        }
        self.count.update(|count| count + 1);
        let deadline = Instant::now() + self.member.call_timeout(&metadata);
        let mut arrived = self.arrived.borrow_mut();
        arrived.push(PendingRead {
            metadata,
            responder,
            deadline,
            respond: Box::new(respond),
        });
        if arrived.len() == 1 {
            // The task runs after all connections that are ready now, so it finds their reads, too.
            spawn_local(self.clone().respond_to_arrived());
        }
    }

    async fn respond_to_arrived(self: Rc<Self>) {
        let mut reads = self.arrived.take();
        let mut barrier = pin!(self.member.primary_read_barrier());
        while let Some(deadline) = reads.iter().map(|read| read.deadline).min() {
            tokio::select! {
                biased;
                current = &mut barrier => {
                    self.count.update(|count| count - reads.len());
                    return reads.into_iter().for_each(|read| read.end(&current));
                }
                () = sleep_until(deadline) => {
                    let now = Instant::now();
                    for late in reads.extract_if(.., |read| read.deadline <= now) {
                        self.count.update(|count| count - 1);
                        late.time_out(&self.member);
                    }
                }
            }
        }
    }
}

impl PendingRead {
    fn end(self, current: &Result<(), Refusal>) {
        match current {
            Ok(()) => (self.respond)(self.metadata, self.responder),
            Err(refusal) => self.responder.refuse(&refusal.clone().into()),
        }
    }

    fn time_out(self, member: &LocalMember) {
        let limit = member.call_timeout(&self.metadata);
        self.responder.refuse(&overdue(&self.metadata, limit));
    }
}

/// The refusal of a read that took longer than `limit`, which is the client's limit or the
/// server's.
pub(super) fn overdue(metadata: &Metadata, limit: Duration) -> GrpcStatus {
    if metadata.timeout == Some(limit) {
        GrpcStatus::deadline_exceeded()
    } else {
        Refusal::Timeout.into()
    }
}
