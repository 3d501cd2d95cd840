//! Answers the unary calls that read keys: at once on the shard's thread if that needs no disk, and otherwise from a reader
//! thread.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use keystead_mvcc::without_waiting;
use keystead_state::Refusal;

use super::waiting_call::WaitingCall;
use crate::error::GrpcStatus;
use crate::local_member::LocalMember;
use crate::net::{Backlog, Responder};
use crate::readers::Turn;
use crate::task::spawn_local;

/// Reads of one shard that may wait for a reader thread, as many as may wait for consensus. Further reads are refused.
const MAX_READS: usize = 16 << 10;

/// The reads of one shard.
pub(super) struct StoreReads {
    member: Arc<LocalMember>,
    waiting: Cell<usize>,
}

/// Counts a waiting read until it is dropped.
struct Waiting<'a>(&'a Cell<usize>);

impl StoreReads {
    pub(super) fn new(member: Arc<LocalMember>) -> Rc<Self> {
        Rc::new(Self {
            member,
            waiting: Cell::default(),
        })
    }

    /// Answers with the framed message that `read` returns. `read` may run twice.
    pub(super) fn answer(
        self: &Rc<Self>,
        responder: Responder,
        read: impl Fn(&LocalMember) -> Result<Bytes, Refusal> + Send + 'static,
    ) {
        match without_waiting(|| read(&self.member)) {
            Some(Ok(frame)) => responder.answer(frame),
            Some(Err(refusal)) => responder.refuse(&refusal.into()),
            None => self.answer_later(responder, read),
        }
    }

    /// Like [`answer`](Self::answer), but always on a reader thread. The read is dropped if its client leaves first.
    pub(super) fn answer_later(
        self: &Rc<Self>,
        responder: Responder,
        read: impl FnOnce(&LocalMember) -> Result<Bytes, Refusal> + Send + 'static,
    ) {
        let (reads, backlog) = (self.clone(), responder.backlog());
        spawn_local(async move {
            let reading = async {
                let (turn, member) = (reads.turn(&backlog).await?, reads.member.clone());
                Ok::<_, GrpcStatus>(turn.run(move || read(&member)).await??)
            };
            let mut call = WaitingCall::new(responder, None);
            match call.wait(reading).await {
                Ok(frame) => call.responder.answer(frame),
                Err(status) => call.responder.refuse(&status),
            }
        });
    }

    /// Waits for a reader thread. A client that does not read its answers gets none, and has no place in the queue.
    async fn turn(&self, backlog: &Backlog) -> Result<Turn, Refusal> {
        loop {
            backlog.room().await;
            if self.waiting.get() == MAX_READS {
                return Err(Refusal::TooManyRequests);
            }
            self.waiting.update(|count| count + 1);
            let _waiting = Waiting(&self.waiting);
            let turn = self.member.readers.turn().await;
            if !backlog.is_full() {
                return Ok(turn);
            }
        }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.update(|count| count - 1);
    }
}
