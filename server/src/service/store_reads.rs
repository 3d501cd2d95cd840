//! Serves the unary calls that read keys: immediately on the shard's thread if that needs no disk
//! and little memory, and otherwise from a reader thread.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use keystead_state::Refusal;

use super::budgeted_read::{BudgetedRead, Counted, StoreRead, at_once};
use super::waiting_call::WaitingCall;
use crate::error::GrpcStatus;
use crate::member::local_member::LocalMember;
use crate::net::{Backlog, Responder};
use crate::threads::task::spawn_local;

/// Reads of one shard that may wait for memory or a reader thread, as many as may wait for
/// consensus. Further reads are refused.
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

    /// Responds with the framed message that `read` returns.
    pub(super) fn respond(self: &Rc<Self>, responder: Responder, read: impl StoreRead<Bytes>) {
        self.read(responder, read, |frame, responder| responder.respond(frame));
    }

    /// Like [`response`](Self::respond), but always on a reader thread.
    pub(super) fn respond_later(
        self: &Rc<Self>,
        responder: Responder,
        read: impl StoreRead<Bytes>,
    ) {
        self.read_later(responder, read, |frame, responder| responder.respond(frame));
    }

    /// Passes the result of `read` to `then`, with a responder that keeps the memory for it.
    /// Refuses the call if the read fails.
    pub(super) fn read<T: Send + 'static>(
        self: &Rc<Self>,
        responder: Responder,
        read: impl StoreRead<T>,
        then: impl FnOnce(T, Responder) + 'static,
    ) {
        match at_once(&self.member, responder.copies(), &read) {
            Some(result) => pass_on(result.map_err(Into::into), responder, then),
            None => self.read_later(responder, read, then),
        }
    }

    /// The read is dropped if its client leaves first.
    fn read_later<T: Send + 'static>(
        self: &Rc<Self>,
        mut responder: Responder,
        read: impl StoreRead<T>,
        then: impl FnOnce(T, Responder) + 'static,
    ) {
        if let Err(refusal) = responder.begin_long_wait() {
            return responder.refuse(&refusal.into());
        }
        let read = BudgetedRead::new(self.member.clone(), responder.copies(), read);
        let (reads, backlog) = (self.clone(), responder.backlog());
        spawn_local(async move {
            let mut call = WaitingCall::new(responder, None);
            let result = call.wait(reads.finish(read, &backlog)).await;
            pass_on(result, call.responder, then);
        });
    }

    /// A client that does not read its responses gets no thread and no memory, and has no place in
    /// the queue.
    async fn finish<T: Send + 'static>(
        &self,
        mut read: BudgetedRead<T>,
        backlog: &Backlog,
    ) -> Result<Counted<T>, GrpcStatus> {
        loop {
            backlog.room().await;
            if self.waiting.get() == MAX_READS {
                return Err(Refusal::TooManyRequests.into());
            }
            self.waiting.update(|count| count + 1);
            let waiting = Waiting(&self.waiting);
            let attempt = read.next_attempt().await?;
            drop(waiting);
            if !backlog.is_full()
                && let Some(counted) = read.run(attempt).await?
            {
                return Ok(counted);
            }
        }
    }
}

fn pass_on<T>(
    result: Result<Counted<T>, GrpcStatus>,
    mut responder: Responder,
    then: impl FnOnce(T, Responder),
) {
    match result {
        Ok((result, memory)) => {
            responder.keep(memory);
            then(result, responder);
        }
        Err(status) => responder.refuse(&status),
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.update(|count| count - 1);
    }
}
